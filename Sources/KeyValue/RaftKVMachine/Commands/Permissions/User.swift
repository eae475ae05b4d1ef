import RaftCore
import RaftStateMachine

/// A user's stored passwords and rules.
///
/// Layout, integers little-endian: version (1 byte, 1), flags (1: 1 on, 2 no password, 4 and 8 Redis's
/// `sanitize-payload` and its opposite, 16 all databases, 32 owner, 64 explicit), generation (8), lowest valid generation
/// of a login (8), and name. Lists of passwords, command rules, key patterns, channel patterns, and databases follow,
/// each with a 4-byte length. Each key pattern has its access (1 byte) before it.
package struct User: ByteCodable, Hashable {
  /// The properties of a user besides its rules.
  package struct Flags: OptionSet, Hashable {
    package let rawValue: UInt8

    package init(rawValue: UInt8) { self.rawValue = rawValue }

    package static let on = Flags(rawValue: 1)
    package static let noPassword = Flags(rawValue: 2)
    package static let sanitized = Flags(rawValue: 4)
    package static let unsanitized = Flags(rawValue: 8)
    package static let allDatabases = Flags(rawValue: 16)
    /// The user sees its only database as a server of its own. It needs feature level 11.
    package static let owner = Flags(rawValue: 32)
    /// An admin has said that `default` needs no password. It needs feature level 12.
    package static let explicit = Flags(rawValue: 64)
  }

  /// The access to keys that a pattern grants.
  package struct KeyAccess: OptionSet, Hashable {
    package let rawValue: UInt8

    package init(rawValue: UInt8) { self.rawValue = rawValue }

    package static let read = KeyAccess(rawValue: 1)
    package static let write = KeyAccess(rawValue: 2)
    package static let all: KeyAccess = [.read, .write]
  }

  package struct KeyRule: Hashable {
    package var access: KeyAccess
    package var pattern: Bytes

    package init(access: KeyAccess, pattern: Bytes) { (self.access, self.pattern) = (access, pattern) }
  }

  private static let version: UInt8 = 1
  package static let commandRulesMax = 512
  package static let defaultName = Bytes("default".utf8)

  package var name: Bytes
  package var flags: Flags = [.allDatabases]
  package var passwords: [PasswordHash] = []
  /// The command rules, such as `+@read`, applied in order. The first one is `+@all` or `-@all`.
  package var commands = ["-@all"]
  package var keys: [KeyRule] = []
  package var channels: [Bytes] = []
  /// The allowed databases by name, unless all are allowed.
  package var databases: [Bytes] = []
  /// The revision of the last change.
  package var generation: UInt64 = 0
  /// The lowest generation of a valid login. Since earlier logins, the user was off, or a different user had
  /// this name.
  package var firstValidGeneration: UInt64 = 0

  /// Creates a user without any permissions.
  package init(name: Bytes) { self.name = name }

  /// The user `default` before its first change. It needs no password, and has all permissions.
  package static let untouchedDefault: User = {
    var user = User(name: defaultName)
    user.flags = [.on, .noPassword, .allDatabases]
    user.commands = ["+@all"]
    user.keys = [KeyRule(access: .all, pattern: [UInt8(ascii: "*")])]
    user.channels = [[UInt8(ascii: "*")]]
    return user
  }()

  package var isOn: Bool { flags.contains(.on) }
  package var hasNoPassword: Bool { flags.contains(.noPassword) }
  /// The only namespace that the user may use; nil if it may use several, or none.
  package var soleNamespace: Bytes? {
    flags.contains(.allDatabases) || databases.count != 1 ? nil : databases[0]
  }
  /// The same for an owner; nil for other users.
  package var ownedNamespace: Bytes? { flags.contains(.owner) ? soleNamespace : nil }

  package func encode(into writer: inout ByteWriter) {
    writer.write(Self.version)
    writer.write(flags.rawValue)
    writer.write(generation)
    writer.write(firstValidGeneration)
    writer.write(name)
    Self.write(passwords.map(\.bytes), into: &writer)
    Self.write(commands.map { Bytes($0.utf8) }, into: &writer)
    Self.write(keys.map { [$0.access.rawValue] + $0.pattern }, into: &writer)
    Self.write(channels, into: &writer)
    Self.write(databases, into: &writer)
  }

  static func write(_ list: [Bytes], into writer: inout ByteWriter) {
    writer.write(UInt32(list.count))
    for item in list { writer.write(item) }
  }

  /// Reads the value back. Unknown rules are rejected, because skipping one could grant more permissions than
  /// intended.
  package init(from reader: inout ByteReader) throws(MalformedBytes) {
    guard try reader.readUInt8() == Self.version else {
      throw MalformedBytes("a user of a later version", offset: reader.offset - 1)
    }
    flags = Flags(rawValue: try reader.readUInt8())
    generation = try reader.readUInt64()
    firstValidGeneration = try reader.readUInt64()
    name = try reader.readBytes()
    passwords = []
    for item in try Self.list(from: &reader) {
      guard let password = PasswordHash(item) else {
        throw MalformedBytes("a damaged password", offset: reader.offset)
      }
      passwords.append(password)
    }
    commands = try Self.list(from: &reader).map { String(decoding: $0, as: UTF8.self) }
    guard commands.count <= Self.commandRulesMax,
      commands.allSatisfy({ ACLRuleCommands(rule: $0) != nil })
    else {
      throw MalformedBytes("an ACL command rule is unknown to this version", offset: reader.offset)
    }
    keys = try Self.list(from: &reader).compactMap { item in
      item.first.map { KeyRule(access: KeyAccess(rawValue: $0), pattern: Bytes(item.dropFirst())) }
    }
    channels = try Self.list(from: &reader)
    databases = try Self.list(from: &reader)
  }

  static func list(from reader: inout ByteReader) throws(MalformedBytes) -> [Bytes] {
    var list: [Bytes] = []
    for _ in 0..<(try reader.readCount(elementBytes: 4)) { list.append(try reader.readBytes()) }
    return list
  }
}

/// A change to one user. It applies only if the user is unchanged since the change was prepared.
///
/// Layout: name, expected generation (8 bytes), whether the user exists afterwards (1), and the new user if
/// so.
public struct UserChange: ByteCodable, Hashable {
  /// The name.
  package var name: Bytes
  /// The generation that the user must still have; 0 if the user must not exist.
  package var expected: UInt64
  /// The new user; nil to remove it.
  package var user: User?

  package init(name: Bytes, expected: UInt64, user: User?) {
    self.name = name
    self.expected = expected
    self.user = user
  }

  public func encode(into writer: inout ByteWriter) {
    writer.write(name)
    writer.write(expected)
    writer.write(user != nil)
    user?.encode(into: &writer)
  }

  public init(from reader: inout ByteReader) throws(MalformedBytes) {
    name = try reader.readBytes()
    expected = try reader.readUInt64()
    user = try reader.readBool() ? try User(from: &reader) : nil
  }
}

extension User {
  /// The feature level that the log needs for this user. Version 0.3 can't read a rule with a later command.
  var level: UInt8 {
    guard !flags.contains(.explicit) else { return FeatureLevel.ofLimitedDefault }
    guard !flags.contains(.owner) else { return FeatureLevel.ofOwners }
    return commands.map(ACLRuleCommands.level).filter { $0 > 5 }.max() ?? 2
  }
}
