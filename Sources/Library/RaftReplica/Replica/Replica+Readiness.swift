import RaftCore
import RaftTransport

extension Replica {
  /// Sets the handler to call each time the state machine has changed, after the responses to pending
  /// requests. There is only one such handler; for any number of observers, use ``changes(buffering:)``. Call this
  /// on ``loop``, which also runs the handler.
  package func whenApplied(_ handler: @escaping () -> Void) {
    loop.preconditionOnLoop()
    host.progress.whenApplied = handler
  }

  /// Adds a handler like that of ``whenApplied(_:)``, without replacing any. Call this on ``loop``.
  package func alsoWhenApplied(_ handler: @escaping () -> Void) {
    loop.preconditionOnLoop()
    host.progress.alsoWhenApplied.append(handler)
  }

  /// Lets a graceful stop wait until the handler calls its argument, while the replica still serves. Call this on ``loop``.
  package func beforeStop(_ handler: @escaping (_ done: @escaping () -> Void) -> Void) {
    loop.preconditionOnLoop()
    host.shutdown.preparation = handler
  }

  /// The maximum time by which this replica may lag behind writes that others have acknowledged, in
  /// milliseconds. It is nil, meaning unknown, until the replica has served a linearizable read.
  package var ageMilliseconds: UInt64? { onLoop { host.ageMilliseconds } }

  /// The timestamp that the state machine would see if this replica proposed a command now, in milliseconds
  /// since 1970; 0 until the cluster is bootstrapped.
  package var proposalTime: UInt64 { onLoop { host.withDriver { $0.proposalTime } ?? 0 } }

  /// Whether lease reads are enabled in the configuration that this replica knows.
  package var usesLeaseReads: Bool {
    onLoop { host.running?.driver.configuration.usesLeaseReads ?? false }
  }
}

extension Replica {
  /// The reason not to send requests to this replica right now, for load balancers; nil if it can serve them.
  public var unreadyReason: String? { onLoop { host.readiness.unreadyReason(in: host.lifecycle) } }

  /// Ends one of ``ReplicaOptions/readinessHolds``.
  package func releaseReadiness(from hold: String) {
    loop.async { [host] in host.readiness.release(hold: hold) }
  }

  /// Announces a stop, and calls the handler on ``loop`` once the cluster can do without this replica.
  package func whenSafeToStop(_ done: @escaping @Sendable () -> Void) {
    loop.async { [host] in host.whenSafeToStop(done) }
  }

  /// Whether the replica has been without a leader for some seconds.
  package var isCutOff: Bool { onLoop { host.readiness.isCutOff } }

  /// Whether the replica knows that it can't serve data, for longer than an election takes.
  package var isOutOfService: Bool { onLoop { host.readiness.isOutOfService(in: host.lifecycle) } }

  /// Tells the other members for some milliseconds that this one ``isCutOff``. Call this on ``loop``.
  package func reportLossOfLeader(for milliseconds: UInt64) {
    let address = host.context.address
    let problem = Problem(
      .knowsNoLeader, at: address, "\(address) has not heard from a leader for some seconds.",
      advice: "Check its connections to the active site.")
    host.measurements.board.raise(problem, for: milliseconds, at: loop.milliseconds)
  }

  /// Adds a handler that runs several times a second while the replica ``isCutOff``. Call this on ``loop``.
  package func whileCutOff(_ handler: @escaping () -> Void) { host.readiness.whileCutOff(handler) }
}
