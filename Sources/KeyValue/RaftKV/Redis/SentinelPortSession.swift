import RaftCore

/// The commands of a client on the sentinel port, without I/O. Nothing here leads to the replica or to the channels of
/// other clients, so the port can do without a login.
struct SentinelPortSession {
  private let id: UInt64
  private(set) var session = RESPSession()
  private(set) var subscriptions: ClientSubscriptions
  var writer = RESPWriter()
  /// Whether further requests are ignored.
  var isClosing = false

  private static let commands: Set<String> = [
    "auth", "client", "hello", "info", "ping", "psubscribe", "publish", "punsubscribe", "quit", "role",
    "sentinel", "subscribe", "unsubscribe",
  ]

  init(id: UInt64) {
    self.id = id
    subscriptions = ClientSubscriptions(of: id, in: PubSubRegistry())
  }

  /// Writes the reply to a request.
  mutating func answer(_ request: Words, _ facts: () -> NodeInfoFields) {
    guard let info = CommandTable.command(of: request), Self.commands.contains(info.name) else {
      // A browser may have been tricked into sending a request to this port.
      isClosing = ["post", "host:"].contains(request[0].lowered)
      if !isClosing { writer.write(.error(CommandTable.unknownCommand(request))) }
      return
    }
    guard info.accepts(argumentCount: request.count) else {
      return writer.write(.error(CommandError.arity(info.name).text))
    }
    if let fault = subscriptions.fault(of: info, version: session.version) {
      return writer.write(.error(fault))
    }
    if info.name.hasSuffix("subscribe") { return subscriptions.change(request, info.name, &writer) }
    let reply = reply(to: request, named: info.name, facts)
    writer.version = session.version
    writer.write(reply)
  }

  /// Writes the news of a new master, once for each subscription that matches.
  mutating func announce(_ text: Bytes) {
    let message = ChannelMessage(text, on: PubSubChannelName(NamedMaster.channel))
    var meter = WorkMeter()
    for (_, pattern) in subscriptions.registry.receivers(of: message.channel, &meter) {
      writer.write(push: message.parts(for: pattern))
    }
  }

  private mutating func reply(to request: Words, named name: String, _ facts: () -> NodeInfoFields) -> Reply {
    switch name {
    // Many libraries send sentinels the password of the master. Checking it would let strangers guess it here.
    case "auth": return request.count <= 3 ? .ok : .error("ERR syntax error")
    case "hello": return hello(request)
    case "client": return client(request)
    case "info": return information(request.dropFirst().map(\.lowered), facts())
    case "ping" where request.count > 2: return .error(CommandError.arity(name).text)
    case "ping" where session.version == 2 && subscriptions.count > 0:
      return .array([.bulk("pong"), .bulk(request.count == 2 ? request[1] : [])])
    case "ping": return request.count == 2 ? .bulk(request[1]) : .status("PONG")
    case "role": return .array([.bulk("sentinel"), .array([.bulk(facts().topology().masterName)])])
    case "sentinel": return SentinelCommand(topology: facts().topology()).reply(onSentinelPortTo: request)
    case "publish": return .error("ERR Only HELLO messages are accepted by Sentinel instances.")
    default:
      isClosing = true
      return .ok
    }
  }

  private mutating func hello(_ request: Words) -> Reply {
    var words = Array(request)
    let login = stride(from: 2, to: words.count - 2, by: 2).first { words[$0].lowered == "auth" }
    if let login { words.removeSubrange(login..<login + 3) }
    return session.hello(Words(words), id: id, isLoggedIn: true, mode: "sentinel", role: nil)
  }

  private mutating func client(_ request: Words) -> Reply {
    switch (request[1].lowered, request.count) {
    case ("id", 2): return .integer(Int64(id))
    case ("getname", 2): return session.name.isEmpty ? .null : .bulk(session.name)
    case ("setinfo", 4): return session.setInfo(request)
    case ("setname", 3):
      guard RESPSession.isName(request[2]) else { return .error(RESPSession.badName) }
      session.name = request[2]
      return .ok
    default: return .error("ERR the sentinel port has only CLIENT ID, GETNAME, SETNAME and SETINFO")
    }
  }

  private func information(_ sections: [String], _ facts: NodeInfoFields) -> Reply {
    let topology = facts.topology()
    let server = facts.server(NodeUsage(), facts.standing(), mode: "sentinel")
    var masters = [("sentinel_masters", topology.master == nil ? "0" : "1"), ("sentinel_tilt", "0")]
    if let master = topology.master {
      let counts = "slaves=\(topology.replicas.count),sentinels=\(topology.sentinels.count)"
      masters.append(
        ("master0", "name=\(topology.masterName),status=ok,address=\(master.host):\(master.port),\(counts)"))
    }
    let wantsAll = sections.isEmpty || sections.contains(where: ["all", "default", "everything"].contains)
    let text = NodeInfoFields.text(
      of: [("Server", server), ("Sentinel", masters)].filter {
        wantsAll || sections.contains($0.0.lowercased())
      })
    return .verbatim(format: "txt", text: text)
  }
}
