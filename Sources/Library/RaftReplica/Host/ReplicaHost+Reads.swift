import RaftCore
import RaftStore
import RaftSystem
import RaftTransport

// The ways to read. A read that has to wait goes on in the ``ReadRunner``.

extension ReplicaHost {
  /// Accepts a read. Returns its ticket, or nil if it has ended already.
  @discardableResult
  func read(
    _ waiter: PendingRead, isLinearizable: Bool = true, clients: Int = 1, within milliseconds: UInt64?
  ) -> UInt64? {
    loop.preconditionOnLoop()
    // While the log is being reapplied, the state is older than what the node has already shown to clients.
    guard let running, isLinearizable ? refusal == nil : replay == nil else {
      waiter.fail(.notExecuted((isLinearizable ? refusal : nil) ?? reasonNotRunning))
      return nil
    }
    beginInput(running)
    let ticket = running.driver.submitRead(
      within: milliseconds, isLinearizable: isLinearizable, isShared: clients > 1)
    waiter.begin = latestTime
    if isLinearizable { waiter.clients = clients }
    waiter.mayAwaitTick = isLinearizable
    reads.add(waiter, under: ticket)
    return ticket
  }

  /// Reads what this node has applied, no matter how old it is, before it returns. If the machine is busy and the answer
  /// isn't in its summary, the whole loop waits.
  func readStale<Machine>(_ query: Machine.Query, of machine: TypedMachineAdapter<Machine>) -> Result<
    Machine.Answer, ReplicaError
  > {
    loop.preconditionOnLoop()
    guard let running, replay == nil else { return .failure(.notExecuted(reasonNotRunning)) }
    // The summary has the users, so an operator can log in while the level is too low for data.
    guard !running.driver.isWithdrawn, running.driver.isLevelServed || machine.shortcuts?.recall(query) != nil
    else { return .failure(.notExecuted(.notReady)) }
    let isLent = running.driver.isMachineBusy
    if isLent {
      if let answer = machine.shortcuts?.recall(query) { return .success(answer) }
      loop.awaitWorkAside()
    }
    var result = Result<Machine.Answer, ReplicaError>.failure(.notExecuted(.stopping))
    let moment = running.driver.readMoment()
    func ask(_ applier: inout any AnyApplier) -> StoreError? {
      if let shortcuts = machine.shortcuts {
        applier.lendMachine(as: Machine.self) { state in
          result = .success(shortcuts.read(state, query, at: moment))
        }
      } else {
        applier.lendMachine(as: Machine.self) { result = .success($0.read(query)) }
      }
      return applier.failure
    }
    let failure = isLent ? ask(&running.job.applier) : ask(&running.driver.ownApplier)
    return failure == nil && !running.driver.hasUnreadableEntry ? result : .failure(.notExecuted(.stopping))
  }

  /// The maximum time by which the state machine may be out of date, in milliseconds; nil if unknown.
  ///
  /// The leader's last message proves nothing. It may have been delayed on the network, or this node may have
  /// been suspended before reading it. Only a query that the leader answered does, and it counts from the
  /// time when this node sent it.
  var ageMilliseconds: UInt64? {
    loop.preconditionOnLoop()
    guard let asked = running?.driver.currentAsOf else { return nil }
    let instant = asked.rawValue * UInt64(options.tickMilliseconds)
    return loop.milliseconds - min(instant, loop.milliseconds)
  }

  // MARK: - Backups

  func appliedBackups<Machine>(of machine: TypedMachineAdapter<Machine>) -> Result<BackupState, ReplicaError>
  {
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
    read(ReadBarrierWaiter(result: .success(()), handler: handler), within: milliseconds)
  }
}
