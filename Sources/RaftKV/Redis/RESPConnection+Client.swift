import RaftCore

// CLIENT, for the client itself and for the others on its node.

extension RESPConnection {
  static let badName = "ERR Client names cannot contain spaces, newlines or special characters."

  static func isName(_ name: Bytes) -> Bool { name.allSatisfy { (0x21...0x7E).contains($0) } }

  mutating func client(_ request: Words, _ facts: RESPFacts) -> Reply {
    let word = Self.lowered(request[1])
    switch (word, request.count) {
    case ("id", 2): return .integer(Int64(id))
    case ("getname", 2): return session.name.isEmpty ? .null : .bulk(session.name)
    case ("setname", 3):
      guard Self.isName(request[2]) else { return .error(Self.badName) }
      session.name = request[2]
      return .ok
    case ("setinfo", 4): return setInfo(request)
    case ("info", 2): return listed([line(facts)])
    case ("list", _): return list(request, facts)
    case ("no-evict", 3), ("no-touch", 3):
      return ["on", "off"].contains(Self.lowered(request[2])) ? .ok : .error("ERR syntax error")
    case ("reply", 3): return replyMode(request)
    case ("kill", 3...): return kill(request, facts)
    case ("getredir", 2): return .integer(-1)
    case ("unblock", 3...4): return unblock(request, facts)
    case ("id", _), ("getname", _), ("setname", _), ("setinfo", _), ("info", _), ("no-evict", _),
      ("no-touch", _), ("reply", _), ("kill", _), ("getredir", _), ("unblock", _):
      return .error("ERR wrong number of arguments for 'client|\(word)' command")
    default: return Self.unknownSubcommand(request)
    }
  }

  static func unknownSubcommand(_ request: Words) -> Reply {
    guard let info = CommandTable.command(of: request) else { return .error("ERR syntax error") }
    return .error(CommandTable.unknownSubcommand(request[1], of: info))
  }

  private mutating func setInfo(_ request: Words) -> Reply {
    guard Self.isName(request[3]) else {
      let option = Self.lowered(request[2])
      return .error("ERR \(option) cannot contain spaces, newlines or special characters.")
    }
    switch Self.lowered(request[2]) {
    case "lib-name": session.library = request[3]
    case "lib-ver": session.libraryVersion = request[3]
    default: return .error("ERR Unrecognized option '\(String(decoding: request[2], as: UTF8.self))'")
    }
    return .ok
  }

  private mutating func replyMode(_ request: Words) -> Reply {
    switch Self.lowered(request[2]) {
    case "on": session.replyMode = .on
    case "off": session.replyMode = .off
    case "skip": session.replyMode = .skip
    default: return .error("ERR syntax error")
    }
    return .ok
  }

  mutating func setReplyMode(_ mode: RESPSession.ReplyMode) {
    session.replyMode = nil
    switch mode {
    case .on: (writer.isSilent, writer.skipCount) = (false, 0)
    case .off: writer.isSilent = true
    // Skip the answer to this command, and the next one.
    case .skip: if !writer.isSilent { writer.skipCount = 2 }
    }
  }

  // MARK: - Connected clients

  private static let types = ["normal", "master", "replica", "slave", "pubsub"]

  private static func unknownType(_ word: Bytes) -> Reply {
    .error("ERR Unknown client type '\(String(decoding: word, as: UTF8.self))'")
  }

  /// Returns the description of this client for other clients.
  func description(_ facts: RESPFacts) -> ClientDescription {
    ClientDescription(
      id: id, address: facts.clientAddress, localAddress: facts.address, user: session.login.user,
      type: subscriptions.count > 0 ? "pubsub" : "normal", line: line(facts))
  }

  private func all(_ facts: RESPFacts) -> [ClientDescription] {
    (facts.others().filter { $0.id != id } + [description(facts)]).sorted { $0.id < $1.id }
  }

  private func list(_ request: Words, _ facts: RESPFacts) -> Reply {
    let all = all(facts)
    guard request.count > 2 else { return listed(all.map(\.line)) }
    switch Self.lowered(request[2]) {
    case "type" where request.count == 4:
      let type = Self.lowered(request[3])
      guard Self.types.contains(type) else { return Self.unknownType(request[3]) }
      return listed(all.filter { $0.type == type }.map(\.line))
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

  func line(_ facts: RESPFacts) -> String {
    let flags = waiting != nil ? "b" : subscriptions.count > 0 ? "P" : queue != nil ? "x" : "N"
    return "id=\(id) addr=\(facts.clientAddress) laddr=\(facts.address) fd=0 "
      + "name=\(String(decoding: session.shortName, as: UTF8.self)) age=\(facts.clientSeconds) "
      + "idle=\(facts.idleSeconds) flags=\(flags) "
      + "db=\(session.database) sub=\(subscriptions.channels.count) psub=\(subscriptions.patterns.count) ssub=0 "
      + "multi=\(queue.map(\.count) ?? -1) qbuf=0 qbuf-free=0 "
      + "argv-mem=0 multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 omem=0 tot-mem=\(heldBytes) events=r cmd=\(lastCommand?.name ?? "NULL") "
      + "user=\(String(decoding: session.login.user, as: UTF8.self)) redir=-1 resp=\(session.version)"
  }

  /// Closes the connections selected by an address or by filters. An address may be that of the client
  /// itself. With filters, the client's own connection stays open unless the request says otherwise.
  private mutating func kill(_ request: Words, _ facts: RESPFacts) -> Reply {
    let all = all(facts)
    guard request.count > 3 else {
      guard let found = all.first(where: { request[2] == Bytes($0.address.utf8) }) else {
        return .error("ERR No such client")
      }
      end(found.id, facts)
      return .ok
    }
    guard request.count <= 130 else { return .error("ERR CLIENT KILL takes at most 64 filters") }
    var (meant, isSpared) = (all, true)
    for index in stride(from: 2, to: request.count, by: 2) {
      guard index + 1 < request.count else { return .error("ERR syntax error") }
      let value = request[index + 1]
      switch Self.lowered(request[index]) {
      case "id":
        guard let number = NumberText.integer(value), number > 0 else {
          return .error("ERR client-id should be greater than 0")
        }
        meant.removeAll { $0.id != number }
      case "type":
        guard Self.types.contains(Self.lowered(value)) else { return Self.unknownType(value) }
        meant.removeAll { $0.type != Self.lowered(value) }
      case "addr": meant.removeAll { Bytes($0.address.utf8) != value }
      case "laddr": meant.removeAll { Bytes($0.localAddress.utf8) != value }
      case "user":
        guard value == session.login.user || facts.users()[value] != nil else {
          return .error("ERR No such user '\(String(decoding: value, as: UTF8.self))'")
        }
        meant.removeAll { $0.user != value }
      case "skipme":
        let word = Self.lowered(value)
        guard ["yes", "no"].contains(word) else { return .error("ERR syntax error") }
        isSpared = word == "yes"
      default: return .error("ERR syntax error")
      }
    }
    if isSpared { meant.removeAll { $0.id == id } }
    for client in meant { end(client.id, facts) }
    return .integer(Int64(meant.count))
  }

  private mutating func end(_ other: UInt64, _ facts: RESPFacts) {
    if other == id { session.isKilled = true } else { _ = facts.end(other, false, false) }
  }

  private func unblock(_ request: Words, _ facts: RESPFacts) -> Reply {
    guard let number = NumberText.integer(request[2]) else { return .error(CommandError.notInteger.text) }
    let reason = request.count == 4 ? Self.lowered(request[3]) : "timeout"
    guard ["timeout", "error"].contains(reason) else {
      return .error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
    }
    return .integer(number > 0 && facts.end(UInt64(number), true, reason == "error") ? 1 : 0)
  }
}

/// The description of a client for CLIENT LIST and CLIENT KILL.
struct ClientDescription: Sendable {
  var id: UInt64
  var address: String
  var localAddress: String
  var user: Bytes
  var type: String
  var line: String
}
