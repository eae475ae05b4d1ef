import RaftCore
import RaftKVSupport
import RaftStateMachine
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

/// A salted hash, which takes no time to compute.
private func hash(_ digit: Character) -> String { "#" + String(repeating: digit, count: 96) }

extension MachineLog {
  /// Has an admin, two teams, and in `shop` a narrower owner.
  fileprivate static func teams(level: UInt8 = FeatureLevel.highest) throws -> MachineLog {
    var log = MachineLog(level: level)
    for name in ["shop", "blog"] { try log.setUser(name, "\(hash("0")) ~* &* +@all db=\(name) owner") }
    try log.setUser("shop.junior", "\(hash("0")) ~app:* %R~* &news +@all -flushall db=shop owner")
    // Once there is an admin, the user default can't add others.
    try log.setUser("root", "\(hash("0")) ~* &* +@all")
    try #require(log.machine.users.all.count == 5)
    return log
  }

  fileprivate mutating func error(of command: KeyValueCommand, by author: String) -> String? {
    switch apply(.by(Login(user: Bytes(author.utf8), generation: 1 << 60), command)) {
    case .made, .replies([.ok]): nil
    case .replies(let replies): "\(replies)"
    case let other: "\(other)"
    }
  }

  /// Proposes the result of some rules as it is, like a node that checks nothing. Without rules, it removes the user.
  fileprivate mutating func change(_ name: String, _ rules: String?, by author: String) throws -> String? {
    var user = machine.users[Bytes(name.utf8)]?.user ?? User(name: Bytes(name.utf8))
    try user.apply((rules ?? "").utf8.split(separator: 0x20).map { Bytes($0) })
    let change = UserChange(name: user.name, expected: user.generation, user: rules == nil ? nil : user)
    return error(of: .users([change]), by: author)
  }

  fileprivate mutating func set(_ setting: ClusterSetting, _ number: Int?, of name: String, by author: String)
    -> String?
  {
    error(of: .configure([NamespaceSettingChange(setting, of: Bytes(name.utf8), to: number)]), by: author)
  }
}

@Suite("What the log lets an owner change")
struct SelfServiceTests {
  @Test(
    "an owner changes its password, and manages narrower users",
    arguments: [
      ("shop", "shop", "resetpass \(hash("1"))"), ("shop", "shop.junior", nil),
      ("shop", "shop.junior", "+flushall"),
      ("shop", "shop.new", "on \(hash("1")) ~* &* +@all db=shop owner"),
      ("shop.junior", "shop.new", "on ~app:a* %R~b &news +@read +select|0 db=shop owner"),
    ] as [(String, String, String?)])
  func allowed(author: String, name: String, rules: String?) throws {
    var log = try MachineLog.teams()
    let before = log.machine.users
    #expect(try log.change(name, rules, by: author) == nil)
    #expect(log.machine.users != before)
    log = try MachineLog.teams(level: 11)
    #expect(try log.change(name, rules, by: author) != nil)
  }

  @Test(
    "an owner widens nobody, and touches no other team",
    arguments: [
      ("shop", "shop", "noowner"), ("shop", "shop", "resetdbs db=blog"), ("shop", "shop", "nopass"),
      ("shop", "shop", "resetpass"), ("shop", "shop", "off"), ("shop", "shop", nil), ("shop", "blog", nil),
      ("shop", "blog", "resetdbs db=shop"), ("shop", "root", hash("1")), ("shop", "default", "db=shop owner"),
      ("shop", "new", "on db=shop owner"), ("shop", "shop.a.b", "on db=shop owner"),
      ("shop", "shop.new", "on"),
      ("shop", "shop.new", "on +info db=shop"), ("shop", "shop.new", "on db=blog owner"),
      ("shop", "shop.new", "on nopass db=shop owner"), ("shop.junior", "shop.junior", "+flushall"),
      ("shop.junior", "shop", hash("1")), ("shop.junior", "shop", nil),
      ("shop.junior", "shop.new", "+@write db=shop owner"), ("shop.junior", "shop.new", "~a* db=shop owner"),
      ("shop.junior", "shop.new", "+flushall|async db=shop owner"),
      ("shop.junior", "shop.new", "&n* db=shop owner"),
    ] as [(String, String, String?)])
  func refused(author: String, name: String, rules: String?) throws {
    var log = try MachineLog.teams()
    let before = log.machine.users
    #expect(try log.change(name, rules, by: author)?.contains("NOPERM") == true)
    #expect(log.machine.users == before)
  }

  @Test("whatever an owner grants, its users may send no request that it may not")
  func randomGrants() throws {
    let rules = [
      "+@all", "+@read", "+@write", "-flushall", "-@dangerous", "+set", "%R~*", "~app:*", "~a*", "&*",
      "&news",
    ]
    let requests = [
      "FLUSHALL", "SET app:1 1", "SET a 1", "GET b", "PUBLISH news 1", "PUBLISH other 1", "SYNC",
    ]
    var (log, random, granted) = (try MachineLog.teams(), RandomSource(seed: 1), 0)
    for _ in 0..<100 {
      let chosen = (0..<3).map { _ in rules[Int(random.next() % UInt64(rules.count))] }
      // A pattern after `&*` is an error of the rules.
      guard
        let refusal = try? [
          log.change("shop.new", "reset on db=shop owner " + chosen.joined(separator: " "), by: "shop.junior")
        ],
        refusal == [nil]
      else { continue }
      granted += 1
      for call in requests.map({ MachineLog.call("@shop " + $0) }) {
        let info = try #require(call.info)
        let allowed = ["shop.new", "shop.junior"].map {
          log.machine.users[Bytes($0.utf8)]?.userPermissions.denial(
            of: call.arguments, info, in: call.namespace) == nil
        }
        #expect(allowed != [true, false], "\(chosen)")
      }
    }
    #expect(granted > 5)
  }

  @Test("an admin can withhold self-service, and no team fills the table of users")
  func limits() throws {
    var log = try MachineLog.teams()
    let errors = try (0..<100).map {
      try log.change("blog.\($0)", "on \(hash("1")) db=blog owner", by: "blog")
    }
    #expect(errors[20] == nil && errors[99]?.contains("8192 bytes") == true)
    #expect(try log.change("blog.0", nil, by: "blog") == nil)
    #expect(try log.change("shop", "-acl|setuser -config|set", by: "root") == nil)
    #expect(try log.change("shop", hash("1"), by: "shop")?.contains("NOPERM") == true)
    #expect(log.set(.keepVersions, 5, of: "shop", by: "shop")?.contains("NOPERM") == true)
  }

  @Test("an owner chooses three settings of its own namespace", arguments: NamespaceSettings.supported)
  func settings(_ setting: ClusterSetting) throws {
    var (log, old) = (try MachineLog.teams(), try MachineLog.teams(level: 11))
    let (number, isAllowed) = (setting.range.upperBound, OwnerAuthority.settings.contains(setting))
    #expect(log.set(setting, number, of: "blog", by: "shop")?.contains("NOPERM") == true)
    #expect((log.set(setting, number, of: "shop", by: "shop") == nil) == isAllowed)
    #expect(try log.restored().record("shop")?.settings[setting] == (isAllowed ? number : nil))
    #expect((log.set(setting, nil, of: "shop", by: "shop") == nil) == isAllowed)
    #expect(old.set(setting, number, of: "shop", by: "shop") != nil)
  }

  @Test("only a namespace with a limit may evict less than the cluster")
  func eviction() throws {
    var log = try MachineLog.teams()
    #expect(
      log.error(
        of: .set([SettingChange(.evictionPolicy, to: EvictionPolicy.allKeysLRU.rawValue)]), by: "root") == nil
    )
    #expect(log.set(.dataLimit, 1 << 20, of: "blog", by: "root") == nil)
    for policy in EvictionPolicy.allCases {
      let isWeaker = policy == .noEviction || policy.isVolatile
      #expect((log.set(.evictionPolicy, policy.rawValue, of: "shop", by: "shop") != nil) == isWeaker)
      #expect(log.set(.evictionPolicy, policy.rawValue, of: "blog", by: "blog") == nil)
    }
    #expect(log.set(.keepVersions, 5, of: "shop", by: "shop")?.contains("NOPERM") == true)
    #expect(log.set(.keepVersions, 5, of: "blog", by: "blog") == nil)
  }

  @Test(
    "an owner can't touch a confined user whose commands reach the whole cluster",
    arguments: ["+config|set", "+acl|deluser", "+acl|getuser", "+client|kill", "+bgsave"])
  func wider(rule: String) throws {
    var log = try MachineLog.teams()
    #expect(try log.change("ops", "on \(hash("1")) ~* +@read db=shop \(rule)", by: "root") == nil)
    #expect(try log.change("ops", nil, by: "shop")?.contains("NOPERM") == true)
    #expect(try log.change("ops", "-@all +@read", by: "root") == nil)
    #expect(try log.change("ops", nil, by: "shop") == nil)
  }
}
