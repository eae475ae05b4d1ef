import RaftCore

// AUTH, ACL, and the rights to commands that touch no data. The state machine checks access to data.

extension RESPConnection {
  static let helloNeedsLogin =
    "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> "
    + "<pass> option can be used to authenticate the client and select the RESP protocol version at the same time"

  /// Whether the client belongs to a user, as far as this node knows.
  var isLoggedIn: Bool { users.map { $0.entry(for: session.login) != nil } ?? true }

  /// Returns the reason why the user has no right to send a request. Returns nil if it's allowed, as far as
  /// this node knows.
  func denial(of request: Words, _ info: CommandInfo) -> Denial? {
    guard let users, !info.needsNoLogin, info.accepts(argumentCount: request.count) else { return nil }
    guard let entry = users.entry(for: session.login) else { return .loginRequired }
    var meter = WorkMeter.forRights
    do throws(Denial) {
      try entry.rights.check(request, info, in: session.namespace, &meter)
      return nil
    } catch {
      return error
    }
  }

  /// Makes sure that the node knows the latest users before it rejects a request. Returns nil if it can be
  /// rejected now.
  mutating func confirmDenial(
    of request: Words, _ info: CommandInfo, _ facts: () -> RESPFacts
  ) -> Begun? {
    guard let denial = denial(of: request, info) else { return nil }
    guard isAccessCurrent || session.login.isAnonymous else { return (.access(.confirm), .access(request)) }
    guard denial != .loginRequired else { return nil }
    let name = info.part(for: request).name
    let object: String =
      switch denial {
      case .key(let text), .channel(let text): String(decoding: text, as: UTF8.self)
      default: name
      }
    let facts = facts()
    statistics.denials.note(
      .init(
        reason: denial.reason, context: queue == nil ? "toplevel" : "multi", object: object,
        user: session.login.user, client: line(facts), time: facts.wallMicroseconds))
    return nil
  }

  // MARK: - Logging in

  /// Returns the step that AUTH, HELLO, or ACL needs, or nil if the request can be answered at once.
  mutating func accessStep(for request: Words, _ name: String, _ facts: () -> RESPFacts) -> AccessStep? {
    let credentials: Credentials
    switch (name, request.count) {
    case ("acl", _): return usersStep(request)
    case ("auth", 2):
      credentials = Credentials(user: User.defaultName, password: request[1], isPasswordAlone: true)
    case ("auth", 3): credentials = Credentials(user: request[1], password: request[2])
    default:
      guard let found = self.credentials(inHello: request) else { return nil }
      credentials = found
    }
    let facts = facts()
    loginNote = (line(facts), facts.wallMicroseconds)
    return .logIn(credentials)
  }

  /// Returns the position of AUTH among the options of HELLO. Returns nil if it's missing, or if HELLO fails
  /// anyway.
  private func placeOfCredentials(inHello request: Words) -> Int? {
    guard request.count > 4, Self.lowered(request[0]) == "hello", ["2", "3"].contains(request[1].keyword)
    else {
      return nil
    }
    var place: Int?
    var position = 2
    while position < request.count {
      switch Self.lowered(request[position]) {
      case "auth" where position + 2 < request.count:
        place = position
        position += 3
      case "setname" where position + 1 < request.count: position += 2
      default: return nil
      }
    }
    return place
  }

  func credentials(inHello request: Words) -> Credentials? {
    placeOfCredentials(inHello: request).map {
      Credentials(user: request[$0 + 1], password: request[$0 + 2])
    }
  }

  /// Whether a request needs a password check before it can be answered. AUTH as `default` can be part of a
  /// transaction if `default` accepts any password.
  func needsPassword(_ request: Words, _ name: String) -> Bool {
    guard name == "auth" else { return credentials(inHello: request) != nil }
    return users != nil || !session.login.isAnonymous || request.count != 3 || request[1] != User.defaultName
  }

  /// Handles the result of a step, and answers the request.
  ///
  /// - Returns: The request, or the rest of it, if it needs another look.
  mutating func take(_ answer: AccessAnswer, to request: Words) -> Words? {
    switch answer {
    case .confirmed:
      isAccessCurrent = true
      return request
    case .loggedIn(.success(let login)):
      session.login = login
      guard let place = placeOfCredentials(inHello: request) else {
        writer.write(.ok)
        return nil
      }
      return Words(Array(request[..<place]) + Array(request[(place + 3)...]))
    case .loggedIn(.failure(let refusal)):
      writer.write(.error(refusal.text))
      noteLogin(request, refusal)
    case .users(.success(let users)): writer.write(reply(to: request, users))
    case .changed(.success(let generation)):
      // Users who change their own password stay logged in.
      if request[2] == session.login.user { session.login.generation = generation }
      writer.write(.ok)
    case .removed(.success(let count)): writer.write(.integer(Int64(count)))
    case .users(.failure(let error)), .changed(.failure(let error)), .removed(.failure(let error)):
      writer.write(.error(error.text))
    }
    return nil
  }

  private mutating func noteLogin(_ request: Words, _ refusal: LoginRefusal) {
    guard refusal == .wrong, let note = loginNote.take() else { return }
    let name = String(decoding: request[0], as: UTF8.self)
    let user =
      placeOfCredentials(inHello: request).map { request[$0 + 1] }
      ?? (request.count == 3 ? request[1] : User.defaultName)
    statistics.denials.note(
      .init(
        reason: "auth", context: "toplevel", object: name, user: user, client: note.client, time: note.time))
  }

  // MARK: - ACL

  /// Returns the step that an ACL command needs, or nil if the command can be answered at once.
  func usersStep(_ request: Words) -> AccessStep? {
    switch (Self.lowered(request[1]), request.count) {
    case ("list", 2), ("users", 2), ("getuser", 3), ("dryrun", 4...): .users
    case ("setuser", 3...) where Self.isUserName(request[2]):
      .change(request[2], rules: Array(request.dropFirst(3)))
    case ("deluser", 3...) where !request.dropFirst(2).contains(User.defaultName):
      .remove(Array(request.dropFirst(2)))
    default: nil
    }
  }

  static func isUserName(_ name: Bytes) -> Bool {
    (1...256).contains(name.count) && !name.contains { $0 == 0 || $0 == 0x20 || (0x09...0x0D).contains($0) }
  }

  /// Returns the reply to an ACL command that needs no step.
  func accessControl(_ request: Words, _ facts: () -> RESPFacts) -> Reply {
    let word = Self.lowered(request[1])
    switch (word, request.count) {
    case ("whoami", 2): return .bulk(session.login.user)
    case ("cat", 2): return .array(CommandCategory.all.map { .bulk($0) })
    case ("cat", 3):
      let category = Self.lowered(request[2])
      guard CommandCategory.all.contains(category) else {
        return .error("ERR Unknown category '\(String(decoding: request[2], as: UTF8.self))'")
      }
      return .array((CommandTable.commands(named: "@" + category) ?? []).map { .bulk($0.name) })
    case ("genpass", 2...3):
      guard let bits = request.count == 2 ? 256 : NumberText.integer(request[2]) else {
        return .error(CommandError.notInteger.text)
      }
      guard (1...4_096).contains(bits) else {
        return .error(
          "ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096"
        )
      }
      let digits = Int(bits + 3) / 4
      return .bulk(Bytes(Digests.random((digits + 1) / 2).hexadecimal.prefix(digits)))
    case ("log", 2...3): return log(request, facts)
    case ("setuser", 3...): return .error("ERR Usernames can't contain spaces or null characters")
    case ("deluser", 3...): return .error("ERR The 'default' user cannot be removed")
    case ("load", 2), ("save", 2):
      return .error("ERR ACL \(word.uppercased()) is not needed: all nodes keep the users with the data")
    case ("cat", _), ("genpass", _), ("log", _):
      let shown = String(decoding: request[1].prefix(128), as: UTF8.self)
      return .error("ERR unknown subcommand or wrong number of arguments for '\(shown)'. Try ACL HELP.")
    case ("whoami", _), ("list", _), ("users", _), ("getuser", _), ("dryrun", _), ("setuser", _),
      ("deluser", _), ("load", _), ("save", _):
      return .error("ERR wrong number of arguments for 'acl|\(word)' command")
    default: return Self.unknownSubcommand(request)
    }
  }

  private func log(_ request: Words, _ facts: () -> RESPFacts) -> Reply {
    guard request.count == 3 else { return statistics.denials.reply(count: 10, at: facts().wallMicroseconds) }
    if Self.lowered(request[2]) == "reset" {
      statistics.denials.removeAll()
      return .ok
    }
    guard let count = NumberText.integer(request[2]) else { return .error(CommandError.notInteger.text) }
    return statistics.denials.reply(count: Int(max(0, count)), at: facts().wallMicroseconds)
  }

  /// Returns the reply to an ACL command that describes users.
  private func reply(to request: Words, _ users: UserTable) -> Reply {
    switch Self.lowered(request[1]) {
    case "list": .array(users.all.map { .bulk($0.line) })
    case "users": .array(users.all.map { .bulk($0.name) })
    case "getuser": users[request[2]]?.user.description ?? .null
    default: dryRun(request, users)
    }
  }

  private func dryRun(_ request: Words, _ users: UserTable) -> Reply {
    guard let entry = users[request[2]] else {
      return .error("ERR User '\(String(decoding: request[2], as: UTF8.self))' not found")
    }
    let command = Words(request.dropFirst(3))
    guard let info = CommandTable.command(of: command) else {
      return .error("ERR Command '\(String(decoding: command[0], as: UTF8.self))' not found")
    }
    guard info.accepts(argumentCount: command.count) else {
      return .error(CommandError.arity(info.name).text)
    }
    var meter = WorkMeter()
    do throws(Denial) {
      try entry.rights.check(command, info, in: session.namespace, &meter)
      return .ok
    } catch {
      return .bulk(error.dryRunText)
    }
  }
}
