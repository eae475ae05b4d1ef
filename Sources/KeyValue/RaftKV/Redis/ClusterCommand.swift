import RaftCore
import RaftKVSupport

/// CLUSTER. The nodes are one shard with all slots. Its master is the leader, and no node ever redirects.
struct ClusterCommand {
  let topology: RedisClusterTopology
  /// Whether the client uses TLS.
  var isEncrypted = false

  func reply(to request: Words) -> Reply {
    switch (request[1].lowered, request.count) {
    case ("myid", 2): return .bulk(topology.ownID)
    case ("myshardid", 2): return .bulk(topology.shardID)
    case ("keyslot", 3): return .integer(Int64(HashSlot.of(request.slice(2))))
    case ("info", 2): return Self.text(information.map { "\($0.0):\($0.1)\r\n" }.joined())
    case ("slots", 2): return topology.master.map(slots) ?? Self.down
    case ("shards", 2): return topology.master.map(shards) ?? Self.down
    case ("nodes", 2):
      guard let master = topology.master else { return Self.down }
      let own = topology.nodes.filter { $0.id == topology.ownID && $0.isStandby && $0 != master }
      return Self.text(
        ([master] + topology.followers + own).map { line(of: $0, under: master) + "\n" }.joined())
    case ("replicas", 3), ("slaves", 3):
      guard let master = topology.master else { return Self.down }
      guard request[2] == Bytes(master.id.utf8) else {
        return .error("ERR The specified node is not a master")
      }
      return .array(topology.followers.map { .bulk(line(of: $0, under: master)) })
    default: return .otherSubcommand(request)
    }
  }

  private static let down = Reply.error("CLUSTERDOWN This node knows no leader")
  private static let range: [Reply] = [.integer(0), .integer(Int64(HashSlot.count - 1))]

  private static func text(_ text: String) -> Reply { .verbatim(format: "txt", text: Bytes(text.utf8)) }

  private var information: [(String, String)] {
    let served = topology.master == nil ? 0 : HashSlot.count
    return [
      ("cluster_state", served > 0 ? "ok" : "fail"), ("cluster_slots_assigned", "\(HashSlot.count)"),
      ("cluster_slots_ok", "\(served)"), ("cluster_slots_pfail", "0"),
      ("cluster_slots_fail", "\(HashSlot.count - served)"),
      ("cluster_known_nodes", "\(topology.nodes.count)"),
      ("cluster_size", "1"), ("cluster_current_epoch", "\(topology.epoch)"),
      ("cluster_my_epoch", "\(topology.epoch)"),
    ]
  }

  /// Lists all members of the active site, reachable or not, because valkey-glide needs the same answer from every node.
  ///
  /// Counter-example to listing only the master: redis-py forgets the other addresses, and has no node to ask
  /// once the master has died.
  private func slots(of master: RedisClusterTopology.Node) -> Reply {
    let nodes = ([master] + topology.followers).map { node in
      Reply.array([.bulk(node.host), .integer(Int64(node.port)), .bulk(node.id), .map([])])
    }
    return .array([.array(Self.range + nodes)])
  }

  private func shards(of master: RedisClusterTopology.Node) -> Reply {
    let nodes = ([master] + topology.followers).map { node in
      var fields: [(String, Reply)] = [
        ("id", .bulk(node.id)), ("port", .integer(Int64(node.port))), ("ip", .bulk(node.host)),
        ("endpoint", .bulk(node.host)), ("role", .bulk(node == master ? "master" : "replica")),
        ("replication-offset", .integer(Int64(clamping: topology.offset))),
        ("health", .bulk(node.isReachable || node == master ? "online" : "fail")),
      ]
      if isEncrypted { fields.insert(("tls-port", .integer(Int64(node.port))), at: 2) }
      return Self.map(fields)
    }
    return .array([Self.map([("slots", .array(Self.range)), ("nodes", .array(nodes))])])
  }

  private static func map(_ fields: [(String, Reply)]) -> Reply {
    .map(fields.map { .init(.bulk($0.0), $0.1) })
  }

  private func line(of node: RedisClusterTopology.Node, under master: RedisClusterTopology.Node) -> String {
    let start =
      "\(node.id) \(node.host):\(node.port)@\(node.port) \(node.id == topology.ownID ? "myself," : "")"
    guard node != master else {
      return start + "master - 0 0 \(topology.epoch) connected 0-\(HashSlot.count - 1)"
    }
    let (flags, link) = node.isReachable ? ("slave", "connected") : ("slave,fail", "disconnected")
    return start + "\(flags) \(master.id) 0 0 \(topology.epoch) \(link)"
  }
}
