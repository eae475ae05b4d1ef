import DequeModule
import RaftCore

/// This node's latest deliveries of published messages, about which the publisher's node may ask. Use it on the loop.
package final class OwnDeliveries {
  /// The number of deliveries to keep. It also bounds the size of a report.
  static let deliveriesMax = 8_192
  /// The number of queries to keep while this node lags. Their senders stop waiting by themselves.
  private static let queriesMax = 4_096

  var send: (DeliveryReport, NodeID) -> Void = { _, _ in }
  /// Returns the revision up to which this node has delivered all messages.
  package var deliveredThrough: () -> UInt64 = { .max }

  /// The deliveries in the order of their revisions.
  private var deliveries: Deque<Delivery> = []
  private var forgottenThrough: UInt64 = 0
  private var queries: Deque<(query: DeliveryQuery, last: UInt64, peer: NodeID)> = []

  var hasQueries: Bool { !queries.isEmpty }

  /// Records that a message has reached some subscribers.
  package func note(_ count: Int, on channel: UInt64, at revision: UInt64) {
    let delivery = Delivery(revision: revision, channel: channel, count: UInt32(clamping: count))
    guard delivery != deliveries.last else { return }
    if deliveries.count == Self.deliveriesMax { forgottenThrough = deliveries.removeFirst().revision }
    deliveries.append(delivery)
  }

  /// Returns the deliveries of a command; nil if they are forgotten.
  func deliveries(at revision: UInt64) -> [Delivery]? {
    guard revision > forgottenThrough else { return nil }
    // Nearly all queries are about the latest commands.
    let start = deliveries.lastIndex { $0.revision < revision }.map { $0 + 1 } ?? 0
    return Array(deliveries[start...].prefix { $0.revision == revision })
  }

  func take(_ query: DeliveryQuery, from peer: NodeID) {
    if queries.count == Self.queriesMax { queries.removeFirst() }
    queries.append((query, query.revisions.max() ?? 0, peer))
  }

  /// Answers the queries whose commands this node has applied.
  func answerQueries() {
    let delivered = deliveredThrough()
    let due = queries.filter { $0.last <= delivered }
    queries.removeAll { $0.last <= delivered }
    for (query, _, peer) in due {
      let wanted = Set(query.revisions)
      let first = query.revisions.min() ?? .max
      let found = deliveries.reversed().prefix { $0.revision >= first }.filter {
        wanted.contains($0.revision)
      }
      send(
        DeliveryReport(query: query, forgottenThrough: forgottenThrough, deliveries: found.reversed()), peer)
    }
  }
}
