import RaftCore
import RaftKV

/// Generates a user who is limited to some commands, keys, channels or databases.
enum UserGenerator {
  static let login = Login(user: Bytes("app".utf8), generation: 1)

  static func user(_ random: inout FuzzRandom, at level: UInt8 = FeatureLevel.highest) -> User {
    func pattern() -> Bytes { Bytes(random.one(of: "*", "?*", "*s*", "[a-l]*", "c*").utf8) }
    var user = User(name: login.user)
    user.flags.formUnion([.on, .noPassword])
    user.commands = [
      "+@all", random.one(of: "-@dangerous", "-@write", "-set", "-publish", "-object|freq", "+get"),
    ]
    user.keys = [User.KeyRule(access: .all, pattern: pattern())]
    if random.isOne(in: 2) {
      user.keys.append(User.KeyRule(access: random.one(of: .read, .write), pattern: pattern()))
    }
    user.channels = [pattern()]
    if random.isOne(in: 3) {
      user.flags.remove(.allDatabases)
      user.databases = [PrepopulatedMachine.namespace]
      if level >= FeatureLevel.ofOwners, user.keys.count == 1 { user.flags.insert(.owner) }
    }
    if random.isOne(in: 4), let hash = PasswordHash(Bytes(repeating: 1, count: 48)) {
      user.passwords = [hash]
    }
    return user
  }

  /// Returns the entry that stores the user, or removes the user for nil.
  static func entry(_ user: User?, replacing generation: UInt64 = 0) -> KeyValueCommand {
    .users([UserChange(name: login.user, expected: generation, user: user)])
  }
}
