import RaftCore
import RaftKV

/// Generates the users of a cluster with an admin, in which a team owns a namespace, and the split by which that team leaves.
enum TeamGenerator {
  static let namespace = PrepopulatedMachine.namespace
  static let owner = Login(user: Bytes("owner".utf8), generation: .max - 1)
  static let teammate = Login(user: namespace + ".worker".utf8, generation: .max - 1)
  /// Everybody who sends requests.
  static let logins = [owner, teammate, UserGenerator.login, .anonymous]

  /// Returns the entry that adds the admin and the owner.
  static func founding(_ random: inout FuzzRandom) -> KeyValueCommand {
    var admin = User.untouchedDefault
    admin.name = Bytes("admin".utf8)
    let users = [protected(admin), member(owner, &random)]
    return .users(users.map { UserChange(name: $0.name, expected: 0, user: $0) })
  }

  /// Returns an entry by which the owner helps itself. It often asks for more than it may have.
  static func selfService(among users: UserTable, _ random: inout FuzzRandom) -> KeyValueCommand {
    guard !random.isOne(in: 4) else {
      let setting: ClusterSetting = random.one(of: .evictionPolicy, .keepVersions, .dataLimit)
      return .by(owner, .configure([NamespaceSettingChange(setting, of: namespace, to: 2)]))
    }
    var user = member(teammate, &random)
    if random.isOne(in: 2), let own = users[owner.user]?.user {
      (user.commands, user.keys) = (own.commands + ["-del"], own.keys)
    }
    let expected = users.expectedGeneration(of: user.name)
    return .by(owner, .users([UserChange(name: user.name, expected: expected, user: user)]))
  }

  /// Returns the steps of a split, as its parent or its child sees them.
  static func split(_ random: inout FuzzRandom) -> [Split] {
    let labels = [String(decoding: namespace, as: UTF8.self)]
    let split = Split(id: 1, of: ClusterID(1), by: "team", from: "main", labels: labels, members: [])
    let ending: [Split.Phase] = random.one(
      of: [.moved], [.moved], [.taken], [.abandoned], [.forced, .contested])
    return ([.frozen] + ending).map(split.entering)
  }

  /// Commands that reach beyond their keys, which the other generators seldom combine with such users.
  static let wideCommands = CommandExamples.commands(
    """
    flushall; move text 0; move text 1; copy text b DB 1; publish channel m; sort list BY w*; function flush
    select 1; monitor; psubscribe c*; watch text; config set maxmemory 1; acl setuser other; namespaces
    """)

  private static func member(_ login: Login, _ random: inout FuzzRandom) -> User {
    var user = protected(UserGenerator.user(&random))
    (user.name, user.databases) = (login.user, [namespace])
    user.flags.remove(.allDatabases)
    user.flags.insert(.owner)
    return user
  }

  private static func protected(_ user: User) -> User {
    var user = user
    user.flags.remove(.noPassword)
    user.passwords = [PasswordHash(Bytes(repeating: 1, count: 48))].compactMap { $0 }
    return user
  }
}
