import RaftCore
import RaftServer
import RaftTransport

// SAVE, BGSAVE and LASTSAVE. A save is a backup of the cluster to the destination of its schedule, whichever node is asked.

extension RESPHandler {
  /// The interval at which SAVE checks for the end of its backup.
  private static let pollMilliseconds: UInt64 = 200
  private static let noDestination = Reply.error(
    "ERR there is no backup destination: run raftnode backup schedule DESTINATION, or write an RDB file with raftnode export"
  )

  /// Answers one of the three commands.
  func carryOut(backup request: Words) {
    readBackups(orFail: RequestFailure.init) { [self] backups in
      // The log doesn't check these commands, and only now does the node know the latest users.
      if let info = CommandTable.command(of: request),
        let denial = limitedPermissions?.denial(of: request, info, in: namespace)
      {
        return conclude(.error(denial.text(for: names.user)))
      }
      guard backups.schedule != nil else { return conclude(Self.noDestination) }
      let savedAt = backups.success.map { replica.timeOffset.date(of: $0.time) / 1_000 } ?? 0
      guard request[0].lowered != "lastsave" else { return conclude(.integer(Int64(clamping: savedAt))) }
      if let refusal = Self.refusal(of: request, backups) { return conclude(.error(refusal)) }
      // Scripts wait until LASTSAVE changes, so two backups must not end in the same second.
      let (now, earliest) = (replica.timeOffset.date(of: replica.proposalTime), (savedAt + 1) * 1_000)
      connection.loop.schedule(after: min(earliest - min(now, earliest), 1_000)) { [self] in
        startBackup(after: backups, waits: request[0].lowered == "save")
      }
    }
  }

  private static func refusal(of request: Words, _ backups: BackupState) -> String? {
    guard request.count == 1 || request.count == 2 && request[1].lowered == "schedule" else {
      return "ERR syntax error"
    }
    // A backup would resume the schedule. The cron job of a staging copy would then write into the bucket of production.
    if backups.isPaused {
      return
        "ERR backups are paused since this cluster was restored: run raftnode backup now to resume them, or "
        + "raftnode backup schedule DESTINATION"
    }
    // That backup may lack the client's latest writes.
    return backups.run?.hasFailed == false ? "ERR Background save already in progress" : nil
  }

  private func startBackup(after former: BackupState, waits: Bool) {
    replica.changeBackups(.now, within: nil) { [self] result in
      if case .failure(let error) = result { return fail(RequestFailure(error)) }
      if let backups = replica.latestBackups, backups.schedule == nil { return conclude(Self.noDestination) }
      clients.noteBackups(of: replica)
      waits ? awaitBackup(after: former) : conclude(.status("Background saving started"))
    }
  }

  private func awaitBackup(after former: BackupState) {
    guard !isOver else { return }
    let unknown = TransientFailure.unknown("the backup has started; see raftnode backup")
    func failure(_: ReplicaError) -> RequestFailure { .transient(unknown) }
    readBackups(orFail: failure) { [self] backups in
      if backups.success != former.success { return conclude(.ok) }
      if backups.failures != former.failures, let failure = backups.failure {
        return conclude(
          .error(CommandTable.oneLine("ERR the backup failed at \(failure.node): \(failure.reason)")))
      }
      guard backups.schedule != nil else { return conclude(Self.noDestination) }
      connection.loop.schedule(after: Self.pollMilliseconds) { [self] in awaitBackup(after: former) }
    }
  }

  private func readBackups(
    orFail failure: @escaping (ReplicaError) -> RequestFailure, then handler: @escaping (BackupState) -> Void
  ) {
    read(KeyValueQuery.backups) { [self] answer in
      guard !isOver else { return }
      switch answer {
      case .success(.backups(let backups)): handler(backups)
      case .success: conclude(.unreadable)
      case .failure(let error): fail(failure(error))
      }
    }
  }

  private func fail(_ failure: RequestFailure) {
    guard !isOver else { return }
    client.answer(backup: failure)
    pump()
  }

  private func conclude(_ reply: Reply) {
    guard !isOver else { return }
    client.answer(backup: reply)
    pump()
  }
}

extension BackupState {
  /// Returns the age of the backup in progress in seconds; nil if there is none.
  ///
  /// One that is due counts before a member has begun it. Otherwise, a script that polls `rdb_bgsave_in_progress` right
  /// after BGSAVE would take it for finished.
  func savingSeconds(at time: UInt64) -> UInt64? {
    if let run, !run.hasFailed { return (max(time, run.begin) - run.begin) / 1_000 }
    return next.map { $0 <= time } == true || run?.reported == 0 ? 0 : nil
  }
}
