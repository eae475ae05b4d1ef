import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// The kind of a client's operation on the state machine or on its session.
@usableFromInline
package enum OperationKind: UInt8, Sendable {
  /// Runs a command of the state machine.
  case command = 1
  /// Opens a client session.
  case openSession = 2
  /// Closes a client session.
  case closeSession = 3
  /// Carries a part of a large command. The last part runs it.
  case part = 4
  /// Changes the backup state that the replica keeps. The state machine never sees it.
  case backup = 5
  /// Replaces the ``LogToWallClockOffset``.
  case timeOffset = 6
  /// Runs a command unless its idempotency key is known. An ``IdempotentCommandPrefix`` precedes the command.
  case keyedCommand = 7
  /// Carries the last part of such a stamp and its large command.
  case keyedPart = 8
  /// Carries a ``CommandDecision``. Only a leader appends it.
  case decision = 9
  /// Wraps the kind and the body of an operation that the cluster has skipped. Only the log archive stores it.
  case skipped = 10

  /// The length of the stamp before a command with an idempotency key.
  package static var keyStampBytes: Int { 56 }

  /// Whether the operation has an idempotency key.
  package var isKeyed: Bool { self == .keyedCommand || self == .keyedPart }
}

/// The origin of a node's batches. Their numbers start at 1 in every term.
struct BatchOriginID: Hashable, Sendable {
  /// The node whose clients sent the writes.
  var node: NodeID
  /// A random number that changes each time the node starts, and whenever it abandons batches without knowing
  /// their outcome.
  var run: UInt64
}

extension ByteWriter {
  /// Begins a batch. Its header is completed later.
  mutating func beginBatch() {
    writeRaw(Self.blankHeader)
  }

  private static let blankHeader =
    [WriteBatchFormat.format] + Bytes(repeating: 0, count: WriteBatchFormat.headerBytes - 1)

  /// Adds an operation to a batch, and returns the range of its command.
  @discardableResult
  mutating func writeOperation(
    _ kind: OperationKind, _ stamp: SessionStamp, _ command: (inout ByteWriter) -> Void
  ) -> Range<Int> {
    let start = count
    let hasStamp = stamp.session | stamp.sequence | stamp.lowestUnacknowledged | stamp.owner != 0
    let mark = kind.rawValue | (hasStamp ? WriteBatchFormat.stampFlag : 0)
    withUnsafeBytes(of: (UInt32(0), mark)) { bytes.append(contentsOf: $0) }
    if hasStamp { stamp.encode(into: &self) }
    let commandStart = count
    command(&self)
    let length = UInt32(clamping: count - start - 4)
    _ = bytes.overwrite(from: start) { $0.append(littleEndian: length) }
    return commandStart..<count
  }
}

extension Bytes {
  /// Writes the source and number of a batch into its header.
  mutating func nameBatch(_ source: BatchOriginID, number: UInt64) {
    _ = overwrite(from: WriteBatchFormat.sourceOffset) {
      $0.append(littleEndian: source.node.rawValue)
      $0.append(littleEndian: source.run)
      $0.append(littleEndian: number)
    }
  }

  /// Writes the leader's time into the header of a batch.
  mutating func stampBatch(time: UInt64) {
    _ = overwrite(from: WriteBatchFormat.timeOffset) { $0.append(littleEndian: time) }
  }

  /// Returns the number of a batch, or nil if it isn't from `source`.
  func numberOfBatch(from source: BatchOriginID) -> UInt64? {
    guard count >= WriteBatchFormat.headerBytes, self[0] == WriteBatchFormat.format,
      read(at: WriteBatchFormat.sourceOffset + 8) == source.run,
      read(at: WriteBatchFormat.sourceOffset) == source.node.rawValue
    else { return nil }
    return read(at: WriteBatchFormat.sourceOffset + 16)
  }

  private func read(at offset: Int) -> UInt64 {
    (0..<8).reduce(0) { $0 | UInt64(self[offset + $1]) << UInt64(8 * $1) }
  }
}

/// Reads the operations of a batch in place.
package struct WriteBatchReader: Sendable {
  /// An operation of the batch.
  package struct DecodedWriteOperation {
    /// The kind of operation.
    package var kind: OperationKind
    /// The operation's place in its client session.
    package var stamp: SessionStamp
    /// A reader for the command.
    package var command: ByteReader
  }

  /// The source of the batch; nil for an entry of version 0.2, which held a single operation.
  let source: BatchOriginID?
  /// The node that received the operations from its clients.
  package var origin: NodeID? { source?.node }
  let number: UInt64
  /// The time in milliseconds since 1970, from the clock of the leader that appended the batch. It never
  /// decreases from one entry to the next.
  package let time: UInt64
  private var reader: ByteReader
  private var single: DecodedWriteOperation?

  /// Returns a number that differs between any two batches, except by chance. It is in stored IDs, so it never changes.
  func fingerprint(in term: Term) -> UInt64 {
    let sender = RandomSource.mix(source?.node.rawValue ?? 0) ^ (source?.run ?? 0)
    return RandomSource.mix(RandomSource.mix(sender) ^ term.rawValue) &+ number
  }

  /// Reads the header.
  package init(_ payload: Bytes) throws(MalformedBytes) {
    reader = ByteReader(payload)
    let format = try reader.readUInt8()
    switch format {
    case 1:
      let kind = try Self.kind(try reader.readUInt8())
      time = try reader.readUInt64()
      let stamp = SessionStamp(
        session: try reader.readUInt64(), sequence: try reader.readUInt64(),
        lowestUnacknowledged: try reader.readUInt64())
      single = DecodedWriteOperation(kind: kind, stamp: stamp, command: reader)
      (source, number) = (nil, 0)
    case WriteBatchFormat.format:
      source = BatchOriginID(node: NodeID(try reader.readUInt64()), run: try reader.readUInt64())
      number = try reader.readUInt64()
      time = try reader.readUInt64()
    default: throw MalformedBytes("batch format \(format), this version reads 1 and 2", offset: 0)
    }
  }

  private static func kind(_ byte: UInt8) throws(MalformedBytes) -> OperationKind {
    guard let kind = OperationKind(rawValue: byte) else {
      throw MalformedBytes("the operation kind must be 1 to 10", offset: 1)
    }
    return kind
  }

  /// The next operation, if it is a command without a session or a key. Looking at it doesn't pass over it.
  var plainCommand: ByteReader? {
    mutating get {
      guard source != nil, let range = Self.plainCommand(at: reader.offset, of: reader.array) else {
        return nil
      }
      return ByteReader(reader.array, in: range)
    }
  }

  /// Returns the place of such a command in the operation at an offset of a batch; nil if it is anything else.
  @inline(__always)
  static func plainCommand(at offset: Int, of entry: Bytes) -> Range<Int>? {
    entry.withUnsafeBytes { bytes in
      let start = offset &+ WriteBatchFormat.unstampedBytes
      guard start <= bytes.count, bytes[start &- 1] == OperationKind.command.rawValue else { return nil }
      let length =
        Int(UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt32.self))) &- 1
      return length >= 0 && length <= bytes.count &- start
        ? Range(uncheckedBounds: (start, start &+ length)) : nil
    }
  }

  /// Passes over the operations before an offset.
  mutating func skip(to offset: Int) { _ = try? reader.readSlice(offset - reader.offset) }

  /// Returns the next operation, or nil after the last one.
  package mutating func next() throws(MalformedBytes) -> DecodedWriteOperation? {
    guard source != nil else { return single.take() }
    guard reader.remaining > 0 else { return nil }
    var part = try reader.readPart()
    let mark = try part.readUInt8()
    let kind = try Self.kind(mark & ~WriteBatchFormat.stampFlag)
    let stamp = mark & WriteBatchFormat.stampFlag == 0 ? SessionStamp.none : try SessionStamp(from: &part)
    return DecodedWriteOperation(kind: kind, stamp: stamp, command: part)
  }
}
