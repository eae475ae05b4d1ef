import RaftCore
import RaftTransport

extension Replica: OperatorReplicaAccess {
  /// Starts the options' ``OperatorServiceHook``, if any. It gets the connections that the program declines.
  func addingOperators(to clients: OperatorServiceHook.Accept?) -> OperatorServiceHook.Accept? {
    guard let service = host.options.operatorService else { return clients }
    let operators = service.start(self) { [notices = host.observers.checks] in notices.send($0) }
    return { clients?($0, $1) ?? operators($0, $1) }
  }

  /// Whether the replica makes backups, and answers operators.
  package var hasOperatorService: Bool { host.options.operatorService != nil }
  package var clusterName: String? { host.options.clusterName }
  package var backupName: String? { host.options.backupName ?? clusterName }
  package var initialPeers: [String] {
    let permanent = host.options.automation.permanentMembers
    return permanent.isEmpty ? host.cluster.around.given + [host.cluster.address] : permanent
  }
  package var isStopped: Bool { host.isStopped }
  package var isStateInDoubt: Bool { host.snapshots.isStateInDoubt }
  package var appliedBackups: Result<BackupState, ReplicaError> { host.appliedBackups(of: access) }
  package var backupsBeforeFence: BackupState? { host.backupsBeforeFence(of: access) }
  package var appliedLog: any LogArchiveSource { host.archivableLog }
  package var awaitsSpace: Bool { host.space.isAwaited }

  package var isTestingBackups: Bool {
    get { host.isTestingBackups }
    set { host.isTestingBackups = newValue }
  }

  package func whenCurrent(
    within milliseconds: UInt64?, then handler: @escaping (Result<Void, ReplicaError>) -> Void
  ) {
    host.whenCurrent(within: milliseconds, then: handler)
  }

  package func holdCurrentSnapshot(then handler: @escaping (Result<HeldSnapshot, ReplicaError>) -> Void) {
    whenCurrent(within: nil) { [host] result in
      if case .failure(let error) = result { return handler(.failure(error)) }
      host.snapshots.hold(isLabelled: !host.machine.hasOwnBackups, then: handler)
    }
  }

  package func holdStaleSnapshot(then handler: @escaping (Result<HeldSnapshot, ReplicaError>) -> Void) {
    guard host.replay == nil, !host.cluster.isJoining else {
      return handler(.failure(.notExecuted(.notReady)))
    }
    host.snapshots.hold(isLabelled: !host.machine.hasOwnBackups, then: handler)
  }

  package func changeBackups(
    _ change: BackupChange, within milliseconds: UInt64?,
    then handler: @escaping (Result<Void, ReplicaError>) -> Void
  ) {
    let finish: (Result<Void, ReplicaError>) -> Void = { [weak self] result in
      guard let self, case .success = result else { return handler(result) }
      whenRestIsStored(after: change) { handler(result) }
    }
    if let own = access.ownBackups {
      return propose(own.command(change), within: milliseconds) { finish($0.map { _ in }) }
    }
    host.write(
      .backup, session: .none, level: change.level, within: milliseconds,
      command: { change.encode(into: &$0) }, then: { finish($0.map { _ in }.mapError(\.withoutKey)) })
  }

  package var timeOffset: LogToWallClockOffset { host.clock.offset }

  package func correctTime(then handler: @escaping (Result<Void, ReplicaError>) -> Void) {
    proposeTimeCorrection { [self] result in
      // A restore to a time of day needs a backup with a right date to start from.
      if case .success(true) = result, let backups = latestBackups, backups.schedule != nil, !backups.isPaused
      {
        changeBackups(.now, within: nil) { _ in }
      }
      handler(result.map { _ in })
    }
  }

  /// Corrects the cluster's time once the state is current. The handler learns whether the time was wrong.
  private func proposeTimeCorrection(then handler: @escaping (Result<Bool, ReplicaError>) -> Void) {
    host.whenCurrent(within: nil) { [host] result in
      switch result.flatMap({ host.clock.correctedOffset() }) {
      case .failure(let error): handler(.failure(error))
      case .success(nil): handler(.success(false))
      case .success(let offset?):
        host.write(
          .timeOffset, session: .none, within: nil,
          command: { offset.encode(into: &$0) },
          then: { handler($0.map { _ in true }.mapError(\.withoutKey)) })
      }
    }
  }

  /// Switches to new certificates, or reports that they can't be read. Returns the reason if the former ones stay.
  package func offer(_ security: Result<TransportSecurity, TLSError>) async -> String? {
    await withCheckedContinuation { done in
      loop.async { [self] in done.resume(returning: host.certificates.offer(security)) }
    }
  }
}
