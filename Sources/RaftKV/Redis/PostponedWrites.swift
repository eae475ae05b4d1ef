import DequeModule
import RaftServer
import RaftTransport

/// The writes that the state machine has postponed because earlier ones have created much data, in the order of their arrival.
///
/// While the machine postpones such writes, one at a time runs as ``RunMarks/retry``. Afterwards, all others run at once.
///
/// A write that would have to queue first runs as a ``RunMarks/trial``. Otherwise, an `EXPIRE` would wait a minute for a hundred
/// clients that create 50 MB each.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class PostponedWrites: @unchecked Sendable {
  typealias Outcome = Result<KeyValueOutcome, ReplicaError>
  /// Proposes a write again with further marks, and passes on its outcome.
  typealias Proposal = (RunMarks, @escaping (Outcome) -> Void) -> Void

  private struct Write {
    let client: RESPHandler
    let deadline: UInt64
    let propose: Proposal
    var hadTrial = false
  }

  /// The number of trials that may be under way, which bounds the memory that they take together.
  private static var trialsMax: Int { 64 }
  /// The longest time for which flushes hold back all retries, in milliseconds. Small writes alone can keep them behind.
  private static var flushWaitMax: UInt64 { 20_000 }

  private var untried: Deque<Write> = []
  private var waiting: Deque<Write> = []
  /// The clients whose trials are under way, and the one whose retry is.
  private var trials: Set<ObjectIdentifier> = []
  private var current: RESPHandler?
  /// The time since which flushes have held back all retries.
  private var heldSince: UInt64?

  /// Adds a write. Its client gets the outcome, or an error if the write doesn't start within the request timeout.
  func add(for client: RESPHandler, _ propose: @escaping Proposal) {
    let loop = client.connection.loop
    enqueue(Write(client: client, deadline: loop.milliseconds &+ client.timeout, propose: propose))
    advance(on: loop)
  }

  /// Notes that a client's write has ended, or that the client has left.
  func end(of client: RESPHandler) {
    guard current === client || trials.remove(ObjectIdentifier(client)) != nil else { return }
    if current === client { current = nil }
    advance(on: client.connection.loop)
  }

  private func enqueue(_ write: Write) {
    let isNext = current == nil && waiting.isEmpty
    if isNext || write.hadTrial { waiting.append(write) } else { untried.append(write) }
  }

  private func advance(on loop: EventLoop) {
    // The caller is still handling the results of an entry.
    loop.async { [self] in
      while !untried.isEmpty, trials.count < Self.trialsMax || isCalm(for: untried[0]) {
        let write = untried.removeFirst()
        start(write, as: isCalm(for: write) ? [] : .trial)
      }
      while current == nil, let write = waiting.popFirst() {
        start(write, as: isPostponing(for: write) ? .retry : [])
      }
    }
  }

  private func isPostponing(for write: Write) -> Bool {
    (write.client.replica.shortcuts as? KeyValueShortcuts)?.isPostponing ?? true
  }

  /// Whether a write would no longer have to queue.
  private func isCalm(for write: Write) -> Bool {
    current == nil && waiting.isEmpty && !isPostponing(for: write)
  }

  private func start(_ write: Write, as marks: RunMarks) {
    let client = write.client
    guard !client.isOver else { return }
    guard client.connection.loop.milliseconds < write.deadline else {
      return client.answered(.failure(.notExecuted(.deadline)))
    }
    var write = write
    if marks == .trial || marks == .retry && !write.hadTrial && client.replica.isFlushBehind {
      trials.insert(ObjectIdentifier(client))
      write.hadTrial = true
      propose(write, as: .trial)
    } else if marks == .retry {
      current = client
      retry(write)
    } else {
      propose(write, as: marks)
    }
  }

  /// Proposes a retry once the flushes have caught up. In the log, it would wait just as long, but in front of all small writes.
  private func retry(_ write: Write) {
    let (client, loop) = (write.client, write.client.connection.loop)
    guard !client.isOver else { return end(of: client) }
    let since = heldSince.take() ?? loop.milliseconds
    guard client.replica.isFlushBehind, loop.milliseconds < since &+ Self.flushWaitMax else {
      return propose(write, as: .retry)
    }
    heldSince = since
    guard loop.milliseconds < write.deadline else {
      end(of: client)
      return client.answered(.failure(.notExecuted(.deadline)))
    }
    loop.schedule(after: 20) { [self] in retry(write) }
  }

  private func propose(_ write: Write, as marks: RunMarks) {
    let client = write.client
    write.propose(marks) { [self] outcome in
      end(of: client)
      guard RESPHandler.isPostponed(outcome) else { return client.answered(outcome) }
      if marks != .retry {
        enqueue(write)
      } else if write.hadTrial {
        // A write that was postponed in its turn keeps its position.
        waiting.prepend(write)
      } else {
        // Otherwise, a small write could keep losing its turn to the large ones of another node.
        untried.append(write)
      }
      advance(on: client.connection.loop)
    }
  }
}
