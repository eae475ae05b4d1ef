import RaftCore
import RaftStateMachine
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

private func loading(_ answer: String, padding: Int = 0) -> [String] {
  let code = "#!lua name=lib\nredis.register_function('who', function() return '\(answer)' end)"
  return ["FUNCTION", "LOAD", "REPLACE", code + String(repeating: " ", count: padding)]
}

private let calling = ["FCALL", "who", "0"]

@Suite("The owners of namespaces, and other confined users")
struct OwnerTests {
  @Test("every command declares the state that it touches")
  func declarations() {
    #expect(CommandTable.parts.filter { $0.touchedState == nil }.map(\.name) == [])
    #expect(TouchedState(of: "swapdb", hasKeys: false) == nil)
    #expect(TouchedState(of: "client|pause", hasKeys: false) == nil)
  }

  @Test("no rule gives an owner a command on the cluster, or a second namespace")
  func grants() throws {
    var log = MachineLog()
    try log.setUser("shop", "~* &* +@all -replconf +replconf|capa db=shop owner")
    let permissions = try #require(log.machine.users[Bytes("shop".utf8)]?.userPermissions)
    #expect(!permissions.isAdministrator)
    for line in ["CONFIG REWRITE", "ACL LOG", "SYNC", "REPLCONF capa eof", "NAMESPACES", "BGSAVE"] {
      let call = MachineLog.call("@shop " + line)
      #expect(
        permissions.denial(of: call.arguments, try #require(call.info), in: call.namespace) != nil, "\(line)")
    }
    for rule in ["alldbs", "db=blog", "resetdbs"] {
      #expect(throws: CommandError.self) { try log.setUser("shop", rule) }
    }
    #expect(log.run(["GET", "a"], as: "shop", in: "blog") == .error(PermissionDenial.database.text))
    let user = try #require(log.machine.users[Bytes("shop".utf8)]?.user)
    #expect(KeyValueMachine.level(of: .users([UserChange(name: user.name, expected: 0, user: user)])) == 11)
  }

  @Test("a confined user's library runs only for the users of its namespace", arguments: ["", "owner"])
  func functions(role: String) throws {
    var log = MachineLog()
    for name in ["shop", "blog"] { try log.setUser(name, "~* +@all db=\(name) \(role)") }
    try log.setUser("both", "~* +@all db=shop,blog")
    log.run(loading("shared"), as: "default")
    #expect(log.run(calling, as: "shop") == .bulk("shared"))

    #expect(log.run(loading("shop"), as: "shop") == .bulk("lib"))
    for var copy in [log, try log.restored()] {
      #expect(copy.run(calling, as: "shop") == .bulk("shop"))
      #expect(copy.run(calling, as: "blog") == .bulk("shared"))
      for name in ["default", "both"] { #expect(copy.run(calling, as: name, in: "shop") == .bulk("shared")) }
    }
    for words in [loading("both"), ["FUNCTION", "FLUSH"], ["FUNCTION", "DELETE", "lib"]] {
      #expect(log.run(words, as: "both", in: "shop") == .error(PermissionDenial.sharedFunctions.text))
    }
    #expect(log.run(["FUNCTION", "DELETE", "lib"], as: "blog") != .ok)
    #expect(log.run(["FUNCTION", "FLUSH"], as: "shop") == .ok)
    #expect(log.run(calling, as: "shop") == .bulk("shared"))
    #expect((log.run(["FUNCTION", "LIST"], as: "shop") == .array([])) == (role == "owner"))
  }

  @Test("below level 11, the log runs a confined user's change as before")
  func formerLevel() throws {
    var log = MachineLog(level: 10)
    try log.setUser("shop", "~* +@all db=shop")
    log.run(loading("shop"), as: "shop")
    #expect(log.run(calling, as: "default") == .bulk("shop"))
  }

  @Test("functions count toward their namespace's size, through flushes, failures and snapshots")
  func size() throws {
    var log = MachineLog()
    try log.addOwner(of: "shop")
    log.run(loading("shop", padding: 5_000), as: "shop")
    let bytes = try #require(log.record("shop")?.usage.bytes)
    #expect((5_000..<5_300).contains(bytes))
    log.run(["FUNCTION", "LOAD", "REPLACE", "#!lua name=lib\nerror('no')"], as: "shop")
    for name in ["shop", "default"] { log.run(["FLUSHALL"], as: name) }
    #expect(log.record("shop")?.usage.bytes == bytes)
    #expect(try log.restored().record("shop") == log.record("shop"))

    log.configure("shop", "maxmemory=4000 maxmemory-policy=allkeys-lru")
    #expect(
      log.run(["SET", "a", "b"], as: "shop") == .error(CommandError.full(namespace: Bytes("shop".utf8)).text))
    log.run(["FUNCTION", "FLUSH"], as: "shop")
    #expect(log.record("shop")?.usage.bytes == 0)
  }

  @Test("an owner's scripts are its own")
  func scripts() throws {
    var log = MachineLog()
    for name in ["shop", "blog"] { try log.addOwner(of: name) }
    guard case .bulk(let bytes) = log.run(["SCRIPT", "LOAD", "return 7"], as: "shop") else {
      Issue.record("the script isn't loaded")
      return
    }
    let digest = String(decoding: bytes, as: UTF8.self)
    for name in ["blog", "default"] {
      #expect(log.run(["SCRIPT", "EXISTS", digest], as: name) == .array([.integer(0)]))
      log.run(["EVAL", "return 8", "0"], as: name)
      log.run(["EVAL", "return 9", "0"], as: name)
      #expect(try log.restored().snapshot == log.snapshot)
      log.run(["SCRIPT", "FLUSH"], as: name)
    }
    #expect(log.run(["EVALSHA", digest, "0"], as: "shop") == .integer(7))
  }

  @Test("an owner's namespace is its only database", arguments: ["shop", "2"])
  func database(name: String) throws {
    var log = MachineLog()
    try log.addOwner(of: name)
    log.run("SET a other")
    log.run(["SET", "a", "own"], as: name)
    let outOfRange = Reply.error("ERR DB index is out of range: an owner has only database 0")
    #expect(log.run(["MOVE", "a", "2"], as: name) == outOfRange)
    #expect(log.run(["COPY", "a", "b", "DB", "0"], as: name) == .integer(1))
    let script = "redis.call('SELECT', 0) return redis.call('GET', 'b')"
    #expect(log.run(["EVAL", script, "0"], as: name) == .bulk("own"))
    #expect(log.run(["EVAL", "return redis.pcall('SELECT', 1)", "0"], as: name) == outOfRange)
    #expect(log.run(["FLUSHALL"], as: name) == .ok)
    #expect(log.run(["DBSIZE"], as: name) == .integer(0))
    #expect(log.run(["GET a", "DBSIZE"]) == [.bulk("other"), .integer(1)])
  }

  @Test("removing a namespace leaves the state as if it had never been there")
  func removal() throws {
    var log = MachineLog()
    try log.addOwner(of: "blog")
    log.run(loading("blog"), as: "blog")
    func pairs() -> [[Bytes]] {
      var found: [[Bytes]] = []
      log.machine.keyspace.backend.scan(from: [], to: nil) { key, value in
        let isTrace = [.removals, .latestCollection, .settings].contains(StoredTable(of: key))
        if !isTrace { found.append([key, value]) }
        return true
      }
      return found
    }
    let before = pairs()
    try log.addOwner(of: "shop")
    try log.setUser("reader", "~* +@read db=shop")
    log.configure("shop", "maxmemory=1000000")
    let members = (0..<600).map { "member-\($0)" }
    for words in [
      loading("shop"), ["EVAL", "return 1", "0"], ["SET", "a", "b", "EX", "99"], ["SADD", "s"] + members,
    ] {
      log.run(words, as: "shop")
    }
    let removal = NamespaceOperation(.remove, of: Bytes("shop".utf8)).command
    #expect(KeyValueMachine.level(of: removal) == 11)
    log.apply(.by(Login(user: Bytes("blog".utf8), generation: 1), removal))
    #expect(log.run(["DBSIZE"], as: "shop") == .integer(2))

    let library = Reply.array([.bulk("lib"), .array([.bulk("who")]), .null])
    let contents = Reply.array([.integer(2), .array([.bulk("reader"), .bulk("shop")]), .array([library])])
    #expect(log.apply(removal) == .replies([contents]))
    log.settle()
    #expect(pairs() == before)
    #expect(log.machine.notable.last?.text.hasPrefix("removed namespace \"shop\" with 2 users") == true)
  }

  @Test("a removed namespace's changes can't be watched any more, unlike those of others")
  func removedHistory() {
    var log = MachineLog()
    log.run(["@shop SET a secret", "@blog SET a public"])
    log.apply(NamespaceOperation(.remove, of: Bytes("shop".utf8)).command)
    func count(in namespace: String, from index: UInt64) -> Int? {
      let filter = KeyFilter(namespace: Bytes(namespace.utf8), key: [], isPrefix: true)
      let query = ChangeQuery(filter: filter, position: HistoryPosition(index: index), bytesMax: 1_000)
      return if case .changes(let page) = log.machine.read(.changes(query)) { page.items.count } else { nil }
    }
    #expect(
      [count(in: "shop", from: 1), count(in: "shop", from: 2), count(in: "blog", from: 1)] == [nil, 1, 1])
  }

  @Test("removing the namespace of default switches that user off")
  func removalOfDefault() throws {
    var log = MachineLog()
    try log.setUser("root", "~* &* +@all")
    try log.setUser("default", "db=shop owner")
    let removal = NamespaceOperation(.remove, of: Bytes("shop".utf8)).command
    log.apply(.by(Login(user: Bytes("root".utf8), generation: 1), removal))
    #expect(log.machine.users.entry(for: .anonymous) == nil)
  }

  @Test("the audit log has the changes of functions, but not a library that is loaded again")
  func audit() throws {
    var log = MachineLog()
    try log.addOwner(of: "shop")
    for words in [loading("a"), loading("a"), loading("b"), ["FUNCTION", "DELETE", "lib"]] {
      log.run(words, as: "shop")
    }
    let expected = [
      "added library \"lib\" to", "replaced library \"lib\" in", "deleted library \"lib\" from",
    ]
    #expect(
      log.machine.notable.filter { $0.kind == .functions }.map(\.text)
        == expected.map { "\($0) the functions of namespace \"shop\": user \"shop\"" })
  }
}
