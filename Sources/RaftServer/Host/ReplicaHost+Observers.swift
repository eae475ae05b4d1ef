import RaftCore

/// Those who follow a replica from other threads.
struct Observers<Machine: StateMachine>: Sendable {
  let changes = Broadcast<AppliedCommand<Machine.Command, Machine.Outcome>>()
  /// It keeps the first events of a replica for a log that can only be attached after the start.
  let events = Broadcast<ReplicaEvent>(keeping: 64)
  /// The term in which this node leads, or nil if it doesn't.
  let leadership = Broadcast<Term?>(keeping: 1)
  let checks = Broadcast<CheckNotice>(keeping: 64)

  func report(_ event: ReplicaEvent) {
    events.send(event)
    guard event == .stopped else { return }
    changes.end()
    events.end()
    leadership.end()
    checks.end()
  }
}

extension ReplicaHost {
  /// Applies committed entries by `apply`, and passes their commands to the observers.
  func applyObserved(_ running: Running<Machine>, _ apply: () -> Bool) -> Bool {
    // Nothing else applies entries, so the state was replaced. The event that says so comes later, after the
    // commands that follow the gap.
    if let observedIndex, running.driver.appliedIndex != observedIndex {
      observers.changes.interrupt(with: ChangesMissed.snapshot)
    }
    defer { observedIndex = running.driver.appliedIndex }
    guard observers.changes.isObserved else { return apply() }
    running.driver.applier.record = []
    let hasMore = apply()
    if let record = running.driver.applier.record.take(), running.driver.applier.failure == nil {
      for change in record { observers.changes.send(change) }
    }
    return hasMore
  }

  /// The term in which this node leads, once its state reflects all earlier terms; nil otherwise.
  var leadingTerm: Term? { isDraining || isStopped ? nil : running?.driver.leadingTerm }

  func noticeLeadership() {
    let term = leadingTerm
    guard term != observedTerm else { return }
    observedTerm = term
    observers.leadership.send(term)
  }
}

extension Driver {
  fileprivate var leadingTerm: Term? {
    mutating get { core.node.isLeader && core.lastApplied.term == core.node.term ? core.node.term : nil }
  }
}
