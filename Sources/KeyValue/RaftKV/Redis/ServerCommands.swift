import RaftCore

/// The commands that describe or configure the node, and don't depend on the client.
struct ServerCommands: Sendable {
  let options: RESPOptions
  let statistics: ClientStatistics
  let settings: RedisSettings

  /// Returns the reply to a command; an error if it isn't one of these.
  func reply(to request: Words, _ name: String, _ facts: () -> NodeInfoFields) -> Reply {
    switch name {
    case "command": return CommandIntrospection.reply(to: request)
    case "config": return config(request, facts)
    case "slowlog":
      guard let owned = facts().owned else { return Self.reply(to: request, &settings.slow) }
      return Self.reply(to: request, &owned.slow)
    case "module": return Self.modules(request)
    case "latency": return Self.latency(request)
    case "info":
      let text = facts().information(request.dropFirst().map(\.lowered), statistics)
      return .verbatim(format: "txt", text: Bytes(text.utf8))
    case "time":
      let time = facts().wallMicroseconds
      return .array([.bulk("\(time / 1_000_000)"), .bulk("\(time % 1_000_000)")])
    case "wait", "waitaof": return wait(request, facts())
    case "cluster", "readonly", "readwrite", "asking":
      guard settings.cluster().redisMode.hasSlots else {
        return .error("ERR This instance has cluster support disabled")
      }
      guard name == "cluster" else { return .ok }
      let facts = facts()
      return ClusterCommand(topology: facts.topology(), isEncrypted: facts.isEncrypted).reply(to: request)
    case "sentinel" where settings.cluster().redisMode.hasSentinels:
      return SentinelCommand(topology: facts().topology()).reply(to: request)
    case "role": return ReplicationRole(topology: facts().topology()).reply
    case "replicaof", "slaveof":
      return .error(
        "ERR \(name.uppercased()) is not needed: all nodes hold the same; nodes join with raftnode --peers")
    default: return .error(CommandTable.unknownCommand(request))
    }
  }

  /// Answers WAIT and WAITAOF. An acknowledged write is on a majority of the nodes, including this node or the leader.
  private func wait(_ request: Words, _ facts: NodeInfoFields) -> Reply {
    guard let first = NumberText.integer(request[1]) else { return .error(CommandError.notInteger.text) }
    let countsDisks = request.count == 4
    if countsDisks {
      guard (0...1).contains(first) else {
        return .error("ERR value is out of range, value must between 0 and 1")
      }
      guard NumberText.integer(request[2]) ?? -1 >= 0 else {
        return .error("ERR value is out of range, must be positive")
      }
    }
    guard let timeout = NumberText.integer(request[request.count - 1]) else {
      return .error("ERR timeout is not an integer or out of range")
    }
    guard timeout >= 0 else { return .error("ERR timeout is negative") }
    let others = Reply.integer(Int64((facts.otherVoters + 1) / 2))
    guard countsDisks else { return others }
    guard facts.isDurable || first == 0 else {
      return .error("ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.")
    }
    return .array(facts.isDurable && facts.isSynced ? [.integer(1), others] : [.integer(0), .integer(0)])
  }

  private static func modules(_ request: Words) -> Reply {
    request.count == 2 && request[1].lowered == "list" ? moduleList : .otherSubcommand(request)
  }

  /// The modules, as MODULE LIST and HELLO show them.
  static var moduleList: Reply {
    let (name, version) = CommandTable.documentModule
    let fields: [(String, Reply)] = [
      ("name", .bulk(name)), ("ver", .integer(Int64(version))), ("path", .bulk("")), ("args", .array([])),
    ]
    return .array([.map(fields.map { .init(.bulk($0), $1) })])
  }

  // MARK: - CONFIG

  /// Returns the settings that programs query at startup, based on the node's options, and the ones that can
  /// be changed.
  func allSettings(_ facts: NodeInfoFields) -> [(String, String)] {
    let cluster = settings.cluster()
    let mode = cluster.redisMode
    let kind = mode == .mixed ? [] : [("cluster-enabled", mode == .cluster ? "yes" : "no")]
    let versions =
      facts.owned == nil ? [] : [(ClusterSetting.keepVersions.name, "\(facts.own.keptVersions ?? 0)")]
    return [
      ("appendonly", facts.isDurable ? "yes" : "no"),
      ("databases", "\(facts.owned == nil ? cluster[.databases] : 1)"),
      ("maxclients", "\(facts.clientsMax)"),
      ("maxmemory", "\(facts.own.bytesMax ?? facts.dataBytesMax ?? 0)"),
      ("maxmemory-policy", (facts.own.policy ?? cluster.policy).name),
      ("proto-max-bulk-len", "\(min(options.valueBytesMax, cluster[.valueLimit]))"), ("save", ""),
    ] + kind + versions + settings.all(for: facts.own)
  }

  private func config(_ request: Words, _ facts: () -> NodeInfoFields) -> Reply {
    switch (request[1].lowered, request.count) {
    case ("get", 67...): return .error("ERR CONFIG GET takes at most 64 patterns")
    case ("get", 3...):
      let found = Self.choose(Array(request.dropFirst(2)), of: allSettings(facts()))
      return .map(found.map { .init(.bulk($0.0), .bulk($0.1)) })
    case ("resetstat", 2):
      let facts = facts()
      let figures = facts.usage().figures
      if let owned = facts.owned {
        owned.resetStatistics(figures)
      } else {
        statistics.reset(expired: figures?.expired ?? 0)
      }
      return .ok
    case ("set", 131...): return .error("ERR CONFIG SET takes at most 64 settings")
    case ("set", 4...) where request.count % 2 == 0:
      let facts = facts()
      let now = allSettings(facts)
      // Setting an option to its current value always succeeds, even if the option is read-only.
      let pairs = stride(from: 2, to: request.count, by: 2).map {
        (request[$0].lowered, request[$0 + 1])
      }
      .filter { name, value in !now.contains { $0.0 == name && Bytes($0.1.utf8) == value } }
      guard facts.owned == nil else { return Self.reply(toOwnersChangeOf: pairs) }
      return settings.set(pairs).map { .error($0) } ?? .ok
    case ("rewrite", 2):
      return .error(
        "ERR The server is running without a config file: settings of the cluster are stored already, and the others last "
          + "until the node stops")
    default: return .otherSubcommand(request)
    }
  }

  /// Answers an owner's CONFIG SET that is no ``ConfigChange``, given the settings that it would change.
  private static func reply(toOwnersChangeOf pairs: [(String, Bytes)]) -> Reply {
    for (name, value) in pairs {
      guard let setting = ClusterSetting(named: name), OwnerAuthority.settings.contains(setting) else {
        break
      }
      do throws(CommandError) { _ = try setting.number(of: value) } catch {
        return .error("ERR CONFIG SET failed (possibly related to argument '\(name)') - \(error.text)")
      }
    }
    return pairs.isEmpty ? .ok : .error(OwnerAuthority.otherSetting.text)
  }

  /// Returns the selected settings, each only once. A setting requested by name keeps the spelling of the
  /// request.
  private static func choose(
    _ words: [Bytes], of settings: [(String, String)]
  ) -> [(String, String)] {
    var found: [(String, String)] = []
    for word in words {
      let pattern = GlobPattern(Bytes(word.lowered.utf8))
      let isPattern = word.contains { "*?[".utf8.contains($0) }
      for (name, value) in settings where pattern.matches(Bytes(name.utf8)) {
        guard !found.contains(where: { $0.0.lowercased() == name }) else { continue }
        found.append((isPattern ? name : String(decoding: word, as: UTF8.self), value))
      }
    }
    return found
  }

  // MARK: - SLOWLOG and LATENCY

  /// Answers SLOWLOG. The duration of a command is its own running time, without waits.
  private static func reply(to request: Words, _ log: inout SlowLog) -> Reply {
    switch (request[1].lowered, request.count) {
    case ("get", 2): return log.reply(10)
    case ("get", 3):
      guard let count = NumberText.integer(request[2]), count >= -1 else {
        return .error("ERR count should be greater than or equal to -1")
      }
      return log.reply(count < 0 ? .max : Int(count))
    case ("len", 2): return .integer(Int64(log.entries.count))
    case ("reset", 2):
      log.removeAll()
      return .ok
    default: return .otherSubcommand(request)
    }
  }

  /// Answers LATENCY. The node records no latency events, because metrics and the slow log say more.
  private static func latency(_ request: Words) -> Reply {
    switch (request[1].lowered, request.count) {
    case ("latest", 2), ("history", 3): .array([])
    case ("histogram", _): .map([])
    case ("reset", _): .integer(0)
    case ("doctor", 2):
      .verbatim(
        format: "txt", text: Bytes("No latency events are recorded. See SLOWLOG GET, and /metrics.\n".utf8))
    default: .otherSubcommand(request)
    }
  }
}
