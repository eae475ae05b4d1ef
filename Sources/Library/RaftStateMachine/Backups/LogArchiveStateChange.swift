import RaftCore

/// A change to the ``ArchiveAndRetentionState``. Most name the span that their sender knew.
package enum LogArchiveStateChange: ByteCodable, Hashable, Sendable {
  /// Replaces a span with one that begins after an entry.
  case begin(span: UInt64, cluster: UInt64, after: UInt64)
  /// Reports that the log is stored through an entry, and the time of its last command.
  case stored(span: UInt64, through: UInt64, time: UInt64)
  /// Reports that the leader can't store the log.
  case failed(span: UInt64, reason: String)
  /// Reports the time of the oldest backup, before older ones are deleted.
  case trimmed(span: UInt64, oldest: UInt64)
  /// Lets the kept backups rotate away, and forgets a schedule that was turned off.
  case dismiss
  /// Reports what a member has read back, while the span began at the time `from`.
  indirect case checked(span: UInt64, from: UInt64, BackupVerificationResult)

  package func encode(into writer: inout ByteWriter) {
    let (kind, numbers): (UInt8, [UInt64]) =
      switch self {
      case .begin(let span, let cluster, let index): (1, [span, cluster, index])
      case .stored(let span, let index, let time): (2, [span, index, time])
      case .failed(let span, _): (3, [span])
      case .trimmed(let span, let time): (4, [span, time])
      case .dismiss: (5, [])
      case .checked(let span, let from, _): (6, [span, from])
      }
    writer.write(kind)
    for number in numbers { writer.write(number) }
    if case .failed(_, let reason) = self { writer.write(text: reason) }
    if case .checked(_, _, let check) = self { check.encode(into: &writer) }
  }

  package init(from reader: inout ByteReader) throws(MalformedBytes) {
    switch try reader.readUInt8() {
    case 1:
      self = try .begin(span: reader.readUInt64(), cluster: reader.readUInt64(), after: reader.readUInt64())
    case 2:
      self = try .stored(span: reader.readUInt64(), through: reader.readUInt64(), time: reader.readUInt64())
    case 3: self = try .failed(span: reader.readUInt64(), reason: reader.readBackupText())
    case 4: self = try .trimmed(span: reader.readUInt64(), oldest: reader.readUInt64())
    case 5: self = .dismiss
    case 6:
      self = try .checked(
        span: reader.readUInt64(), from: reader.readUInt64(), BackupVerificationResult(from: &reader))
    case let kind: throw MalformedBytes("unknown note of backups \(kind)", offset: reader.offset - 1)
    }
  }
}

// A public enum can't grow, so a note travels as the failure of attempt 0, which no run has.
extension BackupChange {
  package init(_ note: LogArchiveStateChange) {
    var carrier = BackupState.Failure(node: "", time: 0, reason: "")
    carrier.note = note
    self = .fail(run: 0, attempt: 0, carrier)
  }

  package var note: LogArchiveStateChange? {
    if case .fail(_, _, let carrier) = self { carrier.note } else { nil }
  }

  /// The lowest feature level at which a log may contain the change.
  package var level: UInt8 {
    if case .schedule(let schedule?) = self, !schedule.hasStandardLog { return FeatureLevel.ofStoredLog }
    if case .checked? = note { return FeatureLevel.ofBackupChecks }
    return note == nil ? 3 : FeatureLevel.ofStoredLog
  }
}
