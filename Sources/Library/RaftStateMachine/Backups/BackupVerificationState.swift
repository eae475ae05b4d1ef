import RaftCore

/// The result of a member's look at the destination. All times are those of the log.
package struct BackupVerificationResult: Hashable, Sendable {
  /// The address of the member.
  package var node: String
  /// The time at which it began, that of the next full check, and that at which it no longer counts.
  package var time: UInt64 = 0
  package var due: UInt64 = 0
  package var expiry: UInt64 = 0
  /// The last stored entry, and the last entry of the last backup, as the writers had reported them.
  package var stored: UInt64 = 0
  package var backup: UInt64 = 0
  /// The restorable moments; `from` is 0 if there are none.
  package var from: UInt64 = 0
  package var through: UInt64 = 0
  /// The difference from those reports, and the damaged object behind it; empty if there is none.
  package var failure = ""
  package var damaged = ""
  package var needsBackup = false
}

/// The facts that feature level 8 adds to an ``ArchiveAndRetentionState``.
package struct BackupVerificationState: Hashable, Sendable {
  /// The member that has made the last backup; nil if that backup may be in another place.
  package var writer: NodeID?
  package var check: BackupVerificationResult?
  /// Whether a check has found a part of the span restorable.
  package var isConfirmed = false
  /// Whether a backup was started for the current failure. Counter-example to starting one after each check: every node
  /// has its own directory, and makes backups without a pause.
  var hasForced = false
  /// The schedule that was turned off, until there is another one or an operator dismisses it.
  package var former: BackupState.Schedule?

  package init(writer: NodeID? = nil, former: BackupState.Schedule? = nil) {
    (self.writer, self.former) = (writer, former)
  }
}

extension BackupState {
  /// The schedule that was turned off.
  package var formerSchedule: Schedule? { history?.audit?.former }

  /// Updates the audit for a change that is about to be applied.
  package mutating func audit(_ change: BackupChange) {
    guard var history else { return }
    var audit = history.audit ?? BackupVerificationState()
    switch change {
    case .schedule(nil): audit = BackupVerificationState(former: schedule ?? audit.former)
    case .succeed(let number, _) where number == run?.index:
      audit.writer = run?.runner
      // A loss remains a problem for one backup after the one that mends it, so that an operator notices.
      history.acceptLoss()
    default: return
    }
    history.audit = audit
    self.history = history
  }
}

extension ArchiveAndRetentionState {
  /// Gives up the moments that the last check has found lost.
  mutating func acceptLoss() {
    guard let from = audit?.check?.from, span.from > 0, from > span.from else { return }
    (span.from, droppedAt) = (from, from)
  }

  /// Records a check. Returns whether a backup should start.
  ///
  /// A running backup may be older than the loss, so the first check after it decides.
  package mutating func record(_ check: BackupVerificationResult, isBackupRunning: Bool) -> Bool {
    var audit = audit ?? BackupVerificationState()
    if !audit.isConfirmed, span.from > 0, check.from > 0 {
      (span.from, audit.isConfirmed) = (max(span.from, check.from), true)
    }
    let forces = check.needsBackup && !audit.hasForced && !isBackupRunning
    audit.hasForced = forces || audit.hasForced && (check.needsBackup || check.from == 0)
    audit.check = check
    self.audit = audit
    return forces
  }
}

extension BackupVerificationResult {
  package init(by node: String) { self.node = node }
}

extension BackupVerificationResult: ByteCodable {
  package func encode(into writer: inout ByteWriter) {
    writer.write(text: node)
    for number in [time, due, expiry, stored, backup, from, through] { writer.write(number) }
    writer.write(text: failure)
    writer.write(text: damaged)
    writer.write(needsBackup)
  }

  package init(from reader: inout ByteReader) throws(MalformedBytes) {
    try self.init(
      node: reader.readBackupText(), time: reader.readUInt64(), due: reader.readUInt64(),
      expiry: reader.readUInt64(), stored: reader.readUInt64(), backup: reader.readUInt64(),
      from: reader.readUInt64(), through: reader.readUInt64(), failure: reader.readBackupText(),
      damaged: reader.readBackupText(), needsBackup: reader.readBool())
  }
}

extension BackupVerificationState: ByteCodable {
  package func encode(into writer: inout ByteWriter) {
    writer.write(self.writer != nil)
    if let node = self.writer { writer.write(node.rawValue) }
    writer.write(optional: check)
    writer.write(isConfirmed)
    writer.write(hasForced)
    writer.write(optional: former)
    if let former { writer.write(former.logSeconds) }
  }

  package init(from reader: inout ByteReader) throws(MalformedBytes) {
    writer = try reader.readBool() ? NodeID(try reader.readUInt64()) : nil
    check = try reader.readOptional(BackupVerificationResult.self)
    isConfirmed = try reader.readBool()
    hasForced = try reader.readBool()
    former = try reader.readOptional(BackupState.Schedule.self)
    if former != nil { former?.logSeconds = try reader.readUInt32() }
  }
}
