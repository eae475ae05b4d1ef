import RaftCore
import RaftTransport

// The freshness of this node's state machine, and the handler that is called when it changes.

extension ReplicaHost {
  /// Calls the handler after entries were applied or a snapshot was installed. Runs after the responses to
  /// clients.
  func noticeApplied() {
    guard whenApplied != nil || !alsoWhenApplied.isEmpty, let running else { return }
    let applied = running.driver.appliedIndex
    guard applied != noticedIndex else { return }
    noticedIndex = applied
    for handler in alsoWhenApplied { handler() }
    whenApplied?()
  }

  /// The maximum time by which the state machine may be out of date, in milliseconds; nil if unknown.
  ///
  /// The leader's last message proves nothing. It may have been delayed on the network, or this node may have
  /// been suspended before reading it. Only a query that the leader answered does, and it counts from the
  /// time when this node sent it.
  var ageMilliseconds: UInt64? {
    loop.preconditionOnLoop()
    guard let asked = running?.driver.currentAsOf else { return nil }
    let instant = asked.rawValue * UInt64(options.tickMilliseconds)
    return loop.milliseconds - min(instant, loop.milliseconds)
  }
}

extension Driver {
  /// The latest known time at which the current state included every acknowledged write; nil if there is
  /// none.
  var currentAsOf: Ticks? { core.reads.currentAsOf }

  /// The timestamp that a proposal would get now.
  var proposalTime: UInt64 { core.time.proposalTime }
}
