import RaftCore
import RaftKVSupport
import RaftText

/// ACL, which describes and changes users.
enum ACLCommand {

  /// Returns the operation that an ACL command needs, or nil if the command can be answered at once.
  static func operation(for request: Words) -> AuthOrACLOperation? {
    switch (request[1].lowered, request.count) {
    case ("list", 2), ("users", 2), ("getuser", 3), ("dryrun", 4...): .users
    case ("setuser", 3...) where User.isName(request[2]):
      .change(request[2], rules: Array(request.dropFirst(3)))
    case ("deluser", 3...) where !request.dropFirst(2).contains(User.defaultName):
      .remove(Array(request.dropFirst(2)))
    default: nil
    }
  }

  /// Returns the reply to an ACL command that needs no operation.
  static func reply(
    to request: Words, as login: Login, _ statistics: ClientStatistics, _ facts: () -> NodeInfoFields
  ) -> Reply {
    let word = request[1].lowered
    switch (word, request.count) {
    case ("whoami", 2): return .bulk(login.user)
    case ("cat", 2): return .array(CommandCategory.all.map { .bulk($0) })
    case ("cat", 3):
      let category = request[2].lowered
      guard CommandCategory.all.contains(category) else {
        return .error("ERR Unknown category '\(String(decoding: request[2], as: UTF8.self))'")
      }
      return CommandIntrospection.names(in: category)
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
      return .bulk(Bytes(PasswordHashing.random((digits + 1) / 2).hexadecimal.prefix(digits)))
    case ("log", 2...3): return log(request, statistics, facts)
    case ("setuser", 3...): return .error("ERR Usernames can't contain spaces or null characters")
    case ("deluser", 3...): return .error("ERR The 'default' user cannot be removed")
    case ("load", 2), ("save", 2):
      return .error("ERR ACL \(word.uppercased()) is not needed: all nodes keep the users with the data")
    case ("cat", _), ("genpass", _), ("log", _):
      let shown = String(decoding: request[1].prefix(128), as: UTF8.self)
      return .error("ERR unknown subcommand or wrong number of arguments for '\(shown)'. Try ACL HELP.")
    default: return .otherSubcommand(request)
    }
  }

  private static func log(_ request: Words, _ statistics: ClientStatistics, _ facts: () -> NodeInfoFields)
    -> Reply
  {
    guard request.count == 3 else { return statistics.denials.reply(count: 10, at: facts().wallMicroseconds) }
    if request[2].lowered == "reset" {
      statistics.denials.removeAll()
      return .ok
    }
    guard let count = NumberText.integer(request[2]) else { return .error(CommandError.notInteger.text) }
    return statistics.denials.reply(count: Int(max(0, count)), at: facts().wallMicroseconds)
  }

  /// Returns the reply to an ACL command that describes users.
  static func reply(to request: Words, _ users: UserTable, as login: Login, in namespace: Bytes) -> Reply {
    func named() -> UserTable.Entry? {
      OwnerAuthority(of: login, among: users)?.manages(request[2]) == false ? nil : users[request[2]]
    }
    return switch request[1].lowered {
    case "list": .array(users.listed(for: login).map { .bulk($0.line) })
    case "users": .array(users.listed(for: login).map { .bulk($0.name) })
    case "getuser": named()?.user.description ?? .null
    default: dryRun(request, as: named(), in: namespace)
    }
  }

  private static func dryRun(_ request: Words, as entry: UserTable.Entry?, in namespace: Bytes) -> Reply {
    guard let entry else {
      return .error("ERR User '\(String(decoding: request[2], as: UTF8.self))' not found")
    }
    let command = Words(request.dropFirst(3))
    guard let info = CommandTable.command(of: command), let part = CommandIntrospection.part(for: command)
    else {
      return .error("ERR Command '\(String(decoding: command[0], as: UTF8.self))' not found")
    }
    guard part.accepts(argumentCount: command.count) else {
      return .error(CommandError.arity(part.name).text)
    }
    guard !info.needsNoLogin, !entry.userPermissions.managesNamespace(with: part) else { return .ok }
    var meter = WorkMeter()
    do throws(PermissionDenial) {
      try entry.userPermissions.check(command, info, in: entry.user.ownedNamespace ?? namespace, &meter)
      if let denial = entry.userPermissions.denial(ofFunctions: part) { throw denial }
      return .ok
    } catch {
      return .bulk(error.dryRunText(for: request[2]))
    }
  }
}
