import RaftCore

/// The position of an operation in the log.
package struct OperationPosition: ByteCodable, Hashable, Comparable {
  var entry: EntryID
  /// The number of operations before this one in its entry.
  var offset: UInt32

  init(entry: EntryID, offset: UInt32) { (self.entry, self.offset) = (entry, offset) }

  /// Creates the position that follows all operations of an entry.
  init(endOf index: LogIndex) { self.init(entry: EntryID(term: .zero, index: index), offset: .max) }

  var index: LogIndex { entry.index }

  package static func < (one: Self, other: Self) -> Bool {
    (one.index, one.offset) < (other.index, other.offset)
  }

  package init(from reader: inout ByteReader) throws(MalformedBytes) {
    self.init(entry: try EntryID(from: &reader), offset: try reader.readUInt32())
  }

  package func encode(into writer: inout ByteWriter) {
    entry.encode(into: &writer)
    writer.write(offset)
  }
}

/// What a node knows about a command that has ended one of its processes.
struct TrapRecord: Hashable, Sendable {
  enum Cause: UInt8, Sendable {
    /// The command trapped, and no earlier process of the node can have finished it, or any later one.
    case firstAttempt = 1
    /// The command trapped, perhaps in a replay.
    case laterAttempt = 2
    /// Two processes ended during the command without a trap, perhaps for lack of memory.
    case killed = 3
  }

  let node: NodeID
  /// A number that differs between all records. A decision to retry names it, and so doesn't apply to the next crash.
  let id: UInt64
  let position: OperationPosition
  let revision: UInt64
  let cause: Cause
  /// The ``MachineBuildFingerprint`` of the process that trapped.
  let build: UInt32
}

extension TrapRecord: ByteCodable {
  init(from reader: inout ByteReader) throws(MalformedBytes) {
    (node, id) = (NodeID(try reader.readUInt64()), try reader.readUInt64())
    (position, revision) = (try OperationPosition(from: &reader), try reader.readUInt64())
    // An unknown cause proves nothing.
    cause = Cause(rawValue: try reader.readUInt8()) ?? .laterAttempt
    build = try reader.readUInt32()
  }

  func encode(into writer: inout ByteWriter) {
    writer.write(node.rawValue)
    writer.write(id)
    position.encode(into: &writer)
    writer.write(revision)
    writer.write(cause.rawValue)
    writer.write(build)
  }
}
