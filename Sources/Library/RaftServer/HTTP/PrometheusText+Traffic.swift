import RaftCore
import RaftTransport

// The metrics of the traffic with clients and members.

extension PrometheusText {
  /// Writes the metrics of the connections to the other members.
  mutating func write(_ peers: [PeerMetrics]) {
    write(
      "raftnode_peer_sent_bytes_total", .counter, "Bytes sent to a member.", by: "peer",
      peers.map { ($0.address, $0.sentBytes) })
    write(
      "raftnode_peer_round_trip_seconds",
      "Round-trip time to a member, excluding its processing time.", by: "peer",
      peers.map { ($0.address, $0.roundTrips) })
  }

  mutating func write(_ refusals: ConnectionRefusals) {
    write(
      "raftnode_connections_refused_total", .counter, "Rejected connections.", by: "reason",
      [("limit", refusals.limit), ("tls", refusals.tls), ("unknown", refusals.unknown)])
  }

  /// Writes the numbers and the durations of requests.
  package mutating func write(
    requests: [(client: String, kind: String, outcome: String, count: UInt64)], reads: DurationHistogram,
    writes: DurationHistogram
  ) {
    begin("raftnode_requests_total", Kind.counter.rawValue, "Requests answered.")
    for (client, kind, outcome, count) in requests {
      add(
        "raftnode_requests_total", .counter, [("protocol", client), ("kind", kind), ("outcome", outcome)],
        count)
    }
    write(
      "raftnode_request_duration_seconds", "Time from the arrival of a request to its answer.", by: "kind",
      [("read", reads), ("write", writes)])
  }

  /// Writes a program's calls to its replica as requests.
  mutating func write(callsOf metrics: ReplicaMetrics) {
    write(
      requests: [
        ("swift", "read", "ok", metrics.readDurations.count),
        ("swift", "write", "ok", metrics.writeDurations.count),
        ("swift", "write", "not_executed", metrics.refusedWrites),
        ("swift", "write", "unknown", metrics.unknownWrites),
      ], reads: metrics.readDurations, writes: metrics.writeDurations)
  }
}
