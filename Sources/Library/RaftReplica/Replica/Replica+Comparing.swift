import RaftCore

// For a simulator that compares the states of replicas. Call all of this between the turns of the loop.

extension Replica {
  /// Whether the replica has begun to stop.
  package var isStopping: Bool { onLoop { host.shutdown.hasBegun } }

  /// The last entry that the state reflects; nil if the replica doesn't run, or is in the middle of an entry.
  package var indexOfState: LogIndex? {
    onLoop {
      guard let running = host.running, !running.driver.isMachineBusy,
        running.driver.freeApplier.isBetweenEntries
      else { return nil }
      return running.driver.freeApplier.last.index
    }
  }

  /// What the state machine writes into a snapshot; nil whenever ``indexOfState`` is, or if it can't be read.
  package var bytesOfState: Bytes? {
    onLoop {
      guard indexOfState != nil,
        let frozen = host.running?.driver.freeApplier.typed(as: Machine.self).frozen()
      else { return nil }
      return withExtendedLifetime(frozen) { frozen.applier.machine.snapshotBytes() }
    }
  }

  /// Whether the options leave it on to compare this kind of state machine.
  package var isStateComparable: Bool {
    if host.options.checks != nil { return true }
    return !access.blank.traits.hasOwnFiles && !access.blank.traits.isCodable
  }
}
