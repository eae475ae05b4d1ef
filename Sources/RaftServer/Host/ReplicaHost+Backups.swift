import RaftCore
import RaftTransport

// The replicated state of backups, copies of the whole state, and the wait that makes either current.

extension ReplicaHost {
  func appliedBackups<Machine>(of machine: MachineAccess<Machine>) -> Result<BackupState, ReplicaError> {
    if let own = machine.ownBackups { return readStale(own.query, of: machine).map(own.state) }
    guard let running, replay == nil, !running.driver.isWithdrawn else {
      return .failure(.notExecuted(reasonNotRunning))
    }
    if !running.driver.isMachineBusy {
      running.backups = running.driver.ownApplier.backupState ?? BackupState()
    }
    return running.backups.map { .success($0) } ?? .failure(.notExecuted(.busy))
  }

  /// Accepts a linearizable read without a query, because no query exists that every machine knows.
  func whenCurrent(within milliseconds: UInt64?, then handler: @escaping (Result<Void, ReplicaError>) -> Void)
  {
    read(CurrentWaiter(result: .success(()), handler: handler), within: milliseconds)
  }

  /// Whether the state may not be what the node's log leads to. That of a node with another history is intact.
  var isStateInDoubt: Bool {
    running?.driver.isStateInDoubt ?? false
  }

  /// Takes a copy of the state and holds it.
  ///
  /// - Parameter isLabelled: Whether the copy begins with a ``SnapshotLabel``.
  func holdSnapshot(isLabelled: Bool = false, then handler: @escaping HeldSnapshots.TakenHandler) {
    loop.preconditionOnLoop()
    guard !shutdown.isDraining, running != nil, !isStateInDoubt, let cluster = identity.cluster else {
      return handler(.failure(.notExecuted(reasonNotRunning)))
    }
    // A copy that doesn't fit would stop the node.
    guard withDriver({ $0.hasRoom(forCopies: 1) }) ?? true else {
      return handler(.failure(.notExecuted(.diskFull)))
    }
    let isWhole = !isMachineBusy && running?.driver.freeApplier.isBetweenEntries == true
    guard isWhole || !isMachineBusy && running?.driver.isApplying != true else {
      return whenMachineIsFree { [self] in holdSnapshot(isLabelled: isLabelled, then: handler) }
    }
    guard isWhole, !held.isFull, let state = withDriver({ $0.frozenState() }) ?? nil else {
      return handler(.failure(.notExecuted(.busy)))
    }
    let label = isLabelled ? running?.driver.freeApplier.snapshotLabel.encoded() : nil
    held.hold(state, of: cluster, label: label, then: handler)
  }

  func readHeld(_ id: UInt64, from offset: UInt64, then handler: @escaping HeldSnapshots.PieceHandler) {
    loop.preconditionOnLoop()
    guard !shutdown.isDraining else { return handler(.failure(.notExecuted(.stopping))) }
    guard !isStateInDoubt else { return handler(.failure(.notExecuted(.notReady))) }
    held.read(id, from: offset, then: handler)
  }
}
