import RaftCore

// CONFIG, SLOWLOG, and LATENCY, for monitoring a node.

extension RESPConnection {
  private static func arity(_ request: Words) -> Reply {
    .error("ERR wrong number of arguments for '\(lowered(request[0]))|\(lowered(request[1]))' command")
  }

  // MARK: - CONFIG

  /// Returns the settings that programs query at startup, based on the node's options, and the ones that can
  /// be changed.
  private func settings(_ facts: RESPFacts) -> [(String, String)] {
    [
      ("appendonly", facts.isDurable ? "yes" : "no"), ("databases", "\(CommandTable.databases)"),
      ("maxclients", "\(facts.clientsMax)"), ("maxmemory", "\(facts.dataBytesMax ?? 0)"),
      ("maxmemory-policy", "noeviction"), ("proto-max-bulk-len", "\(options.valueBytesMax)"), ("save", ""),
      ("timeout", "0"),
    ] + statistics.settings.all
  }

  func config(_ request: Words, _ facts: () -> RESPFacts) -> Reply {
    switch (Self.lowered(request[1]), request.count) {
    case ("get", 67...): return .error("ERR CONFIG GET takes at most 64 patterns")
    case ("get", 3...):
      let found = Self.choose(Array(request.dropFirst(2)), of: settings(facts()))
      return .map(found.map { .init(.bulk($0.0), .bulk($0.1)) })
    case ("resetstat", 2):
      statistics.reset(expired: facts().usage().figures?.expired ?? 0)
      return .ok
    case ("set", 131...): return .error("ERR CONFIG SET takes at most 64 settings")
    case ("set", 4...) where request.count % 2 == 0:
      let now = settings(facts())
      // Setting an option to its current value always succeeds, even if the option is read-only.
      let pairs = stride(from: 2, to: request.count, by: 2).map {
        (Self.lowered(request[$0]), request[$0 + 1])
      }
      .filter { name, value in !now.contains { $0.0 == name && Bytes($0.1.utf8) == value } }
      return statistics.settings.set(pairs).map { .error($0) } ?? .ok
    case ("rewrite", 2): return .error("ERR The server is running without a config file")
    case ("get", _), ("set", _), ("resetstat", _), ("rewrite", _): return Self.arity(request)
    default: return Self.unknownSubcommand(request)
    }
  }

  /// Returns the selected settings, each only once. A setting requested by name keeps the spelling of the
  /// request.
  private static func choose(
    _ words: [Bytes], of settings: [(String, String)]
  ) -> [(String, String)] {
    var found: [(String, String)] = []
    for word in words {
      let pattern = GlobPattern(Bytes(Self.lowered(word).utf8))
      let isPattern = word.contains { "*?[".utf8.contains($0) }
      for (name, value) in settings where pattern.matches(Bytes(name.utf8)) {
        guard !found.contains(where: { $0.0.lowercased() == name }) else { continue }
        found.append((isPattern ? name : String(decoding: word, as: UTF8.self), value))
      }
    }
    return found
  }

  // MARK: - SLOWLOG and LATENCY

  /// Answers SLOWLOG. The duration of a request is the time from its arrival to its answer.
  func slowLog(_ request: Words) -> Reply {
    switch (Self.lowered(request[1]), request.count) {
    case ("get", 2): return statistics.settings.slow.reply(10)
    case ("get", 3):
      guard let count = NumberText.integer(request[2]), count >= -1 else {
        return .error("ERR count should be greater than or equal to -1")
      }
      return statistics.settings.slow.reply(count < 0 ? .max : Int(count))
    case ("len", 2): return .integer(Int64(statistics.settings.slow.entries.count))
    case ("reset", 2):
      statistics.settings.slow.removeAll()
      return .ok
    case ("get", _), ("len", _), ("reset", _): return Self.arity(request)
    default: return Self.unknownSubcommand(request)
    }
  }

  /// Answers LATENCY. The node records no latency events, because metrics and the slow log say more.
  static func latency(_ request: Words) -> Reply {
    switch (lowered(request[1]), request.count) {
    case ("latest", 2), ("history", 3): .array([])
    case ("histogram", _): .map([])
    case ("reset", _): .integer(0)
    case ("doctor", 2):
      .verbatim(
        format: "txt", text: Bytes("No latency events are recorded. See SLOWLOG GET, and /metrics.\n".utf8))
    case ("latest", _), ("history", _), ("doctor", _): arity(request)
    default: unknownSubcommand(request)
    }
  }
}
