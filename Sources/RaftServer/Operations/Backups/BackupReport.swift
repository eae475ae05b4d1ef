import RaftCore
import RaftJSON

/// The schedule and the results of backups, as both the JSON protocol and the health page show them.
package struct BackupReport: Hashable, Sendable {
  let state: BackupState
  /// The time of the log.
  let time: UInt64
  /// The address of the node that is working on a backup.
  let runner: String?
}

extension BackupSource {
  /// The backup schedule and results as known to this node; nil if it knows nothing yet.
  var latestBackups: BackupState? { try? appliedBackups.get() }

  /// Returns the report on a state.
  func report(of state: BackupState) -> BackupReport {
    let runner = state.run.flatMap { run in currentStatus.members.first { $0.id == run.runner }?.address }
    return BackupReport(state: state, time: proposalTime, runner: runner)
  }

  /// The verdict on the cluster and its backups.
  var verdict: ClusterVerdict {
    var verdict = ClusterVerdict(currentStatus)
    if let problem = latestBackups?.problem(at: proposalTime) { verdict.problems.append(problem) }
    verdict.problems += latestBackups?.problemsOfHistory(at: proposalTime) ?? []
    return verdict
  }

  /// Reads the schedule and the results, including every change that was committed before the call.
  func readBackups(then handler: @escaping (Result<BackupState, ReplicaError>) -> Void) {
    whenCurrent(within: nil) { [self] result in handler(result.flatMap { appliedBackups }) }
  }
}

extension BackupState {
  func problemsOfHistory(at now: UInt64) -> [ClusterVerdict.Problem] {
    guard let history, schedule != nil else { return [] }
    var problems = history.kept(at: now).map {
      ClusterVerdict.Problem(
        "data_shrunk", at: nil, "The data has shrunk by more than half, so \($0.backup.name) is kept.")
    }
    if storedSpan != nil, !history.failure.isEmpty, !isFailing {
      problems.append(.init("log_not_stored", at: nil, "The log is not being stored: \(history.failure)."))
    }
    return problems
  }

  fileprivate var logJSON: JSONValue {
    guard let span = storedSpan, let history, let schedule else { return .null }
    func time(_ value: UInt64) -> JSONValue { value == 0 ? .null : value.json }
    return .object([
      .init("lag", UInt64(schedule.logSeconds).json), .init("index", span.stored.json),
      .init("from", time(span.from)), .init("through", time(span.through)),
      .init("dropped", time(history.droppedAt)),
      .init("failure", history.failure.isEmpty ? .null : history.failure.json),
    ])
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
  func problem(at now: UInt64) -> ClusterVerdict.Problem? {
    guard let schedule, !isPaused else { return nil }
    if isFailing, let failure {
      return .init(
        "backup_failed", at: failure.node, "The last backup failed at \(failure.node): \(failure.reason).")
    }
    guard let success, now > success.time + ClusterVerdict.backupIntervalsMax * schedule.seconds * 1_000
    else {
      return nil
    }
    return .init("backup_late", at: nil, "The last backup is older than two intervals of its schedule.")
  }
}

extension JSONWriter {
  /// Writes the schedule and the results of backups as an object. Times are in milliseconds since 1970.
  mutating func write(_ report: BackupReport) {
    let state = report.state
    write(raw: #"{"to":"#)
    if let schedule = state.schedule {
      write(schedule.place)
      write(raw: #","every":"#)
      write(schedule.seconds)
      write(raw: #","copies":"#)
      write(UInt64(schedule.keep))
    } else {
      write(raw: "null")
    }
    write(raw: #","now":"#)
    write(report.time)
    write(raw: #","next":"#)
    write((state.isPaused ? nil : state.next).json)
    write(raw: #","paused":"#)
    write(state.isPaused)
    write(raw: #","running":"#)
    write(state.run, on: report.runner)
    write(raw: #","last":"#)
    write(state.success)
    write(raw: #","log":"#)
    write(state.logJSON)
    write(raw: #","kept":"#)
    write(state.keptJSON(at: report.time))
    write(raw: #","failures":"#)
    write(state.failures)
    write(raw: #","failing":"#)
    write(state.isFailing)
    write(raw: #","failure":"#)
    if let failure = state.failure {
      write(raw: #"{"node":"#)
      write(failure.node)
      write(raw: #","time":"#)
      write(failure.time)
      write(raw: #","reason":"#)
      write(failure.reason)
      write(raw: "}")
    } else {
      write(raw: "null")
    }
    write(raw: "}")
  }

  private mutating func write(_ run: BackupState.Run?, on runner: String?) {
    guard let run, !run.hasFailed else { return write(raw: "null") }
    write(raw: #"{"node":"#)
    write(runner ?? run.runner.description)
    write(raw: #","attempt":"#)
    write(UInt64(run.attempt))
    write(raw: #","begin":"#)
    write(run.begin)
    write(raw: #","bytes":"#)
    write(run.bytes)
    write(raw: "}")
  }

  private mutating func write(_ success: BackupState.Success?) {
    guard let success else { return write(raw: "null") }
    write(raw: #"{"name":"#)
    write(success.name)
    write(raw: #","index":"#)
    write(success.index)
    write(raw: #","time":"#)
    write(success.time)
    write(raw: #","bytes":"#)
    write(success.bytes)
    write(raw: #","complaint":"#)
    write(success.complaint)
    write(raw: "}")
  }
}
