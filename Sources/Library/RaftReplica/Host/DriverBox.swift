import RaftCore
import RaftStore

/// An object that holds the driver, so that it can be accessed in place. Counter-example: to read one part of
/// an optional driver, Swift copies it, and retains and releases each of its parts, on every request.
final class DriverBox {
  var driver: Driver
  /// The job that has the applier while the machine is busy.
  var job: ApplyJob
  /// The earliest time to copy the costly parts of the summary again, in milliseconds, and whether they have changed.
  var nextRareSummary: UInt64 = 0
  var isRareSummaryOld = true
  /// The time until which a job applies only one command, in milliseconds.
  var singleCommandsUntil: UInt64 = 0
  /// The backup state when it was last read, for the time in which the machine is busy.
  var backups: BackupState?
  /// The same for the memory of the idempotency keys.
  var idempotencyKeys: IdempotencyKeyUsage?
  /// The same for the timers and outboxes.
  var queueBacklog: QueueBacklog?
  /// The mark of the standing that the cluster knows; nil unless that is settled.
  var settledMark: MembershipInputs.ChangeMarker?
  /// The state in a database as of the last second, so that replacing it never drops its last reference on the loop.
  var retainedState: MachineState?

  init(_ driver: Driver) {
    self.driver = driver
    job = driver.makeJob()
  }

  /// Updates ``queueBacklog``, unless the machine is busy.
  func measureQueues() { if !driver.isMachineBusy { queueBacklog = driver.ownApplier.queueBacklog } }

  /// Updates ``idempotencyKeys``, unless the machine is busy or is the key-value store.
  func measureIdempotencyKeys(_ options: ReplicaOptions) {
    guard options.isCustomMachine, !driver.isMachineBusy else { return }
    idempotencyKeys = driver.ownApplier.idempotencyKeyUsage(
      at: driver.proposalTime, millisecondsMin: options.idempotencyKeyRetention.lowerBound.wholeMilliseconds,
      bytesMax: options.idempotencyKeyBytesMax)
  }
}

/// The caller waiting for the end of a write.
struct WriteWaiter {
  let handler: ReplicaHost.WriteHandler
  /// The time of the proposal, in nanoseconds; nil if this isn't a write to the state machine.
  let begin: UInt64?
  /// The number of writes that it counts as.
  let clients: Int

  init(begunAt begin: UInt64? = nil, clients: Int = 1, _ handler: @escaping ReplicaHost.WriteHandler) {
    (self.begin, self.clients, self.handler) = (begin, clients, handler)
  }
}
