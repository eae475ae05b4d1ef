import DequeModule
import RaftCore

/// Keeps one peer's copy of this node's counts current. One short update is under way at a time, so that a large table
/// never delays a heartbeat.
final class SubscriberCountSender {
  private static let updateBytesMax = 64 << 10

  let peer: NodeID
  /// Whether nobody waits for this peer until it has caught up.
  var isLate = false
  /// The keys to send, each with the edition of the table in which it changed.
  private var backlog: Deque<(edition: UInt64, key: Bytes)> = []
  private var backlogBytes = 0
  private var number: UInt64 = 0
  private var startsAnew = true
  /// The first edition in the update that is under way.
  private var sentEdition: UInt64?

  init(to peer: NodeID, _ table: SubscriberCountTable) {
    self.peer = peer
    queueAll(of: table)
  }

  /// The first edition that the peer may lack; nil if its copy is current.
  var lackedEdition: UInt64? { sentEdition ?? backlog.first?.edition }

  /// An empty update that asks for the missing receipt; nil if none is missing.
  var reminder: SubscriberCountUpdate? {
    sentEdition.map { _ in SubscriberCountUpdate(previous: number, number: number) }
  }

  func noteChange(of key: Bytes, in table: SubscriberCountTable, edition: UInt64) {
    if backlogBytes > 2 * SubscriberCountTable.bytesMax { queueAll(of: table) }
    queue(key, edition: edition)
  }

  private func queue(_ key: Bytes, edition: UInt64) {
    backlog.append((edition, key))
    backlogBytes += SubscriberCountTable.memory(of: key)
  }

  private func queueAll(of table: SubscriberCountTable) {
    (backlog, backlogBytes, startsAnew) = ([], 0, true)
    for entry in table.counts.entries { queue(entry.key, edition: 0) }
  }

  /// Returns the next update, unless one is under way, and gives it the number after `lastNumber`.
  func takeUpdate(from table: SubscriberCountTable, lastNumber: inout UInt64) -> SubscriberCountUpdate? {
    guard sentEdition == nil, let first = backlog.first else { return nil }
    lastNumber += 1
    var (update, bytes) = (SubscriberCountUpdate(previous: startsAnew ? 0 : number, number: lastNumber), 0)
    (number, startsAnew, sentEdition) = (lastNumber, false, first.edition)
    while bytes < Self.updateBytesMax, let key = backlog.popFirst()?.key {
      update.counts.append((key, table.counts[key] ?? 0))
      bytes += key.count + 8
      backlogBytes -= SubscriberCountTable.memory(of: key)
    }
    if backlog.isEmpty { backlog = [] }
    return update
  }

  func take(_ receipt: SubscriberCountAck, _ table: SubscriberCountTable) {
    guard receipt.number == number, sentEdition.take() != nil else { return }
    if !receipt.isAccepted { queueAll(of: table) }
    if backlog.isEmpty { isLate = false }
  }
}
