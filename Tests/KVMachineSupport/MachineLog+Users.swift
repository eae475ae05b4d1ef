import RaftCore
import RaftKVSupport
import Testing

@testable import RaftKVMachine

extension MachineLog {
  /// Adds a user who needs no password, or changes its rules.
  @discardableResult
  mutating func setUser(_ name: String, _ rules: String) throws -> KeyValueOutcome {
    var user = machine.users[Bytes(name.utf8)]?.user ?? User(name: Bytes(name.utf8))
    try user.apply("on nopass \(rules)".utf8.split(separator: 0x20).map { Bytes($0) })
    return apply(.users([UserChange(name: user.name, expected: user.generation, user: user)]))
  }

  /// Adds the owner of a namespace, who has its name and every grant.
  mutating func addOwner(of namespace: String) throws {
    try setUser(namespace, "~* &* +@all db=\(namespace) owner")
  }

  /// Runs a command as a user. Unless one is given, it has selected its only namespace.
  @discardableResult
  mutating func run(_ words: [String], as name: String, in namespace: String? = nil) -> Reply {
    let login = Login(user: Bytes(name.utf8), generation: 1)
    let selected = namespace.map { Bytes($0.utf8) } ?? machine.users[login.user]?.user.soleNamespace
    let call = KeyValueCall(namespace: selected ?? Self.namespace, arguments: words.map { Bytes($0.utf8) })
    guard case .replies(let replies) = apply(.by(login, .run([call]))) else { return .null }
    return replies[0]
  }

  /// Changes a user as a node does for the holder of the key.
  mutating func manage(_ name: String, _ rules: String) throws {
    var user = machine.users[Bytes(name.utf8)]?.user ?? User(name: Bytes(name.utf8))
    let words = rules.utf8.split(separator: 0x20).map { Bytes($0) }
    try user.apply(words)
    user.note(rules: words, by: Login.keyHolder.user, at: level)
    let command = KeyValueCommand.users([UserChange(name: user.name, expected: user.generation, user: user)])
    #expect(KeyValueMachine.level(of: command) <= level)
    #expect(apply(.by(.keyHolder, command)) == .made(version: revision, []))
  }

  mutating func addAdministrator() throws {
    try manage("root", "on ~* &* +@all #\(String(repeating: "a", count: 96))")
  }
}
