import RaftCore
import RaftServer
import RaftText

// The metrics of single namespaces.

extension PrometheusText {
  /// The most namespaces with series of their own.
  private static var namespacesMax: Int { 100 }

  /// Writes the series of the namespaces with settings, and then of the largest others.
  mutating func write(_ all: [NamespaceUsageReporter.Row]) {
    let ranked = all.filter { $0.name.count <= NamespaceSettings.nameBytesMax }
      .sorted { ($0.own.isEmpty ? 0 : 1, $0.bytes) > ($1.own.isEmpty ? 0 : 1, $1.bytes) }
    let rows = ranked.prefix(Self.namespacesMax).map {
      ($0.name.legible(upTo: NamespaceSettings.nameBytesMax), $0)
    }
    func series(
      _ name: String, _ kind: Kind, _ help: String, _ value: (NamespaceUsageReporter.Row) -> UInt64?
    ) {
      write(name, kind, help, by: "name", rows.compactMap { name, row in value(row).map { (name, $0) } })
    }
    series("raftnode_namespace_keys", .gauge, "Keys in a namespace.") { UInt64(clamping: $0.keys) }
    series("raftnode_namespace_bytes", .gauge, "The stored size of a namespace.") {
      UInt64(clamping: $0.bytes)
    }
    series("raftnode_namespace_limit_bytes", .gauge, "The own maxmemory of a namespace.") {
      $0.own.bytesMax.map { UInt64(clamping: $0) }
    }
    series("raftnode_namespace_requests_total", .counter, "Requests for the data of a namespace.", \.requests)
    series("raftnode_namespace_hits_total", .counter, "Values that clients read in a namespace.", \.hits)
    series(
      "raftnode_namespace_misses_total", .counter, "Lookups in a namespace that found no value.", \.misses)
    series(
      "raftnode_namespace_evicted_keys_total", .counter, "Keys that were evicted from a namespace.",
      \.activity.evicted)
    series(
      "raftnode_namespace_rejected_writes_total", .counter,
      "Writes that the own maxmemory of a namespace has rejected.",
      \.activity.rejected)
    func times(_ name: String, _ help: String, _ microseconds: (NamespaceLoad) -> UInt64) {
      write(name, .counter, help, by: "name", rows.map { ($0, Double(microseconds($1.totals)) / 1e6) })
    }
    times(
      "raftnode_namespace_write_work_seconds_total", "Work of a namespace's writes, which every node does.",
      \.writeWork)
    times(
      "raftnode_namespace_read_work_seconds_total", "Work of a namespace's reads at this node.", \.readWork)
    times(
      "raftnode_namespace_wait_seconds_total",
      "Time that a namespace's requests at this node have waited for their start.", \.wait)
  }
}
