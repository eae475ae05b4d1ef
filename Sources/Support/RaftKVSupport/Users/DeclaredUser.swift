import RaftCore
import RaftDigest
import RaftKVMachine

/// A user as an operator wants it to be, whatever it is now.
package struct DeclaredUser: Sendable {
  package let name: Bytes
  /// The user without its password; nil if it must not exist.
  private var user: User?
  private var passwordDigest: Bytes?

  /// Declares that a user doesn't exist. `default` is switched off instead.
  package init(removing name: String) {
    self.name = Bytes(name.utf8)
    guard self.name == User.defaultName else { return }
    user = .untouchedDefault
    user?.flags.remove(.on)
  }

  /// Declares a user that is on, and has no permissions yet.
  package init(_ name: String, password: String?) throws(CommandError) {
    self.name = Bytes(name.utf8)
    guard User.isName(self.name) else {
      throw CommandError("a user's name must have 1 to 256 bytes, and no spaces")
    }
    user = User(name: self.name)
    passwordDigest = password.map { SHA256Digest.of(Bytes($0.utf8)) }
    try add(["reset", "on"])
  }

  /// Adds rules of `ACL SETUSER`.
  package mutating func add(_ rules: [String]) throws(CommandError) {
    guard user != nil else { throw CommandError("a removed user takes no rules") }
    // The message must not repeat the password.
    guard !rules.contains(where: { $0.first.map { "><#!".contains($0) } == true }) else {
      throw CommandError("rules take no password; use --password-file of user add")
    }
    try user?.apply(rules.map { Bytes($0.utf8) })
    if passwordDigest != nil { user?.flags.remove(.noPassword) }
  }

  /// Whether this is `default`, and anonymous clients don't have all permissions.
  package var restrictsDefault: Bool { user.map { !UserTable(only: $0).isOpen } ?? false }

  package var isAdministrator: Bool {
    guard let user, user.isOn, passwordDigest != nil else { return false }
    return UserTable(only: user)[name]?.rights.isAdministrator == true
  }

  /// Returns whether a stored user has the declared flags and rules. It ignores passwords, whose hashes are slow to compare.
  package func hasSameRules(as current: User) -> Bool {
    guard var wanted = user else { return false }
    wanted.generation = current.generation
    wanted.firstValidGeneration = current.firstValidGeneration
    wanted.passwords = current.passwords
    return wanted == current
  }

  /// Returns whether a login that a stored user accepts would be the same after the declared change.
  package func accepts(_ password: Bytes, for current: User) -> Bool {
    hasSameRules(as: current) && (current.hasNoPassword || passwordDigest == SHA256Digest.of(password))
  }

  /// Returns the change that the users need; nil if they need none. Each hash of the password takes a tenth of a second.
  package func change(in users: UserTable) throws(CommandError) -> UserChange? {
    let current = users[name]?.user
    var wanted = user
    wanted?.generation = current?.generation ?? 0
    wanted?.firstValidGeneration = current?.firstValidGeneration ?? 0
    if let passwordDigest {
      // An unchanged password keeps its salt. Otherwise, every restart of a node would change the user.
      let hash =
        current?.password(sha256: passwordDigest)
        ?? PasswordHash(sha256: passwordDigest, salt: Digests.random(PasswordHash.saltBytes))
      guard let hash else { throw CommandError(RuleError.noMemory.text) }
      wanted?.passwords = [hash]
    }
    return wanted == current ? nil : UserChange(name: name, expected: current?.generation ?? 0, user: wanted)
  }
}
