import RaftCore

/// SENTINEL. Every node is a sentinel that watches one master, which is the leader.
struct SentinelCommand {
  let topology: RedisClusterTopology

  func reply(to request: Words) -> Reply {
    let master = request.count == 3 && request[2] == Bytes(topology.masterName.utf8) ? topology.master : nil
    switch (request[1].lowered, request.count) {
    case ("myid", 2): return .bulk(topology.ownID)
    case ("masters", 2), ("primaries", 2): return .array(topology.master.map { [entry(ofMaster: $0)] } ?? [])
    case ("get-master-addr-by-name", 3), ("get-primary-addr-by-name", 3):
      return master.map { .array([.bulk($0.host), .bulk("\($0.port)")]) } ?? .nullArray
    case ("master", 3), ("primary", 3): return master.map(entry(ofMaster:)) ?? noMaster(request)
    case ("sentinels", 3): return master == nil ? noMaster(request) : .array(others.map(entry(ofSentinel:)))
    case ("replicas", 3), ("slaves", 3):
      guard let master else { return noMaster(request) }
      return .array(topology.replicas.map { entry(ofReplica: $0, under: master) })
    case ("failover", _), ("monitor", _), ("remove", _), ("reset", _), ("set", _):
      return .error("ERR the nodes choose their leader themselves; to change it, use raftnode transfer")
    default: return .otherSubcommand(request)
    }
  }

  /// Also answers the health check of a sentinel port.
  func reply(onSentinelPortTo request: Words) -> Reply {
    guard request.count == 3, request[1].lowered == "ckquorum" else { return reply(to: request) }
    guard request[2] == Bytes(topology.masterName.utf8) else { return noMaster(request) }
    let usable = "\(topology.nodes.count(where: \.isReachable)) usable Sentinels"
    return topology.master == nil
      ? .error("NOQUORUM \(usable). This node knows no leader")
      : .status("OK \(usable). Quorum and failover authorization can be reached")
  }

  private var others: [RedisClusterTopology.Node] { topology.sentinels.filter { $0.id != topology.ownID } }

  /// Clients recognize this error by its start.
  private func noMaster(_ request: Words) -> Reply {
    let cause =
      request[2] == Bytes(topology.masterName.utf8)
      ? "this node knows no leader" : "this node's --master-name is \(topology.masterName)"
    return .error("ERR No such master with that name: \(cause)")
  }

  private func entry(ofMaster node: RedisClusterTopology.Node) -> Reply {
    entry(
      of: node, named: topology.masterName, flags: "master",
      more: [
        ("num-slaves", "\(topology.replicas.count)"), ("num-other-sentinels", "\(others.count)"),
        ("quorum", "\(topology.quorum)"),
        ("role-reported", "master"), ("config-epoch", "\(topology.epoch)"),
      ])
  }

  private func entry(ofReplica node: RedisClusterTopology.Node, under master: RedisClusterTopology.Node)
    -> Reply
  {
    let link = [
      ("role-reported", "slave"), ("master-link-status", node.isReachable ? "ok" : "err"),
      ("master-host", master.host), ("master-port", "\(master.port)"), ("slave-priority", "100"),
      ("slave-repl-offset", "\(topology.offset)"),
    ]
    // rueidis recognizes a dead replica by this field, not by its flags.
    let down = node.isReachable ? [] : [("s-down-time", "0")]
    return entry(
      of: node, named: "\(node.host):\(node.port)",
      flags: node.isReachable ? "slave" : "s_down,slave,disconnected",
      more: link + down)
  }

  private func entry(ofSentinel node: RedisClusterTopology.Node) -> Reply {
    entry(of: node, named: node.id, flags: node.isReachable ? "sentinel" : "s_down,sentinel,disconnected")
  }

  /// Predis reads the first five fields by their position.
  private func entry(
    of node: RedisClusterTopology.Node, named name: String, flags: String, more: [(String, String)] = []
  )
    -> Reply
  {
    let first = [
      ("name", name), ("ip", node.host), ("port", "\(node.port)"), ("runid", node.id), ("flags", flags),
    ]
    return .map((first + more).map { .init(.bulk($0.0), .bulk($0.1)) })
  }
}
