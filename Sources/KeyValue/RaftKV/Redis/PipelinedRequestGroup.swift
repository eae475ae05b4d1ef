/// The first slots of an ``RESPPipeline``, which run together as one write or one query.
struct PipelinedRequestGroup {
  /// The position after the last slot.
  var end = 0
  var work = RESPPipeline.CallProperties()
  /// Whether calls follow one that may wait.
  var stopsAtWait = false

  mutating func add(_ next: RESPPipeline.CallProperties, at slot: Int) {
    end = slot + 1
    stopsAtWait = work.mayWait
    work.callCount += next.callCount
    work.publishes = work.publishes || next.publishes
    work.readsNodeState = work.readsNodeState || next.readsNodeState
    work.mayWait = work.mayWait || next.mayWait
    work.mayShare = work.mayShare && next.mayShare
  }
}
