import RaftCore
import RaftDigest
import RaftKVMachine
import RaftText

/// The reason why a rule is invalid, in the words of Redis.
package struct ACLRuleError: Error, Hashable {
  package var text: String

  static let syntax = ACLRuleError(text: "Syntax error")
  static let unknownCommand = ACLRuleError(text: "Unknown command or category name in ACL")
  static let allKeys = ACLRuleError(
    text:
      "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any effect. "
      + "Try 'resetkeys' to start with an empty list of patterns")
  static let allChannels = ACLRuleError(
    text:
      "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any "
      + "effect. Try 'resetchannels' to start with an empty list of channels")
  static let badHash = ACLRuleError(
    text: "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters")
  static let noSuchPassword = ACLRuleError(
    text: "The password you are trying to remove from the user does not exist")
  static let tooManyPasswords = ACLRuleError(text: "a user has at most \(User.passwordsMax) passwords")
  static let tooManyRules = ACLRuleError(
    text: "a user has at most \(User.commandRulesMax) rules for commands")
  static let namedDatabase = ACLRuleError(
    text: "select| must be followed by a database number; to allow a namespace, use db=NAME")
  package static let noMemory = ACLRuleError(text: "there is no memory to hash a password")
  static let selector = ACLRuleError(text: "selectors are not supported")
}

extension User {
  static let passwordsMax = 8
  private static let rulesMax = 1_000

  /// Applies the rules of `ACL SETUSER` in order. Each password takes about a tenth of a second.
  ///
  /// - Throws: ``CommandError`` that names the first invalid rule. Discard the user in that case.
  package mutating func apply(_ rules: some Collection<Bytes>) throws(CommandError) {
    try apply(partOfRules: rules)
    try checkOwnership()
  }

  /// Applies rules as the owner of a namespace means them, if one is given. To an owner, that namespace is the whole server,
  /// and database 0. So a user that it creates or resets gets that namespace, and sees it as the owner does.
  package mutating func apply(_ rules: [Bytes], asOwnerOf namespace: Bytes?) throws(CommandError) {
    guard let namespace else { return try apply(rules) }
    let isNew = generation == 0 || rules.contains { $0.lowered == "reset" }
    try apply(partOfRules: rules)
    // The log refuses whatever still leads out of the namespace.
    guard isNew || flags.contains(.owner), !rules.contains(where: { $0.lowered == "noowner" }),
      databases.allSatisfy({ $0 == namespace || $0 == NumberedDatabases.first })
    else { return }
    (databases, flags) = ([namespace], flags.subtracting(.allDatabases).union(.owner))
  }

  /// Applies some rules of a longer list, after which the caller must call ``checkOwnership()``.
  mutating func apply(partOfRules rules: some Collection<Bytes>) throws(CommandError) {
    guard rules.count <= Self.rulesMax else {
      throw CommandError("ERR ACL SETUSER takes at most \(Self.rulesMax) rules at a time")
    }
    var passwords = 0
    for rule in rules {
      if let mark = rule.first, "><#!".utf8.contains(mark) { passwords += 1 }
      do throws(ACLRuleError) {
        guard passwords <= 2 * Self.passwordsMax else { throw .tooManyPasswords }
        try apply(rule)
      } catch {
        let shown = String(decoding: rule.prefix(256), as: UTF8.self)
        throw CommandError("ERR Error in ACL SETUSER modifier '\(shown)': \(error.text)")
      }
    }
  }

  /// Between the rules of one list, an owner may have any number of namespaces, as in `owner resetdbs db=shop`.
  func checkOwnership() throws(CommandError) {
    guard !flags.contains(.owner) || ownedNamespace != nil else {
      throw CommandError(
        "ERR an owner must have exactly one namespace: give 'resetdbs db=NAME', or 'noowner' for a user with several"
      )
    }
  }

  private mutating func apply(_ rule: Bytes) throws(ACLRuleError) {
    let rest = Bytes(rule.dropFirst())
    switch rule.first {
    case UInt8(ascii: ">"): return try add(sha256: SHA256Digest.of(rest))
    case UInt8(ascii: "<"): return try remove(sha256: SHA256Digest.of(rest))
    case UInt8(ascii: "#"): return try add(hash: rest)
    case UInt8(ascii: "!"): return try remove(hash: rest)
    case UInt8(ascii: "~"): return try add(rest, .all)
    case UInt8(ascii: "%"): return try addWithAccess(rest)
    case UInt8(ascii: "&"): return try add(channel: rest)
    case UInt8(ascii: "+"), UInt8(ascii: "-"): return try change(commands: rule)
    case UInt8(ascii: "("): throw .selector
    case nil: return
    default: break
    }
    if rule.prefix(3).lowered == "db=" { return try add(databases: rule.dropFirst(3)) }
    switch rule.lowered {
    case "on": flags.insert(.on)
    case "off": flags.remove(.on)
    case "nopass": (passwords, flags) = ([], flags.union(.noPassword))
    case "resetpass": (passwords, flags) = ([], flags.subtracting(.noPassword))
    case "sanitize-payload": flags = flags.subtracting(.unsanitized).union(.sanitized)
    case "skip-sanitize-payload": flags = flags.subtracting(.sanitized).union(.unsanitized)
    case "allkeys": keys = Self.untouchedDefault.keys
    case "resetkeys": keys = []
    case "allchannels": channels = Self.untouchedDefault.channels
    case "resetchannels": channels = []
    case "allcommands": commands = ["+@all"]
    case "nocommands": commands = ["-@all"]
    case "alldbs": (databases, flags) = ([], flags.union(.allDatabases))
    case "resetdbs": (databases, flags) = ([], flags.subtracting(.allDatabases))
    case "owner": flags.insert(.owner)
    case "noowner": flags.remove(.owner)
    case "clearselectors": break
    case "reset":
      let former = self
      self = User(name: name)
      flags.insert(.sanitized)
      (generation, firstValidGeneration) = (former.generation, former.firstValidGeneration)
    default: throw .syntax
    }
  }

  // MARK: - Passwords

  /// Reads the hexadecimal digits of a password. They are its SHA-256 digest, as in Redis, or the salt and
  /// digest, as in `ACL LIST`.
  private static func read(hash: Bytes) throws(ACLRuleError) -> Bytes {
    let digits = hash.allSatisfy { (0x30...0x39).contains($0) || (0x61...0x66).contains($0) }
    guard digits, [64, 96].contains(hash.count), let bytes = Bytes(hexadecimal: hash[...]) else {
      throw .badHash
    }
    return bytes
  }

  private mutating func add(hash: Bytes) throws(ACLRuleError) {
    let bytes = try Self.read(hash: hash)
    guard let password = PasswordHash(bytes) else { return try add(sha256: bytes) }
    try add(password)
  }

  /// Adds a password. All passwords of a user share a salt, so duplicates are detected, and a login needs
  /// only one digest.
  private mutating func add(sha256: Bytes) throws(ACLRuleError) {
    let salt = passwords.last?.salt ?? PasswordHashing.random(PasswordHash.saltBytes)
    guard let password = PasswordHash(sha256: sha256, salt: salt) else { throw .noMemory }
    try add(password)
  }

  private mutating func add(_ password: PasswordHash) throws(ACLRuleError) {
    flags.remove(.noPassword)
    guard !passwords.contains(password) else { return }
    guard passwords.count < Self.passwordsMax else { throw .tooManyPasswords }
    passwords.append(password)
  }

  private mutating func remove(hash: Bytes) throws(ACLRuleError) {
    let bytes = try Self.read(hash: hash)
    guard let password = PasswordHash(bytes) else { return try remove(sha256: bytes) }
    guard let position = passwords.firstIndex(of: password) else { throw .noSuchPassword }
    passwords.remove(at: position)
  }

  private mutating func remove(sha256: Bytes) throws(ACLRuleError) {
    guard let password = password(sha256: sha256) else { throw .noSuchPassword }
    passwords.removeAll { $0 == password }
  }

  /// Returns the password with a SHA-256 digest, or nil if the user has no such password. This computes one
  /// digest per salt.
  package func password(sha256: Bytes) -> PasswordHash? {
    var tried: [PasswordHash] = []
    for password in passwords {
      if !tried.contains(where: { $0.salt == password.salt }) {
        guard let hashed = PasswordHash(sha256: sha256, salt: password.salt) else { return nil }
        tried.append(hashed)
      }
      if tried.contains(where: {
        $0.salt == password.salt && PasswordHashing.areEqual($0.digest, password.digest)
      }) {
        return password
      }
    }
    return nil
  }

  // MARK: - Keys, channels, databases

  private static let everything: Bytes = [UInt8(ascii: "*")]

  private static func check(_ pattern: Bytes) throws(ACLRuleError) {
    guard !pattern.contains(where: { $0 == 0 || $0 == 0x20 || (0x09...0x0D).contains($0) }) else {
      throw .syntax
    }
  }

  private mutating func add(_ pattern: Bytes, _ access: KeyAccess) throws(ACLRuleError) {
    guard keys != Self.untouchedDefault.keys else {
      // A duplicate rule that allows everything is harmless.
      if pattern == Self.everything, access == .all { return }
      throw .allKeys
    }
    try Self.check(pattern)
    if pattern == Self.everything, access == .all {
      keys = Self.untouchedDefault.keys
      return
    }
    if let position = keys.firstIndex(where: { $0.pattern == pattern }) {
      keys[position].access.formUnion(access)
    } else {
      keys.append(KeyRule(access: access, pattern: pattern))
    }
  }

  private mutating func addWithAccess(_ text: Bytes) throws(ACLRuleError) {
    guard keys != Self.untouchedDefault.keys else { throw .allKeys }
    guard let mark = text.firstIndex(of: UInt8(ascii: "~")), mark > 0 else { throw .syntax }
    var access: KeyAccess = []
    for letter in text[..<mark].keyword.uppercased() {
      switch letter {
      case "R": access.insert(.read)
      case "W": access.insert(.write)
      default: throw .syntax
      }
    }
    try add(Bytes(text[(mark + 1)...]), access)
  }

  private mutating func add(channel pattern: Bytes) throws(ACLRuleError) {
    guard channels != Self.untouchedDefault.channels else {
      if pattern == Self.everything { return }
      throw .allChannels
    }
    try Self.check(pattern)
    if pattern == Self.everything {
      channels = Self.untouchedDefault.channels
      return
    }
    if !channels.contains(pattern) { channels.append(pattern) }
  }

  private mutating func add(databases names: ArraySlice<UInt8>) throws(ACLRuleError) {
    try Self.check(Bytes(names))
    let words = names.split(separator: UInt8(ascii: ","), omittingEmptySubsequences: false)
    let named = words.compactMap { NamespaceName.stored(NamespaceName.unescaped($0)) }
    guard named.count == words.count else { throw .syntax }
    flags.remove(.allDatabases)
    for name in named where !databases.contains(name) { databases.append(name) }
  }

  // MARK: - Commands

  private mutating func change(commands rule: Bytes) throws(ACLRuleError) {
    let word = rule.keyword.lowercased()
    let name = String(word.dropFirst())
    guard let target = ACLRuleCommands(rule: word) else { throw .unknownCommand }
    // First arguments ignore case, so `+select|shop` would open the namespace SHOP too.
    if case .firstArgument(let argument, of: "select") = target, Int(argument) == nil { throw .namedDatabase }
    if name == "@all" {
      commands = [word]
      return
    }
    // A later rule replaces the earlier ones that it covers. If it then changes nothing, it's left out.
    commands.removeAll { $0.dropFirst() == name || $0.dropFirst().hasPrefix(name + "|") }
    if case .commands = target,
      AllowedCommandSet(rules: commands) == AllowedCommandSet(rules: commands + [word])
    {
      return
    }
    guard commands.count < Self.commandRulesMax else { throw .tooManyRules }
    commands.append(word)
  }
}

extension User {
  /// Whether a user can have a name.
  package static func isName(_ name: Bytes) -> Bool {
    (1...256).contains(name.count) && !name.contains { $0 == 0 || $0 == 0x20 || (0x09...0x0D).contains($0) }
  }
}
