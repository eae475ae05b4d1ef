import RaftCore
import RaftTransport

extension FrameKind {
  static let placement = FrameKind(rawValue: 49)
}

/// The fitness of a node to lead. The node tells the others once a second, unless it is fast and has its priority.
struct LeadershipFitnessReport: ByteCodable, Hashable, Sendable {
  /// The usual time of a sync.
  var syncMilliseconds: UInt32 = 0
  /// The lasting round trip to the nearest majority; 0 if it is unknown.
  var majorityMilliseconds: UInt32 = 0
  /// The priority that the node asks for; nil if the configuration has it.
  var priority: UInt8?

  var isWorthTelling: Bool { max(syncMilliseconds, majorityMilliseconds) >= 10 || priority != nil }

  func encode(into writer: inout ByteWriter) {
    writer.write(syncMilliseconds)
    writer.write(majorityMilliseconds)
    writer.write(priority != nil)
    if let priority { writer.write(priority) }
  }
}

extension LeadershipFitnessReport {
  init(from reader: inout ByteReader) throws(MalformedBytes) {
    syncMilliseconds = try reader.readUInt32()
    majorityMilliseconds = try reader.readUInt32()
    if try reader.readBool() { priority = try reader.readUInt8() }
  }
}

/// The durations of the latest writes to the log.
struct RecentSyncLatencies: Sendable {
  private var nanoseconds: (previous: UInt64, latest: UInt64) = (0, 0)
  private var slowInARow = 0

  /// The shorter of the last two, because one stall says nothing about the next write.
  var milliseconds: UInt64 { min(nanoseconds.previous, nanoseconds.latest) / 1_000_000 }
  var areSlow: Bool { slowInARow >= 5 }

  /// Records a write. It is slow if it takes 100 ms longer than its bytes would at 50 MB/s.
  mutating func record(_ taken: UInt64, bytes: Int) {
    nanoseconds = (nanoseconds.latest, taken)
    slowInARow = taken >= 100_000_000 &+ 20 &* UInt64(truncatingIfNeeded: bytes) ? slowInARow &+ 1 : 0
  }
}

/// The latest round trips to a member, in milliseconds. The shortest counts, because a stall lengthens only a few.
struct RecentRoundTrips: Sendable {
  private static let countMax = 8
  private var samples: [UInt64] = []

  /// The round trip of the last three seconds; 0 if it is unknown.
  var current: UInt64 { samples.count < 2 ? 0 : samples.suffix(3).min() ?? 0 }
  /// The shortest round trip of up to eight seconds, which load is the least likely to have lengthened; 0 if it is unknown.
  var shortest: UInt64 { samples.count < 2 ? 0 : samples.min() ?? 0 }
  /// The round trip of the last eight seconds; nil if it is unknown.
  var lasting: UInt64? { samples.count < Self.countMax ? nil : samples.min() }

  mutating func record(_ milliseconds: UInt64) {
    if samples.count == Self.countMax { samples.removeFirst() }
    samples.append(milliseconds)
  }
}
