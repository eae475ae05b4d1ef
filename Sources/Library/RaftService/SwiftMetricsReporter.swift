import CoreMetrics
import RaftCore
import RaftServer

/// Passes a replica's status and measurements to swift-metrics.
struct SwiftMetricsReporter {
  private let dimensions: [(String, String)]
  private let factory: any MetricsFactory
  /// The value of each counter at the last report.
  private var counted: [String: UInt64] = [:]
  private var previous: ReplicaMetrics?
  /// The gauges of the last samples, by name and labels.
  private var gauges: [String: Gauge] = [:]

  init(address: String, factory: any MetricsFactory) {
    (dimensions, self.factory) = ([("address", address)], factory)
  }

  /// Records the values of `/metrics` under their own names.
  mutating func record(_ samples: [PrometheusText.Sample]) {
    var former = gauges
    gauges = [:]
    // Version 0.4 reports the members without a role, and some backends trap if one name has two sets of labels.
    for sample in samples where sample.name != "raftnode_members" {
      let key = ([sample.name] + sample.labels.map(\.1)).joined(separator: " ")
      let labels = dimensions + sample.labels
      // The sums of histograms have fractions, which a counter can't hold.
      if sample.kind == .counter, let total = UInt64(sample.value) {
        raise(Counter(label: sample.name, dimensions: labels, factory: factory), known: key, to: total)
      } else if let value = Double(sample.value) {
        let gauge =
          former.removeValue(forKey: key) ?? Gauge(label: sample.name, dimensions: labels, factory: factory)
        gauge.record(value)
        gauges[key] = gauge
      }
    }
    // Otherwise, a former leader would report the lag of its followers forever.
    for gauge in former.values { gauge.destroy() }
  }

  /// Records the further metrics of version 0.4.
  mutating func record(_ status: NodeStatus, _ metrics: ReplicaMetrics) {
    set("commit_index", status.commitIndex.rawValue)
    set("members", status.members.count)
    set("reachable_members", status.members.count(where: \.isReachable))
    set("machine_version", status.machineVersion)
    set("pending_writes", metrics.pendingWrites)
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
    raise(
      Counter(label: "raftnode_\(name)_total", dimensions: dimensions, factory: factory), known: name,
      to: total)
  }

  private mutating func raise(_ counter: Counter, known key: String, to total: UInt64) {
    let before = counted.updateValue(total, forKey: key) ?? 0
    counter.increment(by: total - min(before, total))
  }
}
