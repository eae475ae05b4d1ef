import RaftCore
import RaftTransport
import Synchronization

extension Replica {
  /// Sets the function that provides the latencies of client requests. Only the first call has an effect.
  package func measureClients(by source: @escaping () -> RequestDurations) {
    loop.preconditionOnLoop()
    if host.measurements.clientDurations == nil { host.measurements.clientDurations = source }
  }

  /// Reports a problem for some time, or until the node stops. It replaces one of the same kind and node.
  package func raise(_ problem: Problem, for milliseconds: UInt64? = nil) {
    onLoop { host.reporter.raise(problem, for: milliseconds) }
  }

  /// Replaces the notes that `raftnode status` shows for this node.
  package func setNotes(_ notes: [String]) { onLoop { host.measurements.board.notes = notes } }

  /// Reports that a limit has turned a client away. Call this on ``loop``.
  package func raise(rejectionOf limit: String, advice: String) {
    host.measurements.board.raise(
      rejectionOf: limit, at: host.address, advice: advice, now: loop.milliseconds)
  }

  /// Sets the function that says whether clients must log in. Call this on ``loop``.
  package func describeLogins(by source: @escaping () -> Bool?) { host.measurements.needsLogin = source }
}

extension Replica {
  /// Returns measurements since startup.
  public func metrics() async -> ReplicaMetrics {
    await withCheckedContinuation { done in
      loop.async { [self] in done.resume(returning: currentMetrics) }
    }
  }

  /// Measurements since startup.
  public var currentMetrics: ReplicaMetrics { onLoop { host.reporter.metrics } }
}
