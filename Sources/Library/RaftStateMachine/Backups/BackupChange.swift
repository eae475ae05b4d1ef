import RaftCore

/// A change to the ``BackupState``.
public enum BackupChange: ByteCodable, Hashable, Sendable {
  /// Replaces the schedule, and starts a backup at once. Nil turns backups off.
  case schedule(BackupState.Schedule?)
  /// Starts a backup at once, unless one is running.
  case now
  /// Assigns a due or failed backup to a node, unless the state has changed since `revision`.
  case assign(NodeID, revision: UInt64)
  /// Reports that the node working on an attempt is alive, and how many bytes it has stored.
  case progress(run: UInt64, attempt: UInt32, bytes: UInt64)
  /// Reports that a backup is complete. Its time is set from the log.
  case succeed(run: UInt64, BackupState.Success)
  /// Reports that an attempt has failed. Its time is set from the log.
  case fail(run: UInt64, attempt: UInt32, BackupState.Failure)

  public func encode(into writer: inout ByteWriter) {
    if let note {
      writer.write(9 as UInt8)
      return note.encode(into: &writer)
    }
    switch self {
    case .schedule(let schedule?) where !schedule.hasStandardLog:
      writer.write(8 as UInt8)
      schedule.encode(into: &writer)
      writer.write(schedule.logSeconds)
    case .schedule(let schedule):
      writer.write(schedule == nil ? 2 : 1 as UInt8)
      schedule?.encode(into: &writer)
    case .now: writer.write(3 as UInt8)
    case .assign(let node, let revision):
      writer.write(4 as UInt8)
      writer.write(node.rawValue)
      writer.write(revision)
    case .progress(let run, let attempt, let bytes):
      writer.write(5 as UInt8)
      writer.write(run)
      writer.write(attempt)
      writer.write(bytes)
    case .succeed(let run, let success):
      writer.write(6 as UInt8)
      writer.write(run)
      success.encode(into: &writer)
    case .fail(let run, let attempt, let failure):
      writer.write(7 as UInt8)
      writer.write(run)
      writer.write(attempt)
      failure.encode(into: &writer)
    }
  }

  public init(from reader: inout ByteReader) throws(MalformedBytes) {
    let kind = try reader.readUInt8()
    switch kind {
    case 1: self = .schedule(try BackupState.Schedule(from: &reader))
    case 2: self = .schedule(nil)
    case 3: self = .now
    case 4: self = .assign(NodeID(try reader.readUInt64()), revision: try reader.readUInt64())
    case 5:
      self = .progress(
        run: try reader.readUInt64(), attempt: try reader.readUInt32(), bytes: try reader.readUInt64())
    case 6: self = .succeed(run: try reader.readUInt64(), try BackupState.Success(from: &reader))
    case 7:
      self = .fail(
        run: try reader.readUInt64(), attempt: try reader.readUInt32(),
        try BackupState.Failure(from: &reader))
    case 8:
      var schedule = try BackupState.Schedule(from: &reader)
      schedule.logSeconds = try reader.readUInt32()
      self = .schedule(schedule)
    case 9: self.init(try LogArchiveStateChange(from: &reader))
    default: throw MalformedBytes("unknown change of backups \(kind)", offset: reader.offset - 1)
    }
  }

  /// Ends the alerts about a schedule that was turned off.
  package static var dismissal: Self { Self(.dismiss) }

  /// Whether the change comes from an operator, not from a node.
  package var isOfOperator: Bool {
    switch self {
    case .schedule, .now: true
    case .assign, .progress, .succeed, .fail: note == .dismiss
    }
  }
}

extension BackupState {
  /// Applies a change at a revision and a time. All replicas get the same result.
  ///
  /// - Parameter datesRetries: Whether a backup that has failed gets the time of its next attempt.
  /// - Parameter keepsHistory: Whether a new schedule stores the log, and keeps good backups.
  /// - Parameter audits: Whether the state has the writer of the last backup, and a schedule that was turned off.
  /// - Returns: Whether the change was applied. Reports on replaced runs are ignored.
  package mutating func make(
    _ change: BackupChange, at index: UInt64, _ time: UInt64, datesRetries: Bool, keepsHistory: Bool,
    audits: Bool = false
  )
    -> Bool
  {
    // A note leaves the revision alone. Otherwise, a busy log would outdate every assignment.
    if let note = change.note { return apply(note, at: index, time) }
    if keepsHistory, case .schedule(let new?) = change { prepareHistory(for: new, at: index) }
    if audits { audit(change) }
    guard apply(change, at: index, time, datesRetries: datesRetries) else { return false }
    revision = index
    return true
  }

  private mutating func apply(_ change: BackupChange, at index: UInt64, _ time: UInt64, datesRetries: Bool)
    -> Bool
  {
    switch change {
    case .schedule(let schedule):
      self.schedule = schedule
      next = schedule == nil ? nil : time
      run = nil
    case .now:
      guard schedule != nil else { return false }
      // A failed attempt is retried at once, as if it had failed long ago.
      if run?.hasFailed ?? false { run?.reported = 0 }
      if run == nil { next = time }
    case .assign(let node, let revision):
      guard let schedule, let next, revision == self.revision else { return false }
      if var current = run, next > time {
        current.attempt &+= 1
        // A node that only seems dead may still finish its upload, so that backup keeps its name.
        if datesRetries, current.hasFailed { current.begin = time }
        (current.runner, current.hasFailed, current.reported, current.bytes) = (node, false, time, 0)
        run = current
      } else {
        guard next <= time else { return false }
        run = Run(index: index, begin: time, attempt: 1, runner: node, reported: time)
        self.next = time &+ min(schedule.seconds, Schedule.secondsAllowed.upperBound) &* 1_000
      }
    case .progress(let number, let attempt, let bytes):
      guard run?.index == number, run?.attempt == attempt else { return false }
      run?.reported = time
      run?.bytes = bytes
    case .succeed(let number, var success):
      guard run?.index == number else { return false }
      success.time = time
      self.success = success
      run = nil
      let count = schedule?.keep ?? 0
      history?.add(success, keeping: count)
      requireBackupOfSpan(at: time)
    case .fail(let number, let attempt, var failure):
      guard run?.index == number, run?.attempt == attempt, run?.hasFailed == false else { return false }
      failure.time = time
      self.failure = failure
      failures &+= 1
      run?.hasFailed = true
      run?.reported = time
    }
    return true
  }
}

// MARK: - Pausing

extension BackupState {
  /// Whether the schedule waits for ``BackupChange/now``. Its next backup is then due at the end of time, which
  /// older versions understand too.
  package var isPaused: Bool { next == .max }

  /// Pauses the schedule in the state of a new cluster, and returns it.
  ///
  /// Counter-example to continuing: every backup contains its own unfinished run. A trial restore finishes that run
  /// within seconds, and writes into the bucket of the cluster that is still in use.
  package mutating func pause() -> Schedule? {
    history = history.map { ArchiveAndRetentionState(place: $0.place, span: .init(id: 0)) }
    guard let schedule else { return nil }
    (next, run, failure) = (.max, nil, nil)
    return schedule
  }

  /// Makes the first backup of a new cluster due at once, unless the schedule was paused before.
  package mutating func startOver() {
    let due = isPaused ? UInt64.max : run?.begin ?? success?.time ?? next
    if pause() != nil { next = due }
  }
}

// MARK: - Splitting

extension BackupState {
  /// Keeps the next backup from counting as an accident, although it is much smaller than the last one.
  package mutating func expectShrinking() { history?.reference = nil }
}
