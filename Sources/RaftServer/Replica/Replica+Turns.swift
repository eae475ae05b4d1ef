import RaftCore
import RaftTransport

// For servers that gather the requests of many clients in one turn of the loop, and submit them as one. The code that
// depends on the machine's type then runs once per turn. Call all of this on the loop.

extension Replica {
  /// Adds an action that runs at the end of each turn in which requests have arrived.
  package func whenTurnEnds(_ submit: @escaping () -> Void) { host.gatherers.append(submit) }

  /// Notes that a server has gathered requests in this turn.
  package func didGather() { host.scheduleFlush() }

  /// The ``FeatureLevel`` that this node knows to be committed. A command that is proposed now runs at it or above it.
  package var committedLevel: UInt8 { host.running?.driver.core.committedLevel ?? FeatureLevel.lowest }

  /// Proposes the command that `encode` writes.
  ///
  /// - Parameters:
  ///   - clients: The number of clients that wait for it, for the metrics.
  ///   - level: The lowest ``FeatureLevel`` that supports it.
  package func propose(
    for clients: Int, level: UInt8, encoding encode: (inout ByteWriter) -> Void,
    then handler: @escaping (Result<WriteResult<Machine.Outcome>, ReplicaError>) -> Void
  ) {
    host.write(
      .command, session: .none, level: level, within: nil, clients: clients, command: encode, then: handler)
  }

  /// Lets `visit` read the machine once it reflects every write that was acknowledged before this call.
  ///
  /// - Parameters:
  ///   - clients: The number of clients that wait for it, for the metrics.
  ///   - visit: Reads briefly, and touches nothing of the loop, because another thread may run that meanwhile.
  ///   - handler: Receives nil after the visit, or an error. After an error, `visit` may still be running.
  package func visitMachine(
    for clients: Int, _ visit: @escaping (borrowing Machine) -> Void,
    then handler: @escaping (ReplicaError?) -> Void
  ) {
    let waiter = VisitWaiter<Machine>(visit, handler)
    waiter.clients = clients
    host.add(waiter, within: nil)
  }

  /// Does the same before it returns, if neither another node nor a disk is involved. Returns whether it did.
  package func visitMachineAtOnce(_ visit: (borrowing Machine) -> Void) -> Bool {
    guard let running = host.running, running.driver.core.isCurrentAlone, host.refusal == nil else {
      return false
    }
    running.driver.ownApplier.show(to: visit)
    host.measurements.metrics.readDurations.record(0)
    return true
  }

  /// Lets `visit` see the fields of the machine as they are, unless it is busy. Returns whether it did.
  package func glanceAtMachine(_ visit: (borrowing Machine) -> Void) -> Bool {
    guard let running = host.running, host.replay == nil, !running.driver.isMachineBusy else { return false }
    running.driver.ownApplier.show(to: visit)
    return true
  }
}

extension Applier {
  /// It is `mutating` so that Swift accesses the machine in place.
  fileprivate mutating func show(to visit: (borrowing Machine) -> Void) { visit(machine) }
}

extension DriverCore {
  /// Whether this node is the only voter, so that no other can lead, and has applied all that is committed to a machine in
  /// memory.
  ///
  /// Counter-example to ignoring what isn't applied yet: a learner applies a write first, and acknowledges it.
  fileprivate var isCurrentAlone: Bool {
    mutating get {
      guard disk.flushed == nil, node.isLeader, !machine.isBusy, !isWithdrawn, case .none = obstacle,
        lastApplied.index == node.commitIndex, lastApplied.term == node.term
      else { return false }
      let configuration = node.configuration
      return configuration.voters.count == 1 && configuration.voters[0] == id && !configuration.isJoint
    }
  }
}
