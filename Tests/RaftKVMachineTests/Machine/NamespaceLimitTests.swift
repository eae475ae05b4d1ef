import RaftCore
import RaftKVModel
import RaftStateMachine
import RaftTestSupport
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

extension MachineLog {
  /// Creates a log whose namespace 1 has the keys `a` and `list`, and is beyond its limit.
  fileprivate static func withFullNamespace(policy: String = "noeviction") -> MachineLog {
    var log = MachineLog()
    log.run(["@1 SET a 1", "@1 RPUSH list \(String(repeating: "x", count: 2_000))", "SET other 1"])
    log.configure("1", "maxmemory=1000 maxmemory-policy=\(policy)")
    return log
  }
}

@Suite("The limits of a namespace")
struct NamespaceLimitTests {
  private let full = Reply.error("OOM command not allowed when used memory > 'maxmemory' of namespace \"1\".")

  @Test(
    "a full namespace rejects only its own writes, until it has room",
    arguments: ["noeviction", "volatile-lru", ""])
  func rejection(policy: String) {
    var log = MachineLog.withFullNamespace(policy: policy)
    #expect(log.run(["@1 SET b 1", "SET b 1", "@2 SET b 1", "@1 GET a"]) == [full, .ok, .ok, .bulk("1")])
    #expect(log.run(["@1 DEL list", "@1 SET b 1"]) == [.integer(1), .ok])
    #expect(log.machine.keyspace.figures.activity[Bytes("1".utf8)].rejected == 1)
  }

  @Test(
    "no way adds data to a full namespace",
    arguments: [
      "MOVE other 1", "COPY other other DB 1", "@1 EVAL return_redis.call('SET','other',1) 0",
      "EVAL redis.call('SELECT',1)_return_redis.call('SET','other',1) 0",
      "@1 EVAL #!lua\nreturn_redis.call('DEL','a') 0",
    ])
  func ways(line: String) {
    var log = MachineLog.withFullNamespace()
    guard case .error(let text) = log.run(line), case .error(let expected) = full else {
      Issue.record("it has run")
      return
    }
    #expect(text.hasPrefix(expected))
    #expect(log.run(["@1 DBSIZE", "GET other"]) == [.integer(2), .bulk("1")])
  }

  @Test("a script may go on after its first write, and so release a lock or move a job")
  func scripts() {
    var log = MachineLog.withFullNamespace()
    #expect(log.run("@1 EVAL redis.call('DEL','a')_return_redis.call('SET','b',1) 0") == .ok)
  }

  @Test("a transaction runs whole, or not at all")
  func transactions() {
    var log = MachineLog.withFullNamespace()
    let lines = ["INCR other", "@1 DEL a", "@1 SET b 1"]
    #expect(log.run(lines, marks: .transaction) == [full, full, full, full])
    let inGroup =
      [KeyValueCall.transaction(of: 3)] + (lines + ["GET other", "@1 GET a"]).map(MachineLog.call)
    #expect(log.apply(.run(inGroup)) == .replies([full, full, full, full, .bulk("1"), .bulk("1")]))
    #expect(log.run(["COPY other other DB 1", "DEL other"], marks: .transaction) == [full, full, full])
    #expect(log.run(["@1 COPY a copy DB 0", "GET other"]) == [.integer(1), .bulk("1")])
    log.run("@1 DEL list")
    let crossing = ["@1 SET long \(String(repeating: "x", count: 2_000))", "@1 SET b 1", "MOVE other 1"]
    #expect(
      log.run(crossing + ["@1 EVAL return_redis.call('SET','c',1) 0"], marks: .transaction) == [
        .ok, .ok, .integer(1), .ok,
      ])
  }

  @Test("a JSON client can delete in a full namespace, and a batch that adds data changes nothing")
  func changes() {
    var log = MachineLog.withFullNamespace()
    let (one, key) = (Bytes("1".utf8), Bytes("a".utf8))
    let batch = [MachineLog.namespace, one].map { KeyChange(namespace: $0, key: key, action: .add(1)) }
    #expect(log.apply(.change(batch)) == .replies([full]))
    #expect(log.apply(.put(namespace: one, key: key, value: one)) == .replies([full]))
    #expect(log.apply(.delete(namespace: one, key: key)) == .done)
    #expect(log.run(["EXISTS a", "@1 EXISTS a"]) == [.integer(0), .integer(0)])
  }

  @Test("settings survive FLUSHALL, a restart and a snapshot, and leave no trace once they are reset")
  func lifetime() throws {
    var log = MachineLog.withFullNamespace()
    log.run(["FLUSHALL", "@1 SET long \(String(repeating: "x", count: 2_000))"])
    log = try log.restored()
    log.machine = KeyValueMachine(backend: log.machine.keyspace.backend)
    #expect(log.run("@1 SET b 1") == full)
    log.configure("1", "maxmemory= maxmemory-policy=")
    #expect(log.run("@1 SET b 1") == .ok)
    #expect(log.machine.keyspace.namespaces.isEmpty)
    #expect(KeyValueMachine(backend: log.machine.keyspace.backend).keyspace.namespaces.isEmpty)
  }

  @Test("a namespace can have a lower or a higher limit on replies and work than the cluster", .tags(.slow))
  func budgets() {
    var log = MachineLog()
    let loop = "EVAL for_i=1,3e6_do_end 0"
    for prefix in ["", "@1 ", "@2 "] { log.run("\(prefix)SET long \(String(repeating: "x", count: 5_000))") }
    log.set(.replyLimit, 4_000)
    log.set(.workLimit, 5)
    log.configure("1", "reply-limit=8000 work-limit=5s")
    log.configure("2", "reply-limit=2000 work-limit=1ms")
    #expect(log.run("GET long").isOver(.replyLimit) && log.run(loop).isOver(.workLimit))
    #expect(!log.run("@1 GET long").isOverBudget && log.run("@1 " + loop) == .null)
    #expect(log.machine.read(.run([MachineLog.call("@1 GET long")])) == .replies([log.run("@1 GET long")]))
    #expect(
      "\(log.run("@2 GETRANGE long 0 3000"))".contains(
        "2000 bytes, set by raftnode config set reply-limit --namespace"))
    // Another namespace's higher limit doesn't carry over.
    #expect(log.run(["@1 EXISTS long", "GET long"])[1].isOverBudget)
    #expect(log.run(["@1 EXISTS long", loop])[1].isOverBudget)
  }

  @Test("CONFIG SET changes the cluster, unless the selected namespace has its own value")
  func selected() {
    var log = MachineLog()
    log.configure("1", "maxmemory-policy=allkeys-lru")
    func set(_ change: SettingChange, in namespace: String) -> KeyValueOutcome {
      log.apply(.run([.set([change], selecting: Bytes(namespace.utf8))]))
    }
    let policy = SettingChange(.evictionPolicy, to: EvictionPolicy.allKeysLRU.rawValue)
    #expect("\(set(policy, in: "1"))".contains("raftnode config set maxmemory-policy VALUE --namespace 1"))
    #expect(log.machine.settings.policy == .noEviction)
    #expect(set(SettingChange(.dataLimit, to: 1 << 30), in: "1") == .replies([.ok]))
    #expect(set(policy, in: "2") == .replies([.ok]))
  }

  @Test("only so many namespaces have settings, and a change beyond that has no effect")
  func countLimit() {
    var log = MachineLog()
    func changes(_ numbers: Range<Int>, to limit: Int?) -> [NamespaceSettingChange] {
      numbers.map { NamespaceSettingChange(.dataLimit, of: Bytes("n\($0)".utf8), to: limit) }
    }
    let count = NamespaceSettings.countMax
    #expect(log.apply(.configure(changes(0..<count, to: 9))) == .replies([.ok]))
    let before = log.snapshot
    #expect(
      "\(log.apply(.configure(changes(count - 1..<count + 1, to: 7))))".contains("at most 1024 namespaces"))
    #expect(log.snapshot == before)
    #expect(
      log.apply(.configure(changes(0..<1, to: nil) + changes(count..<count + 1, to: 7))) == .replies([.ok]))
  }

  @Test(
    "the new settings need level 10, and do nothing below it",
    arguments: [
      KeyValueCommand.configure([NamespaceSettingChange(.dataLimit, of: [0x31], to: 1)]),
      .set([SettingChange(.databases, to: 64)]), .set([SettingChange(.evictionPolicy, to: 6)]),
      .run([InternalOperationCall.start([SettingChange(.databases, to: 64)]).call]),
    ])
  func levels(command: KeyValueCommand) {
    var log = MachineLog(level: 9)
    log.apply(.tick)
    let before = log.snapshot
    log.apply(command)
    #expect(KeyValueMachine.level(of: command) == 10 && log.snapshot == before)
  }

  @Test("a large namespace is measured in steps, while it changes", .tags(.slow))
  func measuring() throws {
    var log = MachineLog()
    log.run(
      (0..<3_000).map { "SET k\($0) v EX 99" }
        + (0..<3_000).map { "SADD set \(String(repeating: "m", count: 700))\($0)" })
    log.configure("default", "maxmemory=1gb")
    var steps = 0
    while log.record("default")?.isMeasured == false {
      log.run(["SET a\(steps) v", "SET z\(steps) v EX 9", "DEL k\(steps) k99\(steps)", "SPOP set 50"])
      try NamespaceRecount.check(log.machine)
      log = try log.restored()
      log.apply(.tick)
      steps += 1
    }
    try NamespaceRecount.check(log.machine)
    #expect(steps >= 2)
  }

  @Test("more databases can be selected, moved to, and listed")
  func databases() {
    var log = MachineLog()
    log.run(["SET a 1 EX 9", "SET b 1"])
    log.run("@40 SET earlier 1")
    #expect(log.run("MOVE a 62") == .error("ERR DB index is out of range"))
    log.set(.databases, 64)
    #expect(
      log.run(["MOVE a 62", "EVAL redis.call('SELECT',62)_return_redis.call('INCR','c') 0"]) == [
        .integer(1), .integer(1),
      ])
    #expect(log.run("MOVE b 64") == .error("ERR DB index is out of range"))
    let listed = log.machine.keyspace.figures.databases.map { [$0.number, $0.keys, $0.expiring] }
    #expect(listed == [[0, 1, 0], [40, 1, 0], [62, 2, 1]])
  }
}
