import RaftCore

/// A node as a master or a replica, for ROLE, INFO and HELLO.
struct ReplicationRole {
  let topology: RedisClusterTopology
  /// The time since the leader was last heard; nil if it is unknown.
  var silenceSeconds: UInt64?

  /// Whether the node calls itself a master. Without a list of replicas, clients ask this only to learn whether a node
  /// accepts writes, and every member does.
  ///
  /// Any other node is a replica without a link. Otherwise, a proxy that checks for `role:master` would send clients to a
  /// node that has lost its volume.
  var isMaster: Bool {
    topology.isMember && (!topology.mode.hasReplicas || topology.master?.id == topology.ownID)
  }

  private var isLinked: Bool { topology.isMember && topology.master != nil }
  private var connected: [RedisClusterTopology.Node] { topology.replicas.filter(\.isReachable) }
  private var master: (host: String, port: UInt16) { topology.master.map { ($0.host, $0.port) } ?? ("?", 0) }

  /// The reply to ROLE.
  var reply: Reply {
    let offset = Reply.integer(Int64(clamping: topology.offset))
    guard isMaster else {
      let state = isLinked ? "connected" : "connect"
      return .array([.bulk("slave"), .bulk(master.host), .integer(Int64(master.port)), .bulk(state), offset])
    }
    let replicas = connected.map {
      Reply.array([$0.host, "\($0.port)", "\(topology.offset)"].map { .bulk($0) })
    }
    return .array([.bulk("master"), offset, .array(replicas)])
  }

  /// The section of INFO.
  var lines: [(String, String)] {
    let offset = "\(topology.offset)"
    guard isMaster else {
      return [
        ("role", "slave"), ("master_host", master.host), ("master_port", "\(master.port)"),
        ("master_link_status", isLinked ? "up" : "down"), ("master_sync_in_progress", "0"),
        ("slave_repl_offset", offset), ("slave_read_only", "0"), ("connected_slaves", "0"),
        ("master_last_io_seconds_ago", silenceSeconds?.description ?? "-1"),
        ("master_replid", topology.shardID), ("master_repl_offset", offset),
      ]
    }
    var lines = [("role", "master"), ("connected_slaves", "\(connected.count)")]
    for (place, node) in connected.enumerated() {
      lines.append(("slave\(place)", "ip=\(node.host),port=\(node.port),state=online,offset=\(offset),lag=0"))
    }
    return lines + [("master_replid", topology.shardID), ("master_repl_offset", offset)]
  }
}

extension AdvertisedRedisMode {
  var hasSentinels: Bool { self == .mixed || self == .sentinel }
  var hasSlots: Bool { self == .mixed || self == .cluster }
  /// Whether followers call themselves replicas.
  var hasReplicas: Bool { self == .sentinel || self == .cluster }
  /// The mode in INFO and HELLO. Clients send no data to a server that says `sentinel`.
  var serverMode: String { self == .cluster ? "cluster" : "standalone" }
}
