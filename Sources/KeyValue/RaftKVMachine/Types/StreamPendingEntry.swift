import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// An entry that a consumer has received but not acknowledged.
///
/// Its record has the time and the count (8 bytes each, little-endian), and the consumer. If the two highest bits of the time are set, the
/// ``order`` follows the count, and has the highest bit set if the entry ``isReleased``.
struct StreamPendingEntry {
  let id: StreamID
  var consumer: Bytes
  /// The time of the last delivery, in milliseconds since 1970.
  var time: UInt64
  /// The number of deliveries.
  var count: UInt64
  /// Its rank among the entries with the same time; 0 until its group has an index of times.
  var order: UInt64 = 0
  /// Whether XNACK has given it back. It then has no consumer and no time, and any consumer may claim it.
  var isReleased = false

  private static var highestBit: UInt64 { 1 << 63 }
  /// The bits of a stored time that announce an order. Below level 12, a restored time could reach the highest bit alone.
  private static var orderMark: UInt64 { 3 << 62 }
  static var timeMax: UInt64 { ~orderMark }

  init(_ id: StreamID, consumer: Bytes, time: UInt64, count: UInt64) {
    (self.id, self.consumer, self.time, self.count) = (id, consumer, time, count)
  }

  init(released id: StreamID, count: UInt64) {
    self.init(id, consumer: [], time: 0, count: count)
    isReleased = true
  }

  init(_ place: Bytes, _ value: Bytes) { self.init(StreamID(place), value) }

  init(_ id: StreamID, _ value: Bytes) {
    self.id = id
    time = value.count >= 16 ? value.littleEndian(at: 0) : 0
    count = value.count >= 16 ? value.littleEndian(at: 8) : 0
    let hasOrder = time >= Self.orderMark && value.count >= 24
    consumer = Bytes(value.dropFirst(hasOrder ? 24 : 16))
    guard hasOrder else { return }
    let word: UInt64 = value.littleEndian(at: 16)
    (time, order, isReleased) = (time - Self.orderMark, word & ~Self.highestBit, word >= Self.highestBit)
  }

  var value: InlineBytes {
    InlineBytes(upTo: 24 + consumer.count) {
      $0.append(littleEndian: order > 0 ? time | Self.orderMark : time)
      $0.append(littleEndian: count)
      if order > 0 { $0.append(littleEndian: isReleased ? order | Self.highestBit : order) }
      $0.append(consumer)
    }
  }

  var owner: Bytes? { isReleased ? nil : consumer }

  /// Returns the milliseconds since the last delivery.
  func idleTime(at now: UInt64) -> Int64 { Int64(clamping: now - min(time, now)) }

  func isIdle(for milliseconds: Int64, at now: UInt64) -> Bool {
    isReleased || idleTime(at: now) >= milliseconds
  }

  /// Returns the entry after a delivery to a consumer.
  func delivered(to consumer: Bytes, at time: UInt64, isCounted: Bool = true) -> Self {
    Self(id, consumer: consumer, time: time, count: isCounted ? count &+ 1 : count)
  }

  /// Groups entries for lookups by consumer. Searching all of them for each consumer takes quadratic time.
  static func byConsumer(_ entries: [StreamPendingEntry]) -> [Bytes: [StreamPendingEntry]] {
    Dictionary(grouping: entries.filter { !$0.isReleased }, by: { $0.consumer })
  }
}

/// The record that says how far the ``StreamConsumerIndexKeys`` of a group cover its pending entries.
///
/// Only a group that has used CLAIM or XNACK has an index of times, so that the others don't pay for it with each delivery.
struct StreamIndexProgress: Equatable {
  /// The IDs up to which the entries are indexed by consumer, and by time; nil if there is no such index.
  var indexed: StreamID?
  var timed: StreamID?
  /// The highest ``StreamPendingEntry/order`` so far.
  var order: UInt64 = 0
  var releasedCount = 0

  init() {}

  init(_ value: Bytes) {
    indexed = StreamID(Bytes(value.prefix(17)))
    guard value.count == 50 else { return }
    timed = StreamID(Bytes(value[17..<34]))
    order = value.littleEndian(at: 34)
    releasedCount = Int(clamping: value.littleEndian(at: 42) as UInt64)
  }

  var value: InlineBytes {
    InlineBytes(upTo: 50) {
      (indexed ?? .zero).appendPlace(to: &$0)
      guard let timed else { return }
      timed.appendPlace(to: &$0)
      $0.append(littleEndian: order)
      $0.append(littleEndian: UInt64(clamping: releasedCount))
    }
  }
}
