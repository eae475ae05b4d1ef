import RaftCore

/// CLIENT, for the client itself and for the others on its node.
struct RedisClientSubcommands {
  /// The client that has sent the command.
  let own: ClientDescription
  let facts: NodeInfoFields

  private var id: UInt64 { own.id }

  /// Answers a subcommand that needs only the session, or returns nil. Clients send these whenever they connect, and collecting the
  /// facts would take several times as long as they do.
  static func replyWithoutFacts(to request: Words, of id: UInt64, _ session: inout RESPSession) -> Reply? {
    switch (request[1].lowered, request.count) {
    case ("id", 2): return .integer(Int64(id))
    case ("getname", 2): return session.name.isEmpty ? .null : .bulk(session.name)
    case ("setname", 3):
      guard RESPSession.isName(request[2]) else { return .error(RESPSession.badName) }
      session.name = request[2]
      return .ok
    case ("setinfo", 4): return session.setInfo(request)
    case ("no-evict", 3), ("no-touch", 3):
      return ["on", "off"].contains(request[2].lowered) ? .ok : .error("ERR syntax error")
    case ("getredir", 2): return .integer(session.tracking.redirectNumber)
    default: return nil
    }
  }

  /// Answers any other subcommand.
  func reply(to request: Words, _ session: inout RESPSession) -> Reply {
    switch (request[1].lowered, request.count) {
    case ("info", 2): return listed([own.line])
    case ("list", _): return list(request)
    case ("kill", 3...): return kill(request, &session)
    case ("tracking", 3...):
      do throws(CommandError) { try session.tracking.change(by: request, checkTarget: checkTarget) } catch {
        return .error(error.text)
      }
      return .ok
    case ("trackinginfo", 2):
      return session.tracking.description(isRedirectBroken: user(of: session.tracking.redirect ?? id) == nil)
    case ("unblock", 3...4): return unblock(request)
    default: return .otherSubcommand(request)
    }
  }

  // MARK: - Connected clients

  private func user(of client: UInt64) -> Bytes? { client == id ? own.user : facts.userOfClient(client) }

  /// Checks the target of REDIRECT. Counter-example to allowing any: a user floods the connection of another.
  private func checkTarget(_ client: UInt64) throws(CommandError) {
    guard let user = user(of: client) else {
      throw CommandError("ERR The client ID you want redirect to does not exist")
    }
    guard user == own.user else { throw CommandError("NOPERM REDIRECT needs a client of the same user") }
  }

  /// An owner must not learn the names of other users.
  private func isKnown(user name: Bytes) -> Bool {
    guard let user = facts.users()[name]?.user else { return false }
    return facts.owned == nil || user.ownedNamespace == facts.owned?.namespace
  }

  private func namespace(named word: Bytes) -> Bytes? {
    try? DatabaseMap(count: NumberedDatabases.countMax, ownedNamespace: facts.owned?.namespace).namespace(
      named: word)
  }

  private static let types = ["normal", "master", "replica", "slave", "pubsub"]

  private static func unknownType(_ word: Bytes) -> Reply {
    .error("ERR Unknown client type '\(String(decoding: word, as: UTF8.self))'")
  }

  private var all: [ClientDescription] {
    (facts.others().filter { $0.id != id } + [own]).sorted { $0.id < $1.id }
  }

  private func list(_ request: Words) -> Reply {
    let all = all
    guard request.count > 2 else { return listed(all.map(\.line)) }
    switch request[2].lowered {
    case "type" where request.count == 4:
      let type = request[3].lowered
      guard Self.types.contains(type) else { return Self.unknownType(request[3]) }
      return listed(all.filter { $0.type == type }.map(\.line))
    case "namespace" where request.count == 4:
      return listed(all.filter { $0.namespace == namespace(named: request[3]) }.map(\.line))
    case "id" where request.count > 3:
      let ids = Set<Int64?>(request[3...].map { NumberText.integer($0) })
      guard ids.allSatisfy({ $0 ?? 0 > 0 }) else { return .error("ERR Invalid client ID") }
      return listed(all.filter { ids.contains(Int64($0.id)) }.map(\.line))
    default: return .error("ERR syntax error")
    }
  }

  private func listed(_ lines: [String]) -> Reply {
    .verbatim(format: "txt", text: Bytes(lines.map { $0 + "\n" }.joined().utf8))
  }

  /// Closes the connections selected by an address or by filters. An address may be that of the client
  /// itself. With filters, the client's own connection stays open unless the request says otherwise.
  private func kill(_ request: Words, _ session: inout RESPSession) -> Reply {
    let all = all
    guard request.count > 3 else {
      guard let found = all.first(where: { request[2] == Bytes($0.address.utf8) }) else {
        return .error("ERR No such client")
      }
      end(found.id, &session)
      return .ok
    }
    guard request.count <= 130 else { return .error("ERR CLIENT KILL takes at most 64 filters") }
    var (meant, isSpared) = (all, true)
    for index in stride(from: 2, to: request.count, by: 2) {
      guard index + 1 < request.count else { return .error("ERR syntax error") }
      let value = request[index + 1]
      switch request[index].lowered {
      case "id":
        guard let number = NumberText.integer(value), number > 0 else {
          return .error("ERR client-id should be greater than 0")
        }
        meant.removeAll { $0.id != number }
      case "type":
        guard Self.types.contains(value.lowered) else { return Self.unknownType(value) }
        meant.removeAll { $0.type != value.lowered }
      case "addr": meant.removeAll { Bytes($0.address.utf8) != value }
      case "namespace": meant.removeAll { $0.namespace != namespace(named: value) }
      case "laddr": meant.removeAll { Bytes($0.localAddress.utf8) != value }
      case "user":
        guard value == session.login.user || isKnown(user: value) else {
          return .error("ERR No such user '\(String(decoding: value, as: UTF8.self))'")
        }
        meant.removeAll { $0.user != value }
      case "maxage":
        guard let seconds = NumberText.integer(value) else {
          return .error("ERR maxage is not an integer or out of range")
        }
        guard seconds > 0 else { return .error("ERR maxage should be greater than 0") }
        meant.removeAll { $0.seconds < seconds }
      case "skipme":
        let word = value.lowered
        guard ["yes", "no"].contains(word) else { return .error("ERR syntax error") }
        isSpared = word == "yes"
      default: return .error("ERR syntax error")
      }
    }
    if isSpared { meant.removeAll { $0.id == id } }
    for client in meant { end(client.id, &session) }
    return .integer(Int64(meant.count))
  }

  private func end(_ other: UInt64, _ session: inout RESPSession) {
    if other == id { session.isKilled = true } else { _ = facts.end(other, false, false) }
  }

  private func unblock(_ request: Words) -> Reply {
    guard let number = NumberText.integer(request[2]) else { return .error(CommandError.notInteger.text) }
    let reason = request.count == 4 ? request[3].lowered : "timeout"
    guard ["timeout", "error"].contains(reason) else {
      return .error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
    }
    return .integer(number > 0 && facts.end(UInt64(number), true, reason == "error") ? 1 : 0)
  }
}
