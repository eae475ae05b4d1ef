import RaftCore
import RaftServer
import RaftTransport

// The metrics of keys, clients and the process.

extension PrometheusText {
  mutating func write(_ clients: SharedClientState, figures: KeyspaceFigures?) {
    write("raftnode_keys", .gauge, "Keys in all namespaces.", figures?.keys)
    write("raftnode_evicted_keys_total", .counter, "Keys that were evicted.", figures?.evicted)
    write("raftnode_expired_keys_total", .counter, "Keys that have expired.", figures?.expired)
    write(
      "raftnode_keyspace_hits_total", .counter, "Values that Redis clients read.", clients.statistics.hits)
    write(
      "raftnode_keyspace_misses_total", .counter, "Key lookups of Redis clients that found no value.",
      clients.statistics.misses)
    write(
      "raftnode_connections", .gauge, "Connected clients.", by: "protocol",
      ClientProtocol.allCases.map { ($0.rawValue, clients.statistics.connectedBy[$0] ?? 0) })
    write(
      "raftnode_dropped_clients_total", .counter, "Connections of clients that the node has closed.",
      by: "reason",
      clients.replica?.droppedClients.counts ?? [])
    write(clients.statistics.requests)
    write(
      "raftnode_login_failures_total", .counter, "Logins with a wrong user or password.",
      clients.access.failedLogins)
    write(
      "raftnode_client_held_bytes", .gauge, "Memory that the node holds for clients.",
      clients.memory.bytes)
    write(
      "process_start_time_seconds", .gauge, "Start time of the process since unix epoch in seconds.",
      clients.startSeconds)
    guard let process = clients.process() else { return }
    writeProcess(
      microseconds: process.userMicroseconds &+ process.systemMicroseconds,
      residentBytes: process.residentBytes,
      files: process.openFiles, filesMax: process.openFilesMax)
  }

  private mutating func write(_ requests: RequestCounts) {
    var counts: [(client: String, kind: String, outcome: String, count: UInt64)] = []
    for client in ClientProtocol.allCases {
      for kind in RequestKind.allCases {
        for outcome in RequestOutcomeMetricLabel.allCases {
          counts.append(
            (client.rawValue, kind.rawValue, outcome.rawValue, requests.count(client, kind, outcome)))
        }
      }
    }
    write(requests: counts, reads: requests.durations.reads, writes: requests.durations.writes)
  }
}
