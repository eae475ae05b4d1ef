import RaftCore

#if DEBUG
extension Driver {
  /// Traps with the broken rule if the state is inconsistent. It runs at the end of every flush.
  ///
  /// It is `mutating` because the driver would otherwise be copied.
  mutating func checkInvariants() {
    let applied = core.lastApplied.index
    assert(applied <= core.node.appliedIndex, "the protocol knows of every applied entry")
    if let through = core.applyingThrough {
      assert(applied < through, "entries that wait for the state machine follow the applied ones")
      assert(through <= core.node.commitIndex, "only committed entries wait for the state machine")
    }
    assert(core.machine.hasReplacement == (replacement != nil), "the core knows of a waiting snapshot")
    if !core.machine.isBusy {
      assert(replacement == nil, "a snapshot waits only for a busy state machine")
      assert(core.machine.flushed.isEmpty, "the result of a flush waits only for a busy state machine")
      assert(
        ownApplier.last.index == applied || failure != nil, "the state is that of the last applied entry")
    }
    assert(core.disk.savingFrom == nil || core.disk.isSaving, "only a snapshot in progress retains entries")
    assert(!core.disk.isFlushUrgent || core.disk.isFlushing, "applying waits only for a planned flush")
    assert(core.readQueue.views >= 0, "each frozen view ends once")
    assert(core.readQueue.views <= ReadyReadQueue.viewsMax, "the number of frozen views is limited")
  }
}
#endif
