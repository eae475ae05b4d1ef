import RaftCore
import RaftJSON

/// The schedule and the results of backups, as both the JSON protocol and the health page show them.
package struct BackupReport: Hashable, Sendable {
  let state: BackupState
  /// The time of the log.
  let time: UInt64
  /// The address of the node that is working on a backup.
  let runner: String?
  /// The time of the oldest change that is not stored yet.
  let waiting: UInt64?

  /// The times between which every moment can be restored; nil if there are none.
  var restorable: (from: UInt64, through: UInt64)? {
    guard let span = state.storedSpan, span.from > 0 else { return nil }
    guard let check = state.history?.audit?.check, check.from > 0, time < check.expiry else { return nil }
    return (max(span.from, check.from), check.through)
  }

  fileprivate var logJSON: JSONValue {
    guard let span = state.storedSpan, let history = state.history, let schedule = state.schedule else {
      return .null
    }
    func time(_ value: UInt64?) -> JSONValue { value == 0 ? .null : value.json }
    return JSONValue(inOrder: [
      "lag": UInt64(schedule.logSeconds), "index": span.stored, "from": time(restorable?.from),
      "through": time(restorable?.through), "dropped": time(history.droppedAt),
      "failure": history.failure.isEmpty ? JSONValue.null : history.failure.json, "waiting": time(waiting),
    ])
  }

  fileprivate var checkJSON: JSONValue {
    let (check, failure) = (state.history?.audit?.check, state.failureOfCheck(at: time))
    guard check != nil || failure != nil else { return .null }
    return JSONValue(inOrder: [
      "node": (check?.node).json, "time": (check?.time).json, "failure": failure.json,
    ])
  }
}

extension BackupSource {
  /// Returns the report on a state.
  func report(of state: BackupState) -> BackupReport {
    let status = currentStatus
    let runner = state.run.flatMap { run in status.members.first { $0.id == run.runner }?.address }
    // A change without a time of its own is no older than the last stored one.
    let waiting = state.storedSpan.flatMap { span in
      appliedLog.timeOfChange(after: LogIndex(span.stored)).map {
        $0 > 0 ? $0 : span.through > 0 ? span.through : proposalTime
      }
    }
    return BackupReport(
      state: state.dated(by: timeOffset), time: timeOffset.date(of: proposalTime), runner: runner,
      waiting: waiting.map(timeOffset.date))
  }

  /// The verdict on the cluster and its backups.
  package var verdict: ClusterHealthVerdict {
    let status = currentStatus
    var verdict = ClusterHealthVerdict(status)
    let isHeld = latestBackups?.isPaused == true && status.split?.mayHoldBackups == true
    if !isHeld, let problem = latestBackups?.problem(at: proposalTime) { verdict.problems.append(problem) }
    verdict.problems += latestBackups?.problemsOfHistory(at: proposalTime) ?? []
    return verdict
  }

  /// Reads the schedule and the results, including every change that was committed before the call.
  func readBackups(then handler: @escaping (Result<BackupState, ReplicaError>) -> Void) {
    whenCurrent(within: nil) { [self] result in handler(result.flatMap { appliedBackups }) }
  }
}

extension BackupState {
  func problemsOfHistory(at now: UInt64) -> [Problem] {
    guard let history, schedule != nil else { return [] }
    var problems = history.kept(at: now).map {
      Problem(
        .dataShrunk, at: nil, "The data has shrunk by more than half, so \($0.backup.name) is kept.")
    }
    if storedSpan != nil, !history.failure.isEmpty, !isFailing {
      problems.append(.init(.logNotStored, at: nil, "Log archiving is failing: \(history.failure)."))
    }
    if let failure = failureOfCheck(at: now) {
      problems.append(
        .init(
          .notRestorable, at: nil, "Some backups or archived log segments cannot be restored: \(failure)."))
    }
    return problems
  }

  /// Returns the reason why the destination is not known to have what was stored there.
  fileprivate func failureOfCheck(at now: UInt64) -> String? {
    guard let audit = history?.audit, claim(at: now) != nil else { return nil }
    if let check = audit.check, !check.failure.isEmpty {
      return "\(check.node) has verified the destination, and found that \(check.failure)"
    }
    let expiry = audit.check?.expiry ?? (success?.time ?? 0) &+ BackupChecker.graceMilliseconds
    return now < expiry ? nil : "the verification of the backup destination is overdue"
  }

  fileprivate func keptJSON(at now: UInt64) -> JSONValue {
    (history?.kept(at: now) ?? []).map {
      JSONValue([
        "name": $0.backup.name, "bytes": $0.backup.bytes, "shrunk_to": $0.shrunk.bytes, "until": $0.until,
        "to": $0.place.isEmpty ? JSONValue.null : $0.place.json,
      ])
    }.json
  }

  /// Returns the problem with the scheduled backups at a time of the log; nil if there is none.
  func problem(at now: UInt64) -> Problem? {
    guard let schedule else { return nil }
    guard !isPaused else {
      return .init(.backupLate, at: nil, "The backups are paused; raftnode backup now resumes them.")
    }
    if isFailing, let failure {
      return .init(
        .backupFailed, at: failure.node, "The last backup failed at \(failure.node): \(failure.reason).")
    }
    guard let success, now > success.time + ClusterHealthVerdict.backupIntervalsMax * schedule.seconds * 1_000
    else {
      return nil
    }
    return .init(.backupLate, at: nil, "The last backup is older than two intervals of its schedule.")
  }
}

extension JSONWriter {
  /// Writes the schedule and the results of backups as an object. Times are in milliseconds since 1970.
  mutating func write(_ report: BackupReport?) {
    guard let report else { return write(JSONValue.null) }
    let state = report.state
    let running = state.run.flatMap { $0.hasFailed ? nil : $0 }.map {
      JSONValue(inOrder: [
        "node": report.runner ?? $0.runner.description, "attempt": UInt64($0.attempt), "begin": $0.begin,
        "bytes": $0.bytes,
      ])
    }
    let last = state.success.map {
      JSONValue(inOrder: [
        "name": $0.name, "index": $0.index, "time": $0.time, "bytes": $0.bytes, "complaint": $0.complaint,
      ])
    }
    let failure = state.failure.map {
      JSONValue(inOrder: ["node": $0.node, "time": $0.time, "reason": $0.reason])
    }
    let options = (state.schedule ?? state.formerSchedule).map {
      JSONValue(inOrder: [
        "to": $0.place, "every": $0.seconds, "copies": UInt64($0.keep), "lag": UInt64($0.logSeconds),
      ])
    }
    object {
      $0.field("to", (state.schedule?.place).json)
      if let schedule = state.schedule {
        $0.field("every", schedule.seconds)
        $0.field("copies", UInt64(schedule.keep))
      }
      $0.field("now", report.time)
      $0.field("next", (state.isPaused ? nil : state.next).json)
      $0.field("paused", state.isPaused)
      $0.field("running", running.json)
      $0.field("last", last.json)
      $0.field("log", report.logJSON)
      $0.field("kept", state.keptJSON(at: report.time))
      $0.field("failures", state.failures)
      $0.field("failing", state.isFailing)
      $0.field("failure", failure.json)
      $0.field("checked", report.checkJSON)
      $0.field("options", options.json)
    }
  }
}
