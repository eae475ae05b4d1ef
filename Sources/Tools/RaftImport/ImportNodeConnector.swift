import RaftCore
import RaftKVClient
import RaftOperator
import RaftTransport

/// Connects to a node for an import, and to another one if that fails.
struct ImportNodeConnector {
  let seconds: Int
  /// The given nodes, and the members that they have named, in the order in which they are tried.
  private var endpoints: [Endpoint]

  init(_ node: NodeConnectionOptions) throws {
    (endpoints, seconds) = (try NodeAddressParser.endpoints(node.givenIP), node.patience)
  }

  /// Connects to the first node that answers, or to its leader, and logs in.
  mutating func connect(count: Int) throws(NodeError) -> [RedisConnection] {
    guard !endpoints.isEmpty else { throw .senseless("--ip names no node") }
    var (nodes, failover) = (
      NodeSelector(endpoints.map(\.description)), RequestFailoverState(isRepeatable: true)
    )
    return try NodeRequestClient.withNode(among: &nodes, &failover) { address throws(NodeError) in
      try connect(to: address, count: count)
    }
  }

  private mutating func connect(to address: String, count: Int) throws(NodeError) -> [RedisConnection] {
    let endpoint: Endpoint
    do { endpoint = try Endpoint(address) } catch { throw .senseless("\(error)") }
    let chosen = leader(knownTo: try Self.open(endpoint, seconds: seconds), at: endpoint) ?? endpoint
    // The next call means that this node has failed.
    endpoints = endpoints.filter { $0 != chosen } + [chosen]
    return try (0..<count).map { _ throws(NodeError) in try Self.open(chosen, seconds: seconds) }
  }

  /// Returns the leader's address, if it answers. A follower would have to forward all data to it.
  ///
  /// The node must have been reached at its own address. Counter-example: it is behind a tunnel, and its leader's
  /// address belongs to another cluster on this side.
  private mutating func leader(knownTo link: RedisConnection, at endpoint: Endpoint) -> Endpoint? {
    let shard = (try? link.ask("CLUSTER SLOTS"))?.items.first?.items.dropFirst(2) ?? []
    let members = shard.map(\.items).map { node -> Endpoint? in
      guard node.count > 1, let host = node[0].string,
        let port = node[1].number.flatMap(UInt16.init(exactly:))
      else { return nil }
      return try? Endpoint(host: host, port: port)
    }
    if members.contains(endpoint) {
      endpoints += members.compactMap { $0 }.filter { !endpoints.contains($0) }
    }
    guard members.dropFirst().contains(endpoint), let leader = members[0] else { return nil }
    let answer = try? Self.open(leader, seconds: 2).ask("CLUSTER MYID")
    return answer != nil && answer == shard.first?.items.dropFirst(2).first ? leader : nil
  }

  private static func open(_ endpoint: Endpoint, seconds: Int) throws(NodeError) -> RedisConnection {
    let link = try RedisConnection(to: endpoint, NodeTLSSettings.session(to: endpoint), seconds: seconds)
    let login = PasswordInput.login.map {
      [Bytes("AUTH".utf8), Bytes($0.user.utf8), Bytes($0.password.utf8)]
    }
    guard let failure = try link.ask(login ?? [Bytes](command: "PING")).failure else { return link }
    if ImportTarget.isPassing(failure) { throw .unreachable(link.address, .other(failure)) }
    let advice =
      failure.hasPrefix("NOAUTH")
      ? ". Add --user NAME, and set the password in \(PasswordInput.variable)"
      : failure.hasPrefix("ERR") && NodeTLSSettings.context == nil
        ? ". If the cluster uses TLS, \(NodeTLSSettings.advice)" : ""
    throw .notInTime(
      "\(link.address) refuses the connection: \(failure)\(failure.hasPrefix("WRONGPASS") ? PasswordInput.loginAdvice : advice)"
    )
  }
}
