// For servers that gather the requests of many clients in one turn of the loop, and submit them as one. The code that
// depends on the machine's type then runs once per turn. Call all of this on the loop.

extension Replica {
  /// The place where a server's requests wait for their turn.
  package var admission: AdmissionGate { host.admission }

  /// Adds an action that runs at the end of each turn in which requests have arrived.
  package func whenTurnEnds(_ submit: @escaping () -> Void) { host.gatherers.append(submit) }

  /// Notes that a server has gathered requests in this turn.
  package func didGather() { host.scheduleFlush() }

  /// The ``FeatureLevel`` that this node knows to be committed. A command that is proposed now runs at it or above it.
  package var committedLevel: UInt8 { host.membership.committedLevel }

  /// Whether a write that is proposed now leaves for a leader in this turn.
  package var canReachLeader: Bool { host.running?.driver.core.canAskForReads ?? false }

  /// The revision of the command whose outcome a handler is receiving; nil if it's unknown.
  package var revisionOfOutcome: UInt64? { host.endingRevision }

  /// Whether this node's store, if it has a disk, syncs entries before it acknowledges them.
  package var isLogSynced: Bool { host.disk.isLogSynced }

  /// Runs a linearizable read for one client, or for several.
  ///
  /// If the query of several clients would have to move to a frozen view, it fails as `.notExecuted(.tooLarge)`.
  /// Otherwise, short reads would wait for the long read of another client.
  ///
  /// - Returns: The ticket for ``forsake(read:)``; nil if the read has ended already.
  @inlinable
  @discardableResult
  package func read(
    _ query: Machine.Query, for clients: Int,
    then handler: @escaping (Result<Machine.Answer, ReplicaError>) -> Void
  ) -> UInt64? {
    submit(ReadWaiter(query, handler), clients: clients, within: nil)
  }

  /// Notes that the client of a read has hung up. If the read is long, it now gives way to others.
  package func forsake(read ticket: UInt64) {
    host.reads.noteDisconnect(of: ticket)
  }

  /// Returns whether a condition holds for the state that this node has applied; nil while the machine is busy or absent.
  package func inspectMachine(_ condition: (inout Machine) -> Bool) -> Bool? {
    guard let running = host.running, !running.driver.isMachineBusy, !running.driver.isWithdrawn else {
      return nil
    }
    var holds = false
    running.driver.ownApplier.lendMachine(as: Machine.self) { machine in holds = condition(&machine) }
    return holds
  }

  /// Looks at the applied state later, without holding up the loop. The handler gets nil if the node can't read now.
  package func inspectMachineSoon<Value>(
    _ look: @escaping @Sendable (inout Machine) -> Value, then handler: @escaping (Value?) -> Void
  ) {
    host.read(MachineInspectionWaiter<Machine, Value>(look, handler), isLinearizable: false, within: nil)
  }

  /// The machine's shortcuts with its latest summary, even while the replica is withdrawn; nil if it has none. The object
  /// stays the same for the life of the replica.
  package var shortcuts: (any MachineFastPaths<Machine>)? { access.shortcuts }
}
