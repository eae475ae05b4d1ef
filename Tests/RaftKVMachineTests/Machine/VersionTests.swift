import RaftCore
import RaftKVModel
import RaftStateMachine
import RaftStore
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

extension MachineLog {
  /// Runs an operation on versions. A key that ends with `*` stands for a prefix.
  @discardableResult
  mutating func reply(
    to action: VersionOperation.Action, _ key: String, at point: VersionPoint? = nil,
    in namespace: String = "default",
    as user: String? = nil, _ adjust: (inout VersionOperation) -> Void = { _ in }
  ) -> Reply {
    var operation = VersionOperation(
      action, of: Bytes(key.utf8.prefix { $0 != 0x2A }), in: Bytes(namespace.utf8))
    (operation.isPrefix, operation.from) = (key.hasSuffix("*"), point)
    adjust(&operation)
    let login = user.map { Login(user: Bytes($0.utf8), generation: 1) } ?? .anonymous
    if operation.isWrite, case .replies(let replies) = apply(login.marking(.run([operation.call]))) {
      return replies[0]
    }
    guard case .replies(let replies) = machine.read(login.marking(.run([operation.call]))) else {
      return .null
    }
    return replies[0]
  }

  @discardableResult
  mutating func answer(
    to action: VersionOperation.Action, _ key: String, at point: VersionPoint? = nil,
    in namespace: String = "default",
    _ adjust: (inout VersionOperation) -> Void = { _ in }
  ) throws -> VersionAnswer {
    let reply = reply(to: action, key, at: point, in: namespace, adjust)
    guard case .bulk(let bytes) = reply else { throw CommandError("\(reply)") }
    return try VersionAnswer(decoding: bytes)
  }

  /// Returns each version as its command and its value.
  fileprivate mutating func versions(of key: String) throws -> [String] {
    try answer(to: .list, key).rows[0].versions.map {
      [$0.command, $0.value?.payload ?? Bytes("-".utf8)].map { String(decoding: $0, as: UTF8.self) }.joined(
        separator: " ")
    }
  }

  fileprivate static func keeping(_ count: Int, after lines: [String] = []) -> MachineLog {
    var log = MachineLog()
    for line in lines { log.run(line) }
    log.configure("default", "keep-versions=\(count)")
    return log
  }

  fileprivate mutating func runEach(_ lines: String...) { for line in lines { run(line) } }
  fileprivate func holds(_ text: String) -> Bool { snapshot.firstRange(of: Bytes(text.utf8)) != nil }
  fileprivate var now: VersionPoint { .revision(revision) }
}

@Suite("Versions of keys")
struct VersionTests {
  @Test("every way of changing a key makes one")
  func changes() throws {
    var log = MachineLog.keeping(20, after: ["SET k 0"])
    log.runEach(
      "SET k 1", "INCR k", "EVAL redis.call('append','k','0') 0", "RENAME k other", "RENAME other k")
    log.apply(.put(namespace: MachineLog.namespace, key: [0x6B], value: Bytes("[]".utf8)))
    log.runEach("PEXPIRE k 5")
    log.time += 10
    log.apply(.tick)
    log.runEach("HSET k f v", "HSET k g v", "MSET k 3 j 4", "FLUSHALL")
    #expect(
      try log.versions(of: "k") == [
        " 0", "set 1", "incr 2", "append 20", "rename -", "rename 20", "put []", "pexpire []", "expired -",
        "hset ",
        "mset 3", "flushall -",
      ])
    let all = try log.answer(to: .list, "k").rows[0].versions
    #expect(
      all[0].date == 0 && all[1].user == User.defaultName && all[8].user.isEmpty && all[8].date == 1_005)
    try NamespaceRecount.check(log.machine)
  }

  @Test("only the last ones are kept, and an earlier moment is an error")
  func count() throws {
    var log = MachineLog.keeping(3)
    let start = log.now
    for number in 1...5 { log.run("SET k \(number)") }
    #expect(try log.versions(of: "k") == ["set 3", "set 4", "set 5"])
    let refused = try log.answer(to: .read, "k", at: start)
    #expect(refused.refusal == .notKept && refused.rows[0].versions[0].revision == log.revision - 2)
    #expect(try log.answer(to: .read, "never", at: start).refusal == nil)
    #expect(try log.answer(to: .read, "never", at: .date(999)).refusal == .notKept)
    #expect(try log.answer(to: .read, "k", at: .revision(99)).refusal == .notReached)
    log.configure("default", "keep-versions=1")
    #expect(try log.versions(of: "k") == ["set 5"])
    log.configure("default", "keep-versions=")
    #expect(try log.answer(to: .list, "k").refusal == .turnedOff)
    var plain = MachineLog(revision: log.revision - 3)
    plain.run("SET k 5")
    #expect(
      log.snapshot == plain.snapshot
        && log.machine.keyspace.countedBytes == plain.machine.keyspace.countedBytes)
  }

  @Test("a flush writes the same whatever the number of keys, and can be reverted", arguments: [3, 3_000])
  func flush(keys: Int) throws {
    var log = MachineLog()
    log.run((0..<keys).map { "SET k\($0) \($0)" })
    log.configure("default", "keep-versions=2")
    log.settle()
    let (before, bytes) = (log.now, try #require(log.record("default")).usage.versionBytes)
    log.run("FLUSHDB")
    #expect(try #require(log.record("default")).usage.versionBytes - bytes == 57)
    #expect(try log.answer(to: .revert, "*", at: before).count == UInt64(keys))
    #expect(log.run(["DBSIZE", "GET k2"]) == [.integer(Int64(keys)), .bulk("2")])
    try NamespaceRecount.check(log.machine)
  }

  @Test("a flush before all values are copied leaves no guess")
  func earlyFlush() throws {
    var log = MachineLog()
    log.run((0..<5_000).map { "SET k\($0) \($0)" })
    log.configure("default", "keep-versions=5")
    let before = log.now
    log.runEach("SET k999 new", "FLUSHDB")
    #expect(try log.versions(of: "k999") == [" 999", "set new", "flushdb -"])
    for key in ["*", "k998"] { #expect(try log.answer(to: .revert, key, at: before).refusal == .notKept) }
  }

  @Test("a revert changes all keys or none")
  func revert() throws {
    var log = MachineLog.keeping(
      3, after: ["SET a/1 old", "SET a/2 old PX 9000", "SET b old", "HSET a/h f v"])
    let good = log.now
    log.runEach("SET a/1 new", "DEL a/2", "SET a/3 new", "SET b new")
    let seen = try log.answer(to: .compare, "a/*", at: good)
    #expect(seen.rows.map { $0.key?.last } == [0x31, 0x32, 0x33])
    log.run("SET a/4 late")
    let state = log.snapshot
    #expect(
      try log.answer(to: .revert, "a/*", at: good) { $0.unchangedSince = seen.revision }.refusal == .changed)
    #expect(try log.answer(to: .revert, "a/h", at: good).refusal == .otherType)
    #expect(log.snapshot == state)
    log.time += 500
    let done = try log.answer(to: .revert, "a/*", at: good)
    #expect(done.count == 4 && done.skipped == 1)
    #expect(
      log.run(["MGET a/1 a/2 a/3 a/4 b", "PTTL a/2", "HLEN a/h"]) == [
        .array([.bulk("old"), .bulk("old"), .null, .null, .bulk("new")]), .integer(9_000), .integer(1),
      ])
    #expect(try log.versions(of: "a/1") == [" old", "set new", "revert old"])
    log.runEach("SET a/2 x", "SET a/1 x")
    #expect(try log.answer(to: .revert, "a/*", at: good).refusal == .notKept)
    #expect(log.run("GET a/1") == .bulk("x"))
  }

  @Test("erasing leaves only the current value, and a deleted key's versions go after 30 days")
  func removal() throws {
    var log = MachineLog.keeping(9)
    log.runEach("SET k leaked", "SET k current", "SET gone deleted", "DEL gone")
    #expect(try log.answer(to: .erase, "k").count == 1)
    #expect(try log.versions(of: "k") == ["set current"] && !log.holds("leaked"))
    let before = VersionPoint.revision(log.revision - 2)
    log.runEach("FLUSHDB", "SET stays here")
    for (days, isKept): (UInt64, Bool) in [(29, true), (2, false)] {
      log.time += days * 86_400_000
      log.apply(.tick)
      log.settle()
      #expect(log.holds("deleted") == isKept && log.holds("current") == isKept && log.holds("gone") == isKept)
      #expect(try log.answer(to: .read, "gone", at: before).refusal == (isKept ? nil : .notKept))
      try NamespaceRecount.check(log.machine)
    }
    #expect(try log.versions(of: "stays") == ["set here"])
    #expect(log.machine.read(.clock) == .clock(now: log.time, nextExpiry: nil))
  }

  @Test("at the namespace's limit, the oldest go first, and they never make it full")
  func limit() throws {
    var log = MachineLog.keeping(100)
    log.configure("default", "maxmemory=20000")
    let value = String(repeating: "v", count: 1_000)
    for number in 0..<40 {
      #expect(log.run("SET k\(number / 20) \(value)\(number)") == .ok)
      #expect(try #require(log.record("default")).usage.bytes <= 20_000)
    }
    #expect(try log.versions(of: "k0").count == 1)
    #expect(try (10..<20).contains(log.versions(of: "k1").count))
    var count = 0
    while log.run("SET more\(count) \(value)") == .ok { count += 1 }
    #expect(count == 18 && log.record("default")?.usage.versionBytes == 0)
    #expect(log.run("DEL k0 k1") == .integer(2))
    try NamespaceRecount.check(log.machine)
  }

  @Test("the limit spares a key that was the first, but whose old versions are displaced")
  func limitAfterOverwrites() throws {
    var log = MachineLog.keeping(3)
    let value = String(repeating: "v", count: 1_000)
    for key in ["a", "b", "b", "b", "a", "a", "a"] { log.run("SET \(key) \(value)") }
    let bytes = try #require(log.record("default")).usage.bytes
    log.configure("default", "maxmemory=\(bytes - 1_500)")
    log.settle()
    #expect(try [log.versions(of: "a").count, log.versions(of: "b").count] == [3, 1])
    try NamespaceRecount.check(log.machine)
  }

  @Test("an eviction drops a key with its versions")
  func eviction() throws {
    var log = MachineLog.keeping(9)
    log.set(.evictionPolicy, EvictionPolicy.volatileTTL.rawValue)
    log.runEach("SET k first", "SET k second EX 99", "SET stays v")
    let before = log.now
    log.evict(below: 1)
    #expect(try log.versions(of: "k").isEmpty && !log.holds("first") && !log.holds("second"))
    #expect(try log.answer(to: .read, "k", at: before).refusal == .notKept)
    #expect(try log.answer(to: .read, "stays", at: before).refusal == nil)
    try NamespaceRecount.check(log.machine)
  }

  @Test("copying a long string is charged, although the change is short")
  func charges() {
    var log = MachineLog.keeping(2, after: ["SETRANGE k 1000000 x", "SETBIT k 0 1"])
    log.set(.workLimit, 10)
    let script = "EVAL for_i=1,200_do_redis.call('setbit','k',i,1)_end 0"
    #expect(log.run(script).isOver(.workLimit))
    log.configure("default", "keep-versions=0")
    #expect(log.run(script) == .null)
  }

  @Test("reading them takes the right to read the key, and changing them the right to change it")
  func permissions() throws {
    var log = MachineLog.keeping(9, after: ["SET app/k 1", "SET secret 1"])
    let start = log.now
    log.runEach("SET app/k 2", "SET secret 2")
    try log.setUser("reader", "%R~app/* +get")
    try log.setUser("half", "%R~* ~app/* +@all")
    try log.addOwner(of: "other")
    let cases: [(String, VersionOperation.Action, String, Bool)] = [
      ("reader", .list, "app/k", true), ("reader", .compare, "app/*", true),
      ("reader", .read, "secret", false),
      ("reader", .compare, "*", false), ("reader", .revert, "app/k", false),
      ("reader", .erase, "app/k", false),
      ("other", .list, "app/k", false), ("other", .revert, "*", false), ("half", .revert, "*", false),
      ("half", .erase, "secret", false), ("half", .revert, "app/*", true),
    ]
    for (user, action, key, isAllowed) in cases {
      let reply = log.reply(to: action, key, at: start, as: user)
      let isDenied = if case .error(let text) = reply { CommandError(text).isAboutPermission } else { false }
      #expect(isDenied != isAllowed, "\(user) \(action) \(key): \(reply)")
    }
    #expect(log.run(["MGET", "app/k", "secret"], as: "half") == .array([.bulk("1"), .bulk("2")]))
  }

  @Test("the list of truncated commands names a revert")
  func words() {
    var operation = VersionOperation(.revert, of: [0x61], in: MachineLog.namespace)
    (operation.isPrefix, operation.from) = (true, .revision(7))
    #expect(operation.call.inWords?.words == ["revert", "--to", "7", "--prefix", "a"].map { Bytes($0.utf8) })
  }

  @Test("at a full cluster, they take the room of their key's oldest")
  func fullCluster() throws {
    let long = String(repeating: "x", count: 300)
    var log = MachineLog.keeping(20, after: ["@other SET k \(long)"])
    log.runEach(
      "SET k 1 EX 9", "SET k 2 EX 9", "SET k 3 EX 9", "SET long \(long)", "SET short 1", "SET once 1")
    let full = KeyValueCommand.run([InternalOperationCall.limitVersions(.exhausted).call])
    #expect(KeyValueMachine.level(of: full) == 13)
    log.apply(full)
    log = try log.restored()
    log.run("EXPIRE k 8")
    #expect(try log.versions(of: "k") == ["set 2", "set 3", "expire 3"])
    log.runEach("DEL k", "DEL once")
    #expect(try log.versions(of: "k") == ["set 3", "expire 3", "del -"])
    #expect(try log.versions(of: "once") == ["set 1", "del -"])
    for target in ["short", "new"] {
      let before = log.now
      log.run("RENAME \(target == "short" ? "long" : "short") \(target)")
      #expect(try log.versions(of: target) == [" " + long])
      #expect(try log.answer(to: .read, target, at: before).refusal == .notKept)
    }
    // Its node has found room for this write.
    log.run("SET once \(long)")
    #expect(try log.versions(of: "once") == ["set 1", "del -", "set " + long])
    log.configure("other", "keep-versions=20")
    log.settle()
    #expect(log.record("other")?.usage.versionBytes == 0)
    try NamespaceRecount.check(log.machine)
  }

  @Test(
    "they grow in the reserved room of a namespace", arguments: [("maxmemory=", 1), ("maxmemory=1mb", 2)])
  func reservedRoom(limit: String, count: Int) throws {
    var log = MachineLog.keeping(20)
    log.configure("default", limit)
    log.run("SET k 1")
    log.apply(.run([InternalOperationCall.limitVersions(.reserved).call]))
    log.run("EXPIRE k 9")
    #expect(try log.versions(of: "k").count == count)
  }

  @Test("a log below level 12 has neither the setting nor the operations")
  func level() {
    var log = MachineLog()
    log.level = 11
    let change = NamespaceSettingChange(.keepVersions, of: MachineLog.namespace, to: 5)
    let erase = VersionOperation(.erase, of: [], in: MachineLog.namespace).call
    for command: KeyValueCommand in [.configure([change]), .run([erase])] {
      #expect(KeyValueMachine.level(of: command) == 12)
      guard case .replies(let replies) = log.apply(command), case .error? = replies.first else {
        Issue.record("\(command) has run")
        continue
      }
    }
    #expect(log.record("default") == nil)
  }
}
