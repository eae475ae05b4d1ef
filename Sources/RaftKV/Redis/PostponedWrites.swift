import DequeModule
import RaftServer
import RaftTransport

/// The writes that the state machine has postponed because earlier ones have created much data, in the order of their arrival.
///
/// While the machine postpones such writes, one at a time runs as ``RunMarks/retry``. Afterwards, all others run at once.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class PostponedWrites: @unchecked Sendable {
  /// Proposes a write again, with or without the mark.
  typealias Retry = (_ isMarked: Bool) -> Void

  private var waiting: Deque<(client: RESPHandler, retry: Retry)> = []
  /// The client whose marked write is under way.
  private var current: RESPHandler?

  /// Adds a write. One that was postponed in its turn keeps its place.
  func add(for client: RESPHandler, _ retry: @escaping Retry) {
    if current === client { waiting.prepend((client, retry)) } else { waiting.append((client, retry)) }
    if current == nil || current === client { advance(after: client) }
  }

  /// Notes that a client's write has ended, or that the client has left.
  func end(of client: RESPHandler) { if current === client { advance(after: client) } }

  private func advance(after client: RESPHandler) {
    current = nil
    // The caller is still handling the results of an entry.
    client.connection.loop.async { [self] in
      while current == nil, let (next, retry) = waiting.popFirst() {
        guard !next.isOver else { continue }
        let isMarked = (next.replica.shortcuts as? KeyValueShortcuts)?.isPostponing ?? true
        if isMarked { current = next }
        retry(isMarked)
      }
    }
  }
}
