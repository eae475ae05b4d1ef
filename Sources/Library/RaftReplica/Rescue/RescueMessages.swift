import RaftCore
import RaftTransport

extension FrameKind {
  /// A ``RescueNote``.
  static let rescue = FrameKind(rawValue: 42)
  /// A ``DecisionHints``.
  static let decisionHints = FrameKind(rawValue: 43)
}

/// A node's account of the command before which it waits.
struct TrapReport: Hashable, Sendable {
  let record: TrapRecord
  /// Whether the node runs another build now, which should try the command.
  let hasOtherBuild: Bool
  /// Whether an earlier process of the node is known to have applied the command.
  let wasApplied: Bool
  var name: Bytes = []
}

/// What a waiting node tells all members several times a second. Those that don't wait answer with a note of their own.
struct RescueNote: Hashable, Sendable {
  let applied: LogIndex
  let isWaiting: Bool
  /// Nil unless the node waits before a command that has crashed it.
  var report: TrapReport?
}

extension RescueNote: ByteCodable {
  init(from reader: inout ByteReader) throws(MalformedBytes) {
    self.init(applied: LogIndex(try reader.readUInt64()), isWaiting: try reader.readBool())
    guard try reader.readBool() else { return }
    report = TrapReport(
      record: try TrapRecord(from: &reader), hasOtherBuild: try reader.readBool(),
      wasApplied: try reader.readBool(),
      name: Bytes(try reader.readBytes().prefix(ApplyingOperationMarker.nameBytesMax)))
  }

  func encode(into writer: inout ByteWriter) {
    writer.write(applied.rawValue)
    writer.write(isWaiting)
    writer.write(report != nil)
    guard let report else { return }
    report.record.encode(into: &writer)
    writer.write(report.hasOtherBuild)
    writer.write(report.wasApplied)
    writer.write(report.name)
  }
}

/// The decisions that a peer's log lacks. The leader sends them before its entries, so that a new member with a fixed
/// build doesn't run a skipped command.
///
/// A hint only makes a node wait for the decision's entry. Counter-example to skipping on a hint: the node's site fails over
/// without that entry, and the site's other nodes run the command.
struct DecisionHints: Hashable, Sendable {
  struct Hint: Hashable, Sendable {
    /// The entries of the command and of the decision.
    let command: LogIndex
    let decision: EntryID
    let isSkip: Bool
  }

  var all: [Hint] = []
}

extension DecisionHints: ByteCodable {
  init(from reader: inout ByteReader) throws(MalformedBytes) {
    for _ in 0..<(try reader.readUInt32()) {
      all.append(
        Hint(
          command: LogIndex(try reader.readUInt64()), decision: try EntryID(from: &reader),
          isSkip: try reader.readBool()))
    }
  }

  func encode(into writer: inout ByteWriter) {
    writer.write(UInt32(all.count))
    for hint in all {
      writer.write(hint.command.rawValue)
      hint.decision.encode(into: &writer)
      writer.write(hint.isSkip)
    }
  }
}
