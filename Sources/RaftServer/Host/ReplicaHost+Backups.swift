import RaftCore
import RaftTransport

// The replicated state of backups, and the wait that makes it or a snapshot current.

extension ReplicaHost {
  var appliedBackups: Result<BackupState, ReplicaError> {
    if let ownBackups { return readStale(ownBackups.query).map(ownBackups.state) }
    guard let running, replay == nil, !running.driver.isWithdrawn else {
      return .failure(.notExecuted(reasonNotRunning))
    }
    if !running.driver.isMachineBusy {
      running.backups = running.driver.ownApplier.backups.current ?? BackupState()
    }
    return running.backups.map { .success($0) } ?? .failure(.notExecuted(.busy))
  }

  /// Accepts a linearizable read without a query, because no query exists that every machine knows.
  func whenCurrent(within milliseconds: UInt64?, then handler: @escaping (Result<Void, ReplicaError>) -> Void)
  {
    loop.preconditionOnLoop()
    guard let running, refusal == nil else {
      return handler(.failure(.notExecuted(refusal ?? reasonNotRunning)))
    }
    beginInput(running)
    let deadline = Deadline(ticks: running.driver.deadline(in: milliseconds), pauses: milliseconds == nil)
    let waiter = PendingRead()
    (waiter.begin, waiter.whenCurrent) = (loop.nanoseconds, handler)
    readers.add(waiter, under: running.driver.core.submitRead(deadline: deadline))
  }

  /// Ends such a read when its turn has come.
  func endWait(_ ticket: UInt64, in running: Running<Machine>, at now: UInt64) {
    running.driver.lend(forQuery: &running.job)
    guard running.driver.takeBack(&running.job, hasAnswer: true), let waiter = readers.remove(ticket) else {
      return
    }
    measurements.metrics.readDurations.record(now &- min(now, waiter.begin), times: 1)
    waiter.whenCurrent?(.success(()))
  }
}
