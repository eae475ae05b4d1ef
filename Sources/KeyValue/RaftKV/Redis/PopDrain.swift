import RaftServer
import RaftTransport

/// Delays the stop of a node until its workers have recorded the elements that they have popped.
///
/// Counter-example to stopping at once: the node answers Celery's last pop, and refuses the write that records the job.
/// Celery then forgets the job.
final class PopDrain {
  /// The time in which a client may record an element that it has popped, in milliseconds.
  static var recordMilliseconds: UInt64 { 1_000 }
  /// The longest delay, in milliseconds. Without a leader, a pop in progress takes longer.
  private static var millisecondsMax: UInt64 { 2_000 }
  private static var pollMilliseconds: UInt64 { 10 }

  /// Whether blocking writes no longer run.
  private(set) var hasBegun = false
  /// The time until which a client may be recording an element. It may use another connection for that.
  private var recordDeadline: UInt64 = 0
  /// The clients whose blocking writes wait for the end; nil after it. Refusing those at once would use up the
  /// retries that their libraries need for the restart.
  private var held: [RESPHandler]? = []

  /// Notes the result of a group with a blocking write.
  func note(_ result: Result<KeyValueOutcome, ReplicaError>, at now: UInt64) {
    guard case .success(.replies(let replies)) = result else { return }
    for reply in replies {
      switch reply {
      case .error, .null, .nullArray: continue
      default: recordDeadline = now + Self.recordMilliseconds
      }
    }
  }

  /// Takes the place of a blocking write, once the drain has begun.
  func hold(_ handler: RESPHandler) {
    if held?.append(handler) == nil { handler.answered(.failure(.notExecuted(.stopping))) }
  }

  /// Calls the handler once the node may stop, which may be now. The node runs all other commands meanwhile.
  func begin(for clients: SharedRedisClientState, on loop: EventLoop, then done: @escaping () -> Void) {
    hasBegun = true
    for handler in clients.all { handler.client.pipeline.splitsAtWaits = true }
    wait(for: clients.waiting, on: loop, until: loop.milliseconds + Self.millisecondsMax, then: done)
  }

  private func wait(
    for clients: BlockedClients, on loop: EventLoop, until deadline: UInt64, then done: @escaping () -> Void
  ) {
    let now = loop.milliseconds
    guard now < deadline, clients.askingCount > 0 || now < recordDeadline else {
      for handler in held.take() ?? [] { hold(handler) }
      return done()
    }
    loop.schedule(after: Self.pollMilliseconds) { [self] in
      wait(for: clients, on: loop, until: deadline, then: done)
    }
  }
}
