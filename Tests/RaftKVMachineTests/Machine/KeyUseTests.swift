import RaftCore
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

extension MachineLog {
  fileprivate init(policy: EvictionPolicy) {
    self.init()
    set(.evictionPolicy, policy.rawValue)
  }

  @discardableResult
  fileprivate func ask(_ lines: [String]) -> [Reply] {
    if case .replies(let replies) = machine.read(.run(lines.map(Self.call))) { replies } else { [] }
  }

  fileprivate var report: KeyValueCommand {
    .run([InternalOperationCall.counted(machine.use.takeReads(counting: true) {}).call])
  }

  fileprivate mutating func pass(seconds: UInt64) {
    time += 1_000 * seconds
    apply(.tick)
  }
}

@Suite("How recently and how often keys are used")
struct KeyUseTests {
  @Test("all nodes count the reads of each, once, on the scale of Redis")
  func frequency() {
    var nodes = [MachineLog(policy: .allKeysLFU), MachineLog(policy: .allKeysLFU)]
    for node in nodes.indices {
      nodes[node].run(["SET new v", "SET once v", "SET hot v", "SET written v", "INCR n", "INCR n"])
    }
    nodes[0].ask(["GET once"] + Array(repeating: "GET hot", count: 1_000))
    let questions = ["new", "once", "hot", "n"].map { "OBJECT FREQ \($0)" }
    let expected = [5, 6, 19, 6].map { Reply.integer($0) }
    #expect(nodes[0].ask(questions) == expected)
    let report = nodes[0].report
    for node in nodes.indices {
      nodes[node].apply(report)
      #expect(nodes[node].ask(questions) == expected)
    }
    nodes[1].pass(seconds: 185)
    nodes[1].run("SET written again")
    #expect(
      nodes[1].ask(["OBJECT FREQ hot", "OBJECT FREQ new", "OBJECT FREQ written"])
        == [16, 2, 6].map { .integer($0) })
  }

  @Test(
    "a counter falls by one each minute, however often its key is used",
    arguments: [1, 5, 50, 100] as [UInt64])
  func decay(interval: UInt64) {
    for isLogged in [false, true] {
      var log = MachineLog(policy: .allKeysLFU)
      log.run("SET k v")
      log.ask(Array(repeating: "GET k", count: 2_000))
      log.apply(log.report)
      #expect(log.ask(["OBJECT FREQ k"]) == [.integer(25)])
      // No entry tells the time before a read does.
      for _ in 0..<300 / interval {
        log.time += 1_000 * interval
        if isLogged { log.run("GET k") } else { log.ask(["GET k"]) }
        log.apply(log.report)
      }
      // Five minutes take five steps. A step takes about 180 uses here, so reading once a second gives two back.
      #expect(log.ask(["OBJECT FREQ k"]) == [.integer(interval == 1 ? 22 : 20)])
    }
  }

  @Test("a key that was hot and is now rarely read goes before one that is read often")
  func formerlyHot() {
    var table = KeyAccessTable()
    table.note(1, at: 1, adding: 2_000)
    for step in UInt64(1)...360 {
      table.note(step + 1, atSeconds: 5 * step)
      table.note(1, at: step + 1, adding: 1)
      table.note(2, at: step + 1, adding: 5)
    }
    #expect(table.use(of: 1).count < table.use(of: 2).count)
  }

  @Test("the table keeps revisions of any size, also while it grows", arguments: [1, 44, 46, 52] as [UInt64])
  func largeRevisions(bits: UInt64) {
    var table = KeyAccessTable()
    let (first, digests) = (UInt64(1) << bits, UInt64(1)...100)
    table.note(first, atSeconds: 1_800_000_000)
    for digest in digests { table.note(digest, at: first + digest) }
    #expect(digests.map(table.lastUse) == digests.map { first + $0 })
  }

  @Test("a key is idle since its last read or write, if the policy follows that")
  func idleTime() {
    var log = MachineLog(policy: .allKeysLRU)
    log.run(["SET read v", "SET left v"])
    log.pass(seconds: 30)
    log.ask(["GET read"])
    #expect(log.ask(["OBJECT IDLETIME read"]) == [.integer(0)])
    log.apply(log.report)
    log.pass(seconds: 12)
    #expect(log.ask(["OBJECT IDLETIME read", "OBJECT IDLETIME left"]) == [.integer(12), .integer(42)])
    log.configure("default", "maxmemory-policy=noeviction")
    #expect(log.ask(["OBJECT IDLETIME left"]) == [.integer(0)])
  }

  @Test("the log never sees what only one node knows", arguments: [EvictionPolicy.allKeysLRU, .allKeysLFU])
  func logged(policy: EvictionPolicy) throws {
    var log = MachineLog(policy: policy)
    log.run("SET k v")
    log.ask(Array(repeating: "GET k", count: 100))
    log.pass(seconds: 30)
    var fresh = try log.restored()
    for word in ["FREQ", "IDLETIME"] {
      let lines = ["OBJECT \(word) k", "EVAL return_redis.call('OBJECT','\(word)','k') 0"]
      #expect(log.run(lines, marks: .transaction) == fresh.run(lines, marks: .transaction))
    }
  }

  @Test("only the namespaces whose policy follows use cause reports")
  func reports() throws {
    var log = MachineLog()
    log.configure("1", "maxmemory-policy=allkeys-lru")
    log.run(["SET k v", "@1 SET k v"])
    log.ask(["GET k", "@1 GET k", "GET k"])
    log.run("@1 SET logged v")
    log.apply(try #require(LoggedReadQuery(.get(namespace: [0x31], key: Bytes("logged".utf8)))).command)
    #expect(log.machine.use.takeReads {} == [KeyAccessTable.digest(namespace: [0x31], key: [0x6B])])
  }

  @Test("a scan of many times the limit displaces the popular keys under LRU, and not under LFU")
  func scans() throws {
    var kept: [Reply] = []
    for policy in ["allkeys-lru", "allkeys-lfu"] {
      var log = MachineLog()
      log.configure("default", "maxmemory-policy=\(policy)")
      log.run((0..<400).map { "SET \($0 < 200 ? "hot" : "old"):\($0) v" })
      log.configure("default", "maxmemory=\(try #require(log.record("default")).usage.bytes)")
      for _ in 0..<3 { log.run((0..<200).map { "GET hot:\($0)" }) }
      for batch in 0..<100 {
        log.run((0..<20).map { "SET s:\(10_000 + 20 * batch + $0) v" })
        log.evictFromNamespaces()
      }
      kept.append(log.run("EXISTS " + (0..<200).map { "hot:\($0)" }.joined(separator: " ")))
    }
    #expect(kept == [.integer(0), .integer(200)])
  }

  @Test("old times stay right to a thirtieth of their age")
  func oldTimes() {
    var times = RevisionTimes()
    for second in UInt64(1)...100_000 { times.note(10 * second, at: 1_700_000_000 + second) }
    for age: UInt64 in [0, 59, 1_000, 5_000, 40_000, 99_000] {
      #expect((age...age + age / 30).contains(times.seconds(since: 10 * (100_000 - age) + 3, at: times.now)))
    }
  }
}
