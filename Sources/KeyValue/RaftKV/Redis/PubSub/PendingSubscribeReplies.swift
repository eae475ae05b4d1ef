import DequeModule
import RaftCore
import RaftServer
import RaftTransport

/// The output of the clients whose latest subscriptions the other nodes don't know yet. Counter-example to confirming at
/// once: the client then publishes at another node, and is told that nobody has listened.
///
/// Requests go on meanwhile. Counter-example to holding them too: a library sends SUBSCRIBE twice and starts a job without
/// reading the confirmations. The job publishes its result before the second subscription exists.
final class PendingSubscribeReplies {
  /// The limit for all clients together, in bytes. Beyond it, output leaves at once.
  private static let bytesMax = 8 << 20

  private var pieces: [UInt64: Deque<(edition: UInt64, bytes: Bytes)>] = [:]
  private var heldBytes = 0

  /// Sends output once the other nodes have the client's ``RESPRequestDispatcher/awaitedEdition``.
  @inline(never)
  func hold(_ bytes: Bytes, of handler: RESPHandler) {
    let (id, edition) = (handler.client.id, handler.client.state.awaitedEdition)
    let isAwaited = pieces[id]?.last?.edition == edition
    pieces[id, default: []].append((edition, bytes))
    heldBytes += bytes.count
    guard heldBytes <= Self.bytesMax else { return release(handler) }
    guard !isAwaited else { return }
    handler.replica.pubSub.ownCounts.whenKnown(edition, now: handler.connection.loop.milliseconds) {
      [weak clients = handler.clients] in
      if let clients, let handler = clients[id] { clients.confirmations.release(handler, through: edition) }
    }
  }

  /// Sends the output that has waited for an edition; by default, all output.
  func release(_ handler: RESPHandler, through edition: UInt64 = .max) {
    let bytes = take(of: handler.client.state, through: edition)
    if !bytes.isEmpty { handler.connection.write(bytes) }
  }

  @discardableResult
  func take(of state: RESPRequestDispatcher, through edition: UInt64 = .max) -> Bytes {
    if state.awaitedEdition <= edition { state.awaitedEdition = 0 }
    guard var rest = pieces.removeValue(forKey: state.id) else { return [] }
    var bytes = Bytes()
    while let first = rest.first, first.edition <= edition { bytes += rest.removeFirst().bytes }
    if !rest.isEmpty { pieces[state.id] = rest }
    heldBytes -= bytes.count
    return bytes
  }
}
