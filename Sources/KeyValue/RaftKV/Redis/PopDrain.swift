import RaftServer
import RaftTransport

/// Delays the stop of a node until its workers have recorded the elements that they have popped.
///
/// Counter-example to stopping at once: the node answers Celery's last pop, and refuses the write that records the job.
/// Celery then forgets the job.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class PopDrain: @unchecked Sendable {
  /// The time in which a client may record an element that it has popped, in milliseconds.
  static var recordMilliseconds: UInt64 { 1_000 }
  /// The longest delay, in milliseconds. Without a leader, a pop in progress takes longer.
  private static var millisecondsMax: UInt64 { 2_000 }
  private static var pollMilliseconds: UInt64 { 10 }

  /// Whether blocking writes no longer run.
  private(set) var hasBegun = false
  /// The clients whose blocking writes wait for the end; nil after it. Refusing those at once would use up the
  /// retries that their libraries need for the restart.
  private var held: [RESPHandler]? = []

  /// Takes the place of a blocking write, once the drain has begun.
  func hold(_ handler: RESPHandler) {
    if held?.append(handler) == nil { handler.answered(.failure(.notExecuted(.stopping))) }
  }

  /// Calls the handler once the node may stop. The node runs all other commands meanwhile.
  func begin(for clients: SharedRedisClientState, on loop: EventLoop, then done: @escaping () -> Void) {
    hasBegun = true
    wait(for: clients, on: loop, until: loop.milliseconds + Self.millisecondsMax, then: done)
  }

  private func wait(
    for clients: SharedRedisClientState, on loop: EventLoop, until deadline: UInt64,
    then done: @escaping () -> Void
  ) {
    let heldIDs = Set(held?.map(\.client.id) ?? [])
    // A blocking read takes nothing.
    let isNeeded = clients.all.contains {
      $0.isTakingElement && $0.client.group.work.isWrite && !heldIDs.contains($0.client.id)
    }
    guard isNeeded, loop.milliseconds < deadline else {
      for handler in held.take() ?? [] { hold(handler) }
      return done()
    }
    loop.schedule(after: Self.pollMilliseconds) { [self] in
      wait(for: clients, on: loop, until: deadline, then: done)
    }
  }
}

extension RESPHandler {
  /// Whether the client's blocking command is in progress, or has ended so recently that the client may yet record its result.
  var isTakingElement: Bool {
    guard !isOver, client.group.work.mayWait else { return false }
    return client.isUnderway
      || !client.isWaiting && connection.loop.milliseconds < client.answerTime + PopDrain.recordMilliseconds
  }
}
