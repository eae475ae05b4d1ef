import CoreMetrics
import RaftCore
import RaftServer

/// Passes a replica's status and measurements to swift-metrics.
struct MetricsReport {
  private let dimensions: [(String, String)]
  private let factory: any MetricsFactory
  /// The value of each counter at the last report.
  private var counted: [String: UInt64] = [:]
  private var previous: ReplicaMetrics?

  init(address: String, factory: any MetricsFactory) {
    (dimensions, self.factory) = ([("address", address)], factory)
  }

  mutating func record(_ status: NodeStatus, _ metrics: ReplicaMetrics) {
    set("is_leader", status.role == .leader ? 1 : 0)
    set("has_leader", status.leaderAddress == nil ? 0 : 1)
    set("term", status.term.rawValue)
    set("commit_index", status.commitIndex.rawValue)
    set("applied_index", status.appliedIndex.rawValue)
    set("members", status.members.count)
    set("reachable_members", status.members.count(where: \.isReachable))
    set("machine_version", status.machineVersion)
    set("pending_writes", metrics.pendingWrites)
    set("log_bytes", metrics.logBytes)
    count("leader_changes", metrics.leaderChanges)
    count("writes", metrics.writeDurations.count)
    count("reads", metrics.readDurations.count)
    count("refused_writes", metrics.refusedWrites)
    count("unknown_writes", metrics.unknownWrites)
    count("installed_snapshots", metrics.installedSnapshots)
    count("sent_snapshots", metrics.sentSnapshots)
    for (name, path) in [
      ("write", \ReplicaMetrics.writeDurations), ("read", \.readDurations), ("sync", \.syncDurations),
    ] {
      // The replica keeps histograms. A timer would need a call for each request.
      let recent = metrics[keyPath: path].since(previous?[keyPath: path] ?? DurationHistogram())
      for quantile in [0.5, 0.99] {
        Gauge(
          label: "raftnode_\(name)_seconds", dimensions: dimensions + [("quantile", "\(quantile)")],
          factory: factory
        ).record(Double(recent.quantile(quantile) ?? 0) / 1e6)
      }
    }
    previous = metrics
  }

  private func set(_ name: String, _ value: some BinaryInteger) {
    Gauge(label: "raftnode_\(name)", dimensions: dimensions, factory: factory).record(value)
  }

  private mutating func count(_ name: String, _ total: UInt64) {
    let before = counted.updateValue(total, forKey: name) ?? 0
    Counter(label: "raftnode_\(name)_total", dimensions: dimensions, factory: factory)
      .increment(by: total - min(before, total))
  }
}
