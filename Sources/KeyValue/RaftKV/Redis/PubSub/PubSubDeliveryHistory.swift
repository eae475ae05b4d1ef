import DequeModule
import RaftCore

/// This node's latest deliveries of published messages, about which the publisher's node may ask. Use it on the loop.
final class PubSubDeliveryHistory {
  /// The number of deliveries to keep. It also bounds the size of a report.
  static let deliveriesMax = 8_192
  /// The memory for queries while this node lags, in bytes. The senders of dropped ones stop waiting by themselves.
  static let queryBytesMax = 512 << 10

  var send: (PubSubDeliveryReport, NodeID) -> Void = { _, _ in }
  /// Returns the revision up to which this node has delivered all messages.
  var deliveredThrough: () -> UInt64 = { .max }

  /// The deliveries in the order of their revisions.
  private var deliveries: Deque<PubSubDeliveryCount> = []
  private var forgottenThrough: UInt64 = 0
  private var queries: Deque<(query: PubSubDeliveryQuery, last: UInt64, peer: NodeID)> = []
  private(set) var queryBytes = 0
  /// No query can be answered before this revision is delivered.
  private var nextDue = UInt64.max

  var hasQueries: Bool { !queries.isEmpty }

  /// Records that a message has reached some subscribers.
  func note(_ count: Int, on channel: UInt64, at revision: UInt64) {
    let delivery = PubSubDeliveryCount(revision: revision, channel: channel, count: UInt32(clamping: count))
    guard delivery != deliveries.last else { return }
    if deliveries.count == Self.deliveriesMax { forgottenThrough = deliveries.removeFirst().revision }
    deliveries.append(delivery)
  }

  /// Returns the deliveries of a command; nil if they are forgotten.
  func deliveries(at revision: UInt64) -> [PubSubDeliveryCount]? {
    guard revision > forgottenThrough else { return nil }
    return Array(deliveries(from: revision).prefix { $0.revision == revision })
  }

  private func deliveries(from revision: UInt64) -> Slice<Deque<PubSubDeliveryCount>> {
    // Nearly all queries are about the latest commands.
    deliveries[(deliveries.lastIndex { $0.revision < revision }.map { $0 + 1 } ?? 0)...]
  }

  private static func bytes(of query: PubSubDeliveryQuery) -> Int { 128 + 8 * query.revisions.count }

  func take(_ query: PubSubDeliveryQuery, from peer: NodeID) {
    guard Self.bytes(of: query) <= Self.queryBytesMax else { return }
    let last = query.revisions.max() ?? 0
    queries.append((query, last, peer))
    queryBytes += Self.bytes(of: query)
    nextDue = min(nextDue, last)
    while queryBytes > Self.queryBytesMax { queryBytes -= Self.bytes(of: queries.removeFirst().query) }
  }

  /// Answers the queries whose commands this node has applied.
  func answerQueries() {
    let delivered = deliveredThrough()
    guard nextDue <= delivered else { return }
    let due = queries.filter { $0.last <= delivered }
    queries.removeAll { $0.last <= delivered }
    nextDue = queries.reduce(.max) { min($0, $1.last) }
    for (query, _, peer) in due {
      queryBytes -= Self.bytes(of: query)
      let wanted = Set(query.revisions)
      let found = deliveries(from: query.revisions.min() ?? .max).filter { wanted.contains($0.revision) }
      send(
        PubSubDeliveryReport(query: query, forgottenThrough: forgottenThrough, deliveries: Array(found)), peer
      )
    }
  }
}
