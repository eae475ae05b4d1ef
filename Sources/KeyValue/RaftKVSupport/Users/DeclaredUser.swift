import RaftCore
import RaftDigest
import RaftKVMachine
import RaftText

/// A user as an operator wants it to be, whatever it is now.
package struct DeclaredUser: Sendable {
  package let name: Bytes
  /// The user, with only those passwords that were given as salted hashes; nil if it must not exist.
  private var user: User?
  /// The same, besides its namespaces, if the stored user is confined and must stay so; nil if the rules name the namespaces.
  private var confined: User?
  /// The SHA-256 digests of the passwords from files, which no rule removes.
  private var fileDigests: [Bytes] = []
  /// Those from rules.
  private var ruleDigests: [Bytes] = []

  /// Returns whether the user may use only namespaces that have gone to other clusters.
  package func belongsElsewhere(by claims: NamespaceClaims) -> Bool {
    user.map { claims.confines($0) { $0.state != .frozen } } ?? false
  }

  /// Declares that a user doesn't exist. `default` is switched off instead.
  package init(removing name: String) {
    self.name = Bytes(name.utf8)
    guard self.name == User.defaultName else { return }
    user = .untouchedDefault
    user?.flags.remove(.on)
  }

  /// Declares a user that is on, and has no permissions yet.
  package init(_ name: String, passwords: [String]) throws(CommandError) {
    self.name = Bytes(name.utf8)
    guard User.isName(self.name) else {
      throw CommandError("a user's name must have 1 to 256 bytes, and no spaces")
    }
    user = User(name: self.name)
    fileDigests = passwords.map { SHA256Digest.of(Bytes($0.utf8)) }
    try add(["reset", "on"])
  }

  /// Returns whether a rule is `#` and the SHA-256 digest of a password, or a salted hash from `ACL LIST`.
  package static func isHash(_ rule: String) -> Bool {
    rule.hasPrefix("#") && [65, 97].contains(rule.utf8.count) && rule.dropFirst().allSatisfy(\.isHexDigit)
  }

  /// Returns whether a word is a valid rule without a password.
  package static func isRule(_ word: String) -> Bool {
    var user = User(name: [])
    guard let first = word.first, !"><#!".contains(first) else { return false }
    return (try? user.apply(partOfRules: [Bytes(word.utf8)])) != nil
  }

  /// Adds the rules of a role.
  ///
  /// - Parameter rulesIfConfined: Those that a confined user gets instead, who keeps its namespaces; nil if it must not.
  package mutating func add(role rules: [String], rulesIfConfined: [String]?) throws(CommandError) {
    var other = user
    try add(rules)
    guard let rulesIfConfined else { return }
    try other?.apply(partOfRules: rulesIfConfined.map { Bytes($0.utf8) })
    confined = other
  }

  /// Returns the user that a stored one must become. Leaving out `--namespace` opens no namespace to it.
  private func target(for current: User?) -> User? {
    guard var confined, let current, !current.flags.contains(.allDatabases) else { return user }
    confined.flags.remove(.allDatabases)
    confined.databases = current.databases
    return confined
  }

  /// Adds rules of `ACL SETUSER`.
  package mutating func add(_ rules: [String]) throws(CommandError) {
    guard user != nil else { throw CommandError("a removed user takes no rules") }
    // The message must not repeat the password.
    guard !rules.contains(where: { $0.first.map { "><#!".contains($0) } == true && !Self.isHash($0) }) else {
      throw CommandError(
        "rules take no password, except as # and the 64 digits of its SHA-256 digest; use --password-file of user add"
      )
    }
    for rule in rules.map({ Self.isHash($0) ? $0.lowercased() : $0 }) {
      if Self.isHash(rule), rule.utf8.count == 65,
        let digest = Bytes(hexadecimal: Bytes(rule.utf8).dropFirst())
      {
        ruleDigests.append(digest)
        continue
      }
      if ["reset", "resetpass", "nopass"].contains(rule.lowercased()) { ruleDigests = [] }
      try user?.apply(partOfRules: [Bytes(rule.utf8)])
      if ["reset", "alldbs", "resetdbs"].contains(rule.lowercased()) || rule.lowercased().hasPrefix("db=") {
        confined = nil
      }
      try confined?.apply(partOfRules: [Bytes(rule.utf8)])
    }
    try user?.checkOwnership()
    if !digests.isEmpty {
      user?.flags.remove(.noPassword)
      confined?.flags.remove(.noPassword)
    }
    guard digests.count + (user?.passwords.count ?? 0) <= User.passwordsMax else {
      throw CommandError(ACLRuleError.tooManyPasswords.text)
    }
  }

  /// The SHA-256 digests of all passwords, in an order that doesn't depend on the file's.
  package var digests: [Bytes] { Set(fileDigests + ruleDigests).sorted { $0.lexicographicallyPrecedes($1) } }

  package var isOn: Bool { user?.isOn == true }
  package var hasPasswordFile: Bool { !fileDigests.isEmpty }
  package var hasPassword: Bool { !digests.isEmpty || user?.passwords.isEmpty == false }

  /// The flags and rules as bytes; empty if the user must not exist.
  package var rulesContent: Bytes {
    var rules = user
    rules?.passwords = []
    return rules?.encoded() ?? []
  }

  /// Each password as bytes, and whether those are a digest that is quick to crack.
  package var passwordContents: [(bytes: Bytes, isSecret: Bool)] {
    digests.map { ($0, true) } + (user?.passwords ?? []).map { ($0.bytes, false) }
  }

  /// The feature level that the cluster needs to store the user.
  package var level: UInt8 {
    KeyValueMachine.level(of: .users([UserChange(name: name, expected: 0, user: user)]))
  }

  /// Whether this is `default`, and anonymous clients don't have all permissions.
  package var restrictsDefault: Bool {
    name == User.defaultName && user.map { !UserTable(only: $0).isOpen } == true
  }

  package var isAdministrator: Bool {
    guard let user, user.isOn, hasPassword else { return false }
    return UserTable(only: user)[name]?.userPermissions.isAdministrator == true
  }

  /// Returns whether a stored user has the declared flags and rules. It ignores passwords, whose hashes are slow to compare.
  package func hasSameRules(as current: User) -> Bool {
    guard var wanted = target(for: current) else { return false }
    wanted.generation = current.generation
    wanted.firstValidGeneration = current.firstValidGeneration
    wanted.passwords = current.passwords
    return wanted == current
  }

  /// Returns whether a login that a stored user accepts would be the same after the declared change.
  package func accepts(_ password: Bytes, for current: User) -> Bool {
    guard hasSameRules(as: current) else { return false }
    return current.hasNoPassword || declares(password)
      || current.passwords.allSatisfy { user?.passwords.contains($0) == true }
  }

  /// Returns whether a password is among ``digests``.
  package func declares(_ password: Bytes) -> Bool { digests.contains(SHA256Digest.of(password)) }

  /// Returns the change that a stored user needs; nil if it needs none.
  ///
  /// - Parameters:
  ///   - current: The stored user, if there is one.
  ///   - newSalt: The salt of new passwords, unless a stored one stays.
  ///   - scrypt: Returns the slow hash of one of ``digests`` with a salt.
  package func change(
    from current: User?, newSalt: Bytes, scrypt: @Sendable (Bytes, _ salt: Bytes) async throws -> Bytes
  ) async throws -> UserChange? {
    var wanted = target(for: current)
    wanted?.generation = current?.generation ?? 0
    wanted?.firstValidGeneration = current?.firstValidGeneration ?? 0
    // An unchanged password keeps its salt. Otherwise, every restart of a node would change the user.
    var known: [Bytes: PasswordHash] = [:]
    for digest in digests {
      for stored in current?.passwords ?? [] where known[digest] == nil {
        if try await scrypt(digest, stored.salt) == stored.digest { known[digest] = stored }
      }
    }
    // A login takes one hash for each salt.
    let salt = digests.compactMap { known[$0]?.salt }.first ?? newSalt
    for digest in digests {
      if known[digest] == nil { known[digest] = PasswordHash(salt + (try await scrypt(digest, salt))) }
      guard let hash = known[digest] else { preconditionFailure("a salt or a hash has the wrong length") }
      if wanted?.passwords.contains(hash) == false { wanted?.passwords.append(hash) }
    }
    if let current, Set(current.passwords) == Set(wanted?.passwords ?? []) {
      wanted?.passwords = current.passwords
    }
    return wanted == current ? nil : UserChange(name: name, expected: current?.generation ?? 0, user: wanted)
  }
}
