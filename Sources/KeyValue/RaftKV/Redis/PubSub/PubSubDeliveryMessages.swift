import RaftCore
import RaftTransport

extension FrameKind {
  /// A ``PubSubDeliveryQuery``.
  static let deliveryQuery = FrameKind(rawValue: 54)
  /// A ``PubSubDeliveryReport``.
  static let deliveryReport = FrameKind(rawValue: 55)
}

/// The number of a node's subscribers that got each message which one command published on one channel.
struct PubSubDeliveryCount: Equatable, Sendable {
  var revision: UInt64
  /// The digest of the channel's name.
  var channel: UInt64
  var count: UInt32
}

/// A request for the deliveries of some commands. The receiver answers once it has applied all of them.
struct PubSubDeliveryQuery: Equatable, Sendable {
  /// The sender's time in milliseconds, which only the sender interprets.
  var sentAt: UInt64
  var revisions: [UInt64]
}

extension PubSubDeliveryQuery: ByteCodable {
  func encode(into writer: inout ByteWriter) {
    writer.write(sentAt)
    writer.write(UInt32(revisions.count))
    for revision in revisions { writer.write(revision) }
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    sentAt = try reader.readUInt64()
    revisions = []
    for _ in 0..<(try reader.readCount(elementBytes: 8)) { revisions.append(try reader.readUInt64()) }
  }
}

/// The reply to a ``PubSubDeliveryQuery``.
struct PubSubDeliveryReport: Equatable, Sendable {
  var query: PubSubDeliveryQuery
  /// The revision up to which the sender no longer knows its deliveries.
  var forgottenThrough: UInt64
  /// The deliveries of the later revisions, without those to nobody.
  var deliveries: [PubSubDeliveryCount]
}

extension PubSubDeliveryReport: ByteCodable {
  func encode(into writer: inout ByteWriter) {
    query.encode(into: &writer)
    writer.write(forgottenThrough)
    writer.write(UInt32(deliveries.count))
    for delivery in deliveries {
      writer.write(delivery.revision)
      writer.write(delivery.channel)
      writer.write(delivery.count)
    }
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    query = try PubSubDeliveryQuery(from: &reader)
    forgottenThrough = try reader.readUInt64()
    deliveries = []
    for _ in 0..<(try reader.readCount(elementBytes: 20)) {
      deliveries.append(
        PubSubDeliveryCount(
          revision: try reader.readUInt64(), channel: try reader.readUInt64(), count: try reader.readUInt32())
      )
    }
  }
}
