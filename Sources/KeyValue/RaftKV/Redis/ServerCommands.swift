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
      return .verbatim(format: "txt", text: text)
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
    let others = Reply.integer(Int64((facts.standing().otherVoters + 1) / 2))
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
  static let moduleList: Reply = {
    let (name, version) = CommandTable.documentModule
    let fields: [(String, Reply)] = [
      ("name", .bulk(name)), ("ver", .integer(Int64(version))), ("path", .bulk("")), ("args", .array([])),
    ]
    return .array([.map(fields.map { .init(.bulk($0), $1) })])
  }()

  // MARK: - CONFIG

  /// The settings that programs query at startup, based on the node's options, and the ones that can be changed.
  private static let settingNames =
    [
      "appendonly", "databases", "maxclients", "maxmemory", "maxmemory-policy", "proto-max-bulk-len", "save",
      "cluster-enabled", ClusterSetting.keepVersions.name,
    ] + RedisSettings.names

  /// Returns the value of a setting; nil if the client has none of this name.
  func setting(_ name: String, _ facts: NodeInfoFields) -> Bytes? {
    let cluster = settings.cluster()
    let text: String? =
      switch name {
      case "appendonly": facts.isDurable ? "yes" : "no"
      case "databases": "\(facts.owned == nil ? cluster[.databases] : 1)"
      case "maxclients": "\(facts.clientsMax)"
      case "maxmemory": "\(facts.own.bytesMax ?? facts.dataBytesMax ?? 0)"
      case "maxmemory-policy": (facts.own.policy ?? cluster.policy).name
      case "proto-max-bulk-len": "\(min(options.valueBytesMax, cluster[.valueLimit]))"
      case "save": ""
      case "cluster-enabled" where cluster.redisMode != .mixed: cluster.redisMode == .cluster ? "yes" : "no"
      case ClusterSetting.keepVersions.name where facts.owned != nil: "\(facts.own.keptVersions ?? 0)"
      default: settings.value(of: name, for: facts.own)
      }
    return text.map { Bytes($0.utf8) }
  }

  private func config(_ request: Words, _ facts: () -> NodeInfoFields) -> Reply {
    switch (request[1].lowered, request.count) {
    case ("get", 67...): return .error("ERR CONFIG GET takes at most 64 patterns")
    case ("get", 3...): return settings(matching: request, facts())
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
      // Setting an option to its current value always succeeds, even if the option is read-only.
      let pairs = stride(from: 2, to: request.count, by: 2).map {
        (request[$0].lowered, request[$0 + 1])
      }
      .filter { name, value in setting(name, facts) != value }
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
  private func settings(matching request: Words, _ facts: NodeInfoFields) -> Reply {
    var found: [(name: String, shown: Bytes, value: Bytes)] = []
    func add(_ name: String, as shown: Bytes) {
      guard !found.contains(where: { $0.name == name }), let value = setting(name, facts) else { return }
      found.append((name, shown, value))
    }
    for word in request.dropFirst(2) {
      let isPattern = word.contains { "*?[".utf8.contains($0) }
      guard isPattern || word.contains(UInt8(ascii: "\\")) else {
        add(word.lowered, as: word)
        continue
      }
      let pattern = GlobPattern(Bytes(word.lowered.utf8))
      for name in Self.settingNames where pattern.matches(Bytes(name.utf8)) {
        add(name, as: isPattern ? Bytes(name.utf8) : word)
      }
    }
    return .map(found.map { .init(.bulk($0.shown), .bulk($0.value)) })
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
