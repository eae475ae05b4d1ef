import RaftCore
import RaftTransport

extension ReplicaHost {
  /// Traps with the broken rule if the state is inconsistent, in debug builds.
  ///
  /// Call this only just before control returns to the loop. A flush inside another call may see a change half done.
  func checkInvariants() {
    #if DEBUG
    assert(loop.isCurrent, "a replica is used on its event loop only")
    assert(context.running === running && context.identity == identity, "the parts see the current node")
    assert(!diskTasks.isBusy || disk.isDetached, "a store on the loop ends its tasks at once")
    assert(measurements.metrics.pendingWrites >= 0, "each write ends once")
    assert(
      measurements.metrics.pendingWrites == 0 || !writers.isEmpty || !groups.isEmpty,
      "a pending write has a caller")
    guard let running else {
      return assert(
        writers.isEmpty && groups.isEmpty && !reads.hasCallers, "every request ends with its driver")
    }
    assert(!isStopped, "a stopped replica has no driver")
    assert(driverFactory.applier == nil, "only the driver has the applier")
    assert(
      isMachineBusy || !running.driver.isMachineBusy, "the applier is lent only while the state machine works"
    )
    assert(
      !running.driver.isWriting || diskTasks.isBusy, "the store has the driver's write")
    assert(running.driver.viewCount <= reads.longQueryCount, "each frozen view has a running query")
    assert(
      !machineRunner.isApplyingPutOff || diskTasks.isBusy || isMachineBusy || isFlushScheduled,
      "a flush will follow that applies the postponed entries")
    #endif
  }
}
