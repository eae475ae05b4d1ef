import RaftCore

/// The settings that a client has made on its connection.
struct RESPSession: Hashable, Sendable {
  /// The answers that the client wants.
  enum ReplyMode: Hashable {
    case on, off
    /// All answers except the next one.
    case skip
  }

  var login = Login.anonymous
  var namespace = NumberedDatabases.first
  /// The database number of the namespace.
  var database = 0
  var name: Bytes = []
  var library: Bytes = []
  var libraryVersion: Bytes = []
  /// The version of the protocol, 2 or 3.
  var version = 2
  /// The reply mode that the current request has set.
  var replyMode: ReplyMode?
  /// Whether the client has closed its own connection.
  var isKilled = false
  var tracking = TrackingOptions()

  /// The start of the name, for lists and logs, which would otherwise hold a megabyte in each entry.
  var shortName: Bytes { Bytes(name.prefix(1_024)) }

  /// Whether the client is a `KeyValueStore`.
  var isOfKeyValueStore: Bool { name.elementsEqual(KeyValueStore.clientName.utf8) }

  /// Whether the library is known to send only the unanswered commands again after a reconnect. It shares one connection among all
  /// callers, so an error after an earlier write would reach some caller in every restart.
  var resendsOnlyUnanswered: Bool { ["ioredis", "Lettuce"].contains { library.starts(with: $0.utf8) } }

  /// The memory use of these settings in bytes.
  var bytes: Int {
    namespace.count + name.count + library.count + libraryVersion.count + 2 * TrackingOptions.prefixMax
      * tracking.prefixes.count
  }
}

// MARK: - Commands

extension RESPSession {
  static let badName = "ERR Client names cannot contain spaces, newlines or special characters."

  static func isName(_ name: Bytes) -> Bool { name.allSatisfy { (0x21...0x7E).contains($0) } }

  private static let helloNeedsLogin =
    "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> "
    + "<pass> option can be used to authenticate the client and select the RESP protocol version at the same time"

  mutating func select(_ word: Bytes, among count: Int, ownedNamespace: Bytes?) -> Reply {
    guard word.count <= 1_024, !word.isEmpty else { return .error("ERR invalid DB index") }
    do throws(CommandError) {
      namespace = try DatabaseMap(count: count, ownedNamespace: ownedNamespace).namespace(named: word)
    } catch {
      return .error(error.text)
    }
    database = Int(NumberText.integer(word) ?? 0)
    return .ok
  }

  /// Selects the only database that a user may use, unless the client has chosen one. A URL can't name a namespace.
  mutating func enterOnlyDatabase(of user: User) {
    guard namespace == NumberedDatabases.namespace(of: 0), !user.flags.contains(.allDatabases),
      user.databases.count == 1
    else { return }
    namespace = user.databases[0]
    database = NumberedDatabases.number(of: namespace, among: NumberedDatabases.countMax) ?? 0
  }

  /// - Parameter role: Nil for a sentinel, which has no modules either.
  mutating func hello(
    _ request: Words, id: UInt64, isLoggedIn: Bool, mode: String, role: String?,
    level: UInt8 = FeatureLevel.highest
  ) -> Reply {
    var version = self.version
    if request.count > 1 {
      guard let asked = NumberText.integer(request[1]) else {
        return .error("ERR Protocol version is not an integer or out of range")
      }
      guard asked == 2 || asked == 3 else { return .error("NOPROTO unsupported protocol version") }
      version = Int(asked)
    }
    var position = 2
    while position < request.count {
      switch request[position].lowered {
      case "setname" where position + 1 < request.count:
        guard Self.isName(request[position + 1]) else { return .error(Self.badName) }
        name = request[position + 1]
        position += 2
      default:
        return .error(
          "ERR Syntax error in HELLO option '\(String(decoding: request[position], as: UTF8.self))'")
      }
    }
    guard isLoggedIn else { return .error(Self.helloNeedsLogin) }
    self.version = version
    let fields: [(String, Reply?)] = [
      ("server", .bulk("redis")), ("version", .bulk(CommandTable.redisVersion(atLevel: level))),
      ("proto", .integer(Int64(version))), ("id", .integer(Int64(id))), ("mode", .bulk(mode)),
      ("role", role.map { .bulk($0) }), ("modules", role == nil ? .array([]) : ServerCommands.moduleList),
    ]
    return .map(fields.compactMap { name, value in value.map { .init(.bulk(name), $0) } })
  }

  mutating func setInfo(_ request: Words) -> Reply {
    guard Self.isName(request[3]) else {
      let option = String(decoding: request[2].prefix(128), as: UTF8.self)
      return .error("ERR \(option) cannot contain spaces, newlines or special characters.")
    }
    switch request[2].lowered {
    case "lib-name": library = request[3]
    case "lib-ver": libraryVersion = request[3]
    default: return .error("ERR Unrecognized option '\(String(decoding: request[2], as: UTF8.self))'")
    }
    return .ok
  }

  mutating func setReplyMode(_ request: Words) -> Reply {
    switch request[2].lowered {
    case "on": replyMode = .on
    case "off": replyMode = .off
    case "skip": replyMode = .skip
    default: return .error("ERR syntax error")
    }
    return .ok
  }
}
