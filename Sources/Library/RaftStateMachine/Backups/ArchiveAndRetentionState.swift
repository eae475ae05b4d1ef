import RaftCore

/// The replicated facts that help to undo an accident: how far the log is stored in the current place, and which
/// backups outlast their rotation. It exists once a schedule has been set at feature level 7.
package struct ArchiveAndRetentionState: Hashable, Sendable {
  /// A part of the log that is stored without a gap.
  package struct ArchivedLogRange: Hashable, Sendable {
    /// The revision at which it began. A report about another span is ignored.
    package var id: UInt64
    /// The cluster whose directory has the segments; 0 until a leader has begun the span.
    package var cluster: UInt64 = 0
    /// The entries `(start, stored]` are in the place, unless they were deleted with old backups.
    package var start: UInt64 = 0
    package var stored: UInt64 = 0
    /// The times of its first backup and of its last command; 0 if there is none.
    package var from: UInt64 = 0
    package var through: UInt64 = 0
  }

  /// The last backup before the data shrank, and the one that showed it.
  package struct BackupBeforeDataShrink: Hashable, Sendable {
    /// The place of the earlier one; empty if it is unknown.
    package var place: String
    package var backup: BackupState.Success
    package var shrunk: BackupState.Success

    package var until: UInt64 { shrunk.time &+ 7 * 86_400_000 }
  }

  private static var keptMax: Int { 8 }

  package var place: String
  package var span: ArchivedLogRange
  /// The reason why the leader can't store the log; empty if it can.
  package var failure = ""
  /// The last time at which entries were dropped before they were stored; 0 if none were.
  package var droppedAt: UInt64 = 0
  /// The backup that later ones are compared with, its place, and the number of those.
  var reference: BackupState.Success?
  var referencePlace = ""
  var referenceAge: UInt32 = 0
  package var kept: [BackupBeforeDataShrink] = []
  /// This is nil below feature level 8. ``BackupState`` encodes it.
  package var audit: BackupVerificationState?

  /// The backup that a new span may continue.
  package var referenceHere: BackupState.Success? { referencePlace == place ? reference : nil }

  package func kept(at time: UInt64) -> [BackupBeforeDataShrink] { kept.filter { $0.until > time } }

  /// Returns the backups that a rotation must spare, each with the entries that stay with it.
  ///
  /// Counter-example to sparing only the kept ones: the operator lowers `keep`, and the backup that shows the shrinking
  /// deletes the reference just before it would be kept.
  package func spared(at time: UInt64) -> [(name: String, after: UInt64, through: UInt64)] {
    var spared = kept(at: time).map { ($0.backup.name, $0.backup.index, $0.shrunk.index) }
    if let reference { spared.append((reference.name, reference.index, .max)) }
    return spared
  }

  /// Records a complete backup.
  ///
  /// While backups get smaller, the reference stays until it would rotate away. Counter-example to comparing only
  /// neighbors: a script deletes a third of the keys in each interval, and no backup is kept.
  package mutating func add(_ backup: BackupState.Success, keeping count: UInt32) {
    if span.from == 0, span.cluster != 0, backup.index >= span.start { span.from = backup.time }
    kept = kept(at: backup.time)
    referenceAge &+= 1
    if let reference, backup.bytes < reference.bytes / 2 {
      if kept.count >= Self.keptMax, let least = kept.min(by: { $0.backup.bytes < $1.backup.bytes }) {
        kept.removeAll { $0 == least }
      }
      kept.append(BackupBeforeDataShrink(place: referencePlace, backup: reference, shrunk: backup))
    } else if let reference, backup.bytes < reference.bytes / 20 * 19, referenceAge &+ 1 < count {
      return
    }
    (reference, referencePlace, referenceAge) = (backup, place, 0)
  }
}

extension BackupState {
  /// The span that is being stored; nil if the schedule stores no log.
  package var storedSpan: ArchiveAndRetentionState.ArchivedLogRange? {
    schedule?.logSeconds ?? 0 > 0 && !isPaused ? history?.span : nil
  }
  package var storesLog: Bool { storedSpan != nil }

  /// Prepares the history for a schedule that is about to replace the current one.
  ///
  /// Counter-example to starting afresh in each place: after an accident, the operator mistypes the place and corrects it,
  /// and the only good backup rotates away.
  mutating func prepareHistory(for new: Schedule, at revision: UInt64) {
    let isMoving = history?.place != new.place
    if history == nil {
      // During a run, the last success may be that of an earlier schedule.
      let former = run == nil ? schedule : nil
      history = ArchiveAndRetentionState(
        place: new.place, span: .init(id: revision), reference: isPaused ? nil : success,
        referencePlace: former?.place ?? "")
    } else if isMoving || storedSpan == nil {
      if isMoving { history?.droppedAt = 0 }
      history?.place = new.place
      history?.span = .init(id: revision)
      history?.failure = ""
      history?.audit = nil
    }
  }

  /// Applies a note. Returns false if it is outdated.
  package mutating func apply(_ note: LogArchiveStateChange, at revision: UInt64, _ time: UInt64) -> Bool {
    guard var history else { return false }
    switch note {
    case .dismiss:
      history.kept = []
      history.audit?.former = nil
    case .checked(let span, let from, let check):
      // A check that a rotation has overtaken misses objects that are no longer promised.
      guard schedule != nil, !isPaused, span == history.span.id, from == history.span.from,
        check.time > history.audit?.check?.time ?? 0
      else { return false }
      if history.record(check, isBackupRunning: run != nil) { next = time }
    case .begin(let span, let cluster, let start):
      guard span == storedSpan?.id else { return false }
      if history.span.cluster == cluster { history.droppedAt = time }
      history.span = .init(id: revision, cluster: cluster, start: start, stored: start)
      history.audit = history.audit.map { BackupVerificationState(writer: $0.writer) }
      if let backup = history.referenceHere, backup.index >= start { history.span.from = backup.time }
    case .stored(let span, let index, let through):
      guard span == storedSpan?.id, index > history.span.stored else { return false }
      // The place works again, so a backup that has failed there needn't wait.
      if !history.failure.isEmpty, history.span.from == 0, run?.hasFailed == true { run?.reported = 0 }
      (history.span.stored, history.failure) = (index, "")
      history.span.through = max(history.span.through, through)
    case .failed(let span, let reason):
      guard span == storedSpan?.id else { return false }
      history.failure = reason
    case .trimmed(let span, let oldest):
      guard span == storedSpan?.id, history.span.from > 0 else { return false }
      history.span.from = max(history.span.from, oldest)
    }
    self.history = history
    requireBackupOfSpan(at: time)
    return true
  }

  /// Makes a backup due if the span has none, because entries alone restore nothing.
  mutating func requireBackupOfSpan(at time: UInt64) {
    if let span = storedSpan, span.cluster != 0, span.from == 0, run == nil { next = time }
  }
}

extension ArchiveAndRetentionState: ByteCodable {
  package func encode(into writer: inout ByteWriter) {
    writer.write(text: place)
    for number in [span.id, span.cluster, span.start, span.stored, span.from, span.through, droppedAt] {
      writer.write(number)
    }
    writer.write(text: failure)
    writer.write(optional: reference)
    writer.write(text: referencePlace)
    writer.write(referenceAge)
    writer.write(UInt8(clamping: kept.count))
    for pair in kept {
      writer.write(text: pair.place)
      pair.backup.encode(into: &writer)
      pair.shrunk.encode(into: &writer)
    }
  }

  package init(from reader: inout ByteReader) throws(MalformedBytes) {
    place = try reader.readBackupText()
    span = try ArchivedLogRange(
      id: reader.readUInt64(), cluster: reader.readUInt64(), start: reader.readUInt64(),
      stored: reader.readUInt64(), from: reader.readUInt64(), through: reader.readUInt64())
    droppedAt = try reader.readUInt64()
    failure = try reader.readBackupText()
    reference = try reader.readOptional(BackupState.Success.self)
    referencePlace = try reader.readBackupText()
    referenceAge = try reader.readUInt32()
    for _ in 0..<(try reader.readUInt8()) {
      kept.append(
        try BackupBeforeDataShrink(
          place: reader.readBackupText(), backup: .init(from: &reader), shrunk: .init(from: &reader)))
    }
  }
}
