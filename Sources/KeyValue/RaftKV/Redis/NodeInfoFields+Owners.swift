import RaftCore

// INFO for the owner of a namespace. These sections name what an owner may see, so a new field of the node stays out of them.

extension NodeInfoFields {
  func sections(of server: OwnedServer) -> [(String, Lines)] {
    let (usage, topology, details, standing) = (usage(), topology(), details(), standing())
    let record = usage.figures?.record(of: server.namespace)
    let keys = usage.figures?.ownedKeys[server.namespace] ?? 0
    let role = ReplicationRole(topology: topology, silenceSeconds: standing.leaderSilenceSeconds)
    return [
      ("Server", self.server(usage, standing, mode: topology.mode.serverMode)),
      ("Clients", ownClients(server)),
      ("Memory", ownMemory(server, bytes: record?.usage.bytes ?? 0, usage)),
      ("Persistence", persistence(details, changes: 0)),
      ("Stats", ownCounts(server, usage)),
      ("Replication", role.lines),
      ("CPU", []),
      ("Modules", Self.modules),
      ("Commandstats", Self.calls(server.counts)),
      ("Errorstats", Self.errors(server.counts)),
      ("Latencystats", Self.latencies(server.counts)),
      ("Cluster", [("cluster_enabled", topology.mode == .cluster ? "1" : "0")]),
      ("Raft", standing.lines),
      (
        "Keyspace",
        keys == 0 ? [] : [("db0", "keys=\(keys),expires=\(record?.usage.expiring ?? 0),avg_ttl=0")]
      ),
    ]
  }

  private func ownClients(_ server: OwnedServer) -> Lines {
    let clients = ownClientCounts()
    return [
      ("connected_clients", "\(clients.connected)"), ("maxclients", "\(clientsMax)"),
      ("blocked_clients", "\(clients.blocked)"), ("tracking_clients", "\(clients.tracking)"),
      ("pubsub_clients", "\(server.channels.clientCount)"),
    ]
  }

  private func ownMemory(_ server: OwnedServer, bytes: Int, _ usage: NodeUsage) -> Lines {
    server.peakBytes = max(server.peakBytes, bytes)
    let policy = own.policy ?? usage.figures?.settings.policy ?? .noEviction
    return Self.size("used_memory", bytes) + Self.size("used_memory_peak", server.peakBytes)
      + [("used_memory_dataset", "\(bytes)")] + Self.size("maxmemory", own.bytesMax ?? dataBytesMax ?? 0)
      + [("maxmemory_policy", policy.name)]
  }

  private func ownCounts(_ server: OwnedServer, _ usage: NodeUsage) -> Lines {
    let (counts, before) = (server.counts, server.activityBefore)
    // After receiving a snapshot, a node counts from zero again.
    let activity = usage.figures?.activity[server.namespace]
    let (expired, evicted) = (activity?.expired ?? 0, activity?.evicted ?? 0)
    let lines: Lines = [
      ("total_connections_received", "\(server.connections)"),
      ("total_commands_processed", "\(counts.callCount)"),
      ("instantaneous_ops_per_sec", "\(usage.commandsPerSecond)"),
      ("total_net_input_bytes", "\(counts.receivedBytes)"), ("total_net_output_bytes", "\(counts.sentBytes)"),
      ("total_error_replies", "\(counts.errorCount)"),
      ("expired_keys", "\(expired - min(expired, before.expired))"),
      ("evicted_keys", "\(evicted - min(evicted, before.evicted))"),
      ("keyspace_hits", "\(server.hits)"), ("keyspace_misses", "\(server.misses)"),
    ]
    return lines + Self.subscriptions(server.channels)
  }
}
