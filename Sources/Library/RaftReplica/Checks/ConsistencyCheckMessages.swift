import RaftCore
import RaftTransport

extension FrameKind {
  /// A ``ConsistencyCheckMessage``.
  static let check = FrameKind(rawValue: 28)
  /// A ``RepairMessage``.
  static let repair = FrameKind(rawValue: 29)
}

/// The entry by which a leader asks all members for the digests of their states.
///
/// It is a batch without operations and with a reserved `run`, which version 0.3 applies as nothing.
/// Counter-example to a new kind of operation: that version stops at it.
struct ConsistencyCheckEntry: Hashable, Sendable {
  /// The bytes "STATECHK".
  private static let run: UInt64 = 0x4B48_4345_5441_5453

  /// Whether the members hold on to their states for a while, so that an operator can compare them.
  let isKept: Bool

  init(isKept: Bool) { self.isKept = isKept }

  /// Reads the payload of an entry. Returns nil if it is an ordinary batch.
  init?(_ payload: Bytes) {
    guard payload.count == WriteBatchFormat.headerBytes, let batch = try? WriteBatchReader(payload),
      batch.source?.run == Self.run
    else { return nil }
    isKept = batch.number & 1 == 1
  }

  /// Returns the payload of the entry.
  func payload(from leader: NodeID, at time: UInt64) -> Bytes {
    var writer = ByteWriter(capacity: WriteBatchFormat.headerBytes)
    writer.beginBatch()
    writer.bytes.nameBatch(BatchOriginID(node: leader, run: Self.run), number: isKept ? 1 : 0)
    writer.bytes.stampBatch(time: time)
    return writer.bytes
  }
}

/// A member's part in the checks, which it sends to all others once a second and after every change. Later
/// versions may append fields.
struct ConsistencyCheckMessage: Hashable, Sendable {
  /// The version that the member runs.
  var version: String
  /// The last entry that the member has applied.
  var applied: LogIndex
  /// The check whose digest the member is computing.
  var hashing: EntryID?
  /// The entry after which the member asks for a check, because its state was replaced.
  var wantsAfter: EntryID?
  /// Whether the member serves no clients, because it is outvoted or being repaired.
  var isWithdrawn: Bool
  var ledger: ConsistencyCheckTable
}

extension ConsistencyCheckMessage: ByteCodable {
  func encode(into writer: inout ByteWriter) {
    writer.write(version)
    writer.write(applied.rawValue)
    hashing.encode(into: &writer)
    wantsAfter.encode(into: &writer)
    writer.write(isWithdrawn)
    ledger.encode(into: &writer)
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    version = try reader.readString()
    applied = LogIndex(try reader.readUInt64())
    hashing = try EntryID?(from: &reader)
    wantsAfter = try EntryID?(from: &reader)
    isWithdrawn = try reader.readBool()
    ledger = try ConsistencyCheckTable(from: &reader)
  }
}

/// A message between a node that is being repaired and the node whose state it copies.
struct RepairMessage: Hashable, Sendable {
  enum Body: Hashable, Sendable {
    /// Asks for the bytes from `offset` on, of a state that reflects at least the entry at `lowest`.
    case ask(lowest: LogIndex, offset: UInt64)
    /// The copy isn't ready yet.
    case wait
    /// A chunk of the copy.
    case piece(Snapshot, offset: UInt64, Bytes)
    /// There will be no copy, for this reason.
    case refusal(String)
    /// The copy is no longer needed.
    case end
  }

  /// The number of the repair.
  let id: UInt64
  let body: Body
}

extension RepairMessage: ByteCodable {
  func encode(into writer: inout ByteWriter) {
    writer.write(id)
    switch body {
    case .ask(let lowest, let offset):
      writer.write(UInt8(1))
      writer.write(lowest.rawValue)
      writer.write(offset)
    case .wait: writer.write(UInt8(2))
    case .piece(let snapshot, let offset, let bytes):
      writer.write(UInt8(3))
      snapshot.encode(into: &writer)
      writer.write(offset)
      writer.write(bytes)
    case .refusal(let reason):
      writer.write(UInt8(4))
      writer.write(reason)
    case .end: writer.write(UInt8(5))
    }
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    id = try reader.readUInt64()
    switch try reader.readUInt8() {
    case 1: body = .ask(lowest: LogIndex(try reader.readUInt64()), offset: try reader.readUInt64())
    case 2: body = .wait
    case 3:
      let (snapshot, offset) = (try Snapshot(from: &reader), try reader.readUInt64())
      let bytes = try reader.readBytes()
      guard snapshot.bytes <= Snapshot.bytesMax, offset < snapshot.bytes, !bytes.isEmpty,
        UInt64(bytes.count) <= snapshot.bytes - offset
      else { throw MalformedBytes("a chunk that lies outside of its snapshot", offset: reader.offset) }
      body = .piece(snapshot, offset: offset, bytes)
    case 4: body = .refusal(try reader.readString())
    case 5: body = .end
    case let tag: throw MalformedBytes("unknown repair message \(tag)", offset: 8)
    }
  }
}
