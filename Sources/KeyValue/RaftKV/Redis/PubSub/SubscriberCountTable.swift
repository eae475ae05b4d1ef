import RaftCore
import RaftTransport

extension FrameKind {
  /// A ``SubscriberCountUpdate``.
  static let counts = FrameKind(rawValue: 52)
  /// A ``SubscriberCountAck``.
  static let countReceipt = FrameKind(rawValue: 53)
}

/// The counts of one node by key, in limited memory.
struct SubscriberCountTable {
  static let bytesMax = 32 << 20
  static let keyBytesMax = 64 << 10

  private(set) var counts = DeterministicDictionary<UInt32>()
  private var bytes = 0

  /// Returns the memory for a key, each byte of which counts `weight` times.
  static func memory(of key: Bytes, weight: Int = 1) -> Int { weight * key.count + 192 }

  /// Sets a count, and returns whether that is a change. A new key is left out if it exceeds a limit.
  mutating func set(_ count: UInt32, for key: Bytes, weight: Int = 1) -> Bool {
    let (former, memory) = (counts[key] ?? 0, Self.memory(of: key, weight: weight))
    guard count != former else { return false }
    if former == 0 {
      guard key.count <= Self.keyBytesMax, bytes + memory <= Self.bytesMax else { return false }
      bytes += memory
    }
    if count == 0 { bytes -= memory }
    counts[key] = count == 0 ? nil : count
    return true
  }
}

/// The current values of some of a node's counts.
struct SubscriberCountUpdate: Sendable {
  /// The number of the update that the receiver must have; 0 if it must start from an empty table.
  var previous: UInt64
  /// The number of this update, from 1.
  var number: UInt64
  /// A count of 0 removes its key.
  var counts: [(key: Bytes, count: UInt32)] = []
}

extension SubscriberCountUpdate: ByteCodable {
  func encode(into writer: inout ByteWriter) {
    writer.write(previous)
    writer.write(number)
    writer.write(UInt32(counts.count))
    for (key, count) in counts {
      writer.write(key)
      writer.write(count)
    }
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    (previous, number) = (try reader.readUInt64(), try reader.readUInt64())
    for _ in 0..<(try reader.readCount(elementBytes: 8)) {
      counts.append((try reader.readBytes(), try reader.readUInt32()))
    }
  }
}

/// The reply to a ``SubscriberCountUpdate``.
struct SubscriberCountAck: Sendable {
  var number: UInt64
  /// False if the receiver lacks the previous update, and so needs the whole table.
  var isAccepted: Bool
}

extension SubscriberCountAck: ByteCodable {
  func encode(into writer: inout ByteWriter) {
    writer.write(number)
    writer.write(isAccepted)
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    (number, isAccepted) = (try reader.readUInt64(), try reader.readBool())
  }
}
