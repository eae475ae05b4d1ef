import RaftCore
import RaftKVMachine
import RaftKVSupport
import RaftServer
import RaftText

/// What `user add` makes of a user. An existing one gains only what the arguments name: another role, or another namespace.
struct RoleChange {
  /// The namespaces of the user afterwards; nil for all.
  let namespaces: [String]?
  let rules: [String]

  /// Gives a user exactly the role.
  init(replacingWith account: UserRoleArguments) {
    (namespaces, rules) = (account.namespace.map { [$0] }, account.rules)
  }

  /// Keeps the confinement of a user.
  ///
  /// - Throws: ``NodeError`` if the role would undo a restriction that someone has made with `ACL SETUSER`.
  init(of current: UserRow, to account: UserRoleArguments) throws(NodeError) {
    func refusal(_ reason: String) -> NodeError {
      .senseless(
        "the user \(current.name) exists, and \(reason). To change only its password: "
          + TextFormatting.command("raftnode", "user", "password", current.name)
          + ". To replace its rules, add --replace. Nothing was changed")
    }
    guard current.isOn else { throw refusal("is switched off") }
    guard let user = Self.user(with: current.rules.split(separator: " ").map(String.init)) else {
      throw refusal("has rules that this version can't read")
    }
    let present =
      user.flags.contains(.allDatabases) ? nil : user.databases.map { String(decoding: $0, as: UTF8.self) }
    namespaces = account.rulesIfConfined == nil ? account.namespace.map { [$0] } : present
    rules = account.role.rules(in: namespaces)
    let hasRole = RolePreset.allCases.compactMap { Self.user(with: $0.rules(in: present)) }
      .contains { $0.gain(over: user) == nil && user.gain(over: $0) == nil }
    if !hasRole, let gain = Self.user(with: rules)?.gain(over: user) {
      throw refusal("the role \(account.role.rawValue) would give it \(gain), which its rules exclude")
    }
  }

  /// Gives a user a role within the server of an owner's namespace, whose channels and scripts it then shares.
  init(of current: UserRow?, to account: UserRoleArguments, byOwnerOf namespace: String) throws(NodeError) {
    guard [.read, .write, .owner].contains(account.role), [nil, "0", namespace].contains(account.namespace)
    else {
      throw .senseless(
        "an owner can give only the roles read, write and owner, and only in its namespace \(Bytes(namespace.utf8).legibleWord)"
      )
    }
    guard current == nil else {
      throw .senseless(
        "the user \(account.name) exists. To change only its password: "
          + TextFormatting.command("raftnode", "user", "password", account.name)
          + ". To replace its rules, add --replace. Nothing was changed")
    }
    namespaces = [namespace]
    rules = account.role.rules(in: namespaces) + account.role.channelRules + ["owner"]
  }

  private static func user(with rules: [String]) -> User? {
    var user = User(name: [])
    return (try? user.apply(rules.map { Bytes($0.utf8) })).map { user }
  }
}

extension User {
  /// Describes something that this user may use, and another one perhaps not. It ignores namespaces.
  fileprivate func gain(over other: User) -> String? {
    // A role has all keys or none, and the same goes for channels, so patterns needn't be compared.
    if !keys.isEmpty, keys != other.keys { return "all keys" }
    if !channels.isEmpty, channels != other.channels { return "all channels" }
    let names = AllowedCommandSet(rules: commands).names(
      missingFrom: AllowedCommandSet(rules: other.commands))
    if let name = names.first { return "commands such as \(name)" }
    // An owner's rules allow more than it may do.
    return other.flags.contains(.owner) && !flags.contains(.owner) ? "what namespaces share" : nil
  }
}
