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
  var proposalTime: UInt64 { core.proposalTime }
}

extension Replica {
  /// Sets the handler to call each time the state machine has changed, after the responses to pending
  /// requests. There is only one such handler; for any number of observers, use ``changes(buffering:)``. Call this
  /// on ``loop``, which also runs the handler.
  public func whenApplied(_ handler: @escaping () -> Void) {
    loop.preconditionOnLoop()
    host.whenApplied = handler
  }

  /// Adds a handler like that of ``whenApplied(_:)``, without replacing any. Call this on ``loop``.
  package func alsoWhenApplied(_ handler: @escaping () -> Void) {
    loop.preconditionOnLoop()
    host.alsoWhenApplied.append(handler)
  }

  /// The maximum time by which this replica may lag behind writes that others have acknowledged, in
  /// milliseconds. It is nil, meaning unknown, until the replica has served a linearizable read.
  public var ageMilliseconds: UInt64? { onLoop { host.ageMilliseconds } }

  /// The timestamp that the state machine would see if this replica proposed a command now, in milliseconds
  /// since 1970; 0 until the cluster is bootstrapped.
  public var proposalTime: UInt64 { onLoop { host.withDriver { $0.proposalTime } ?? 0 } }

  /// Whether lease reads are enabled in the configuration that this replica knows.
  public var usesLeaseReads: Bool {
    onLoop { host.running?.driver.node.configuration.usesLeaseReads ?? false }
  }
}
