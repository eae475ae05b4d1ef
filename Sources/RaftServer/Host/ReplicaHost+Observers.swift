import RaftCore

/// Those who follow a replica from other threads.
struct Observers: Sendable {
  /// It keeps the first events of a replica for a log that can only be attached after the start.
  let events = Broadcast<ReplicaEvent>(keeping: 64)
  /// The term in which this node leads, or nil if it doesn't.
  let leadership = Broadcast<Term?>(keeping: 1)
  let checks = Broadcast<CheckNotice>(keeping: 64)
  let notable = Broadcast<String>(keeping: 64)

  func report(_ event: ReplicaEvent) {
    events.send(event)
    guard event == .stopped else { return }
    events.end()
    leadership.end()
    checks.end()
    notable.end()
  }
}

extension ReplicaHost {
  /// Tells the observers if the state was replaced. Call this before entries are applied, because the event that says
  /// so comes after the commands that follow the gap.
  func noticeReplacement(_ running: Running) {
    if progress.noticeGap(before: running.driver.appliedIndex, isWithdrawn: running.driver.isWithdrawn) {
      machine.interruptChanges()
    }
  }

  /// Tells the handlers of changes. Call this after the responses to clients.
  func noticeApplied() {
    if progress.hasHandlers, let running { progress.notice(applied: running.driver.appliedIndex) }
    if ownDeliveries.hasQueries { ownDeliveries.answerQueries() }
  }

  /// Passes the commands of a job to the observers.
  func passOnChanges(_ running: Running) {
    guard let record = running.driver.freeApplier.takeRecord(), running.driver.freeApplier.failure == nil
    else {
      return
    }
    machine.passOn(record)
  }

  /// The term in which this node leads, once its state reflects all earlier terms; nil otherwise, and while it
  /// serves no requests.
  var leadingTerm: Term? { shutdown.hasBegun ? nil : running?.driver.leadingTerm }

  func noticeLeadership() {
    let term = leadingTerm
    if progress.notice(leadingTerm: term) { observers.leadership.send(term) }
  }
}
