import RaftCore
import RaftStateMachine
import RaftStore
import Synchronization
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("Settings of the cluster")
struct ClusterSettingTests {
  @Test("a first value counts only for a setting that was never set, and only from level 7 on")
  func firstValues() {
    var log = MachineLog()
    let first = [SettingChange(.dataLimit, to: 5 << 20), SettingChange(.evictionPolicy, to: 1)]
    let command = KeyValueCommand.run([InternalOperationCall.start(first).call])
    #expect(KeyValueMachine.level(of: command) == 7)
    log.level = 6
    log.apply(command)
    #expect(log.machine.settings == ClusterSettings())
    log.set(.dataLimit, 0)
    log.level = 7
    log.apply(command)
    #expect(log.machine.settings[.dataLimit] == 0 && log.machine.settings.policy == .allKeysLRU)
  }

  @Test("values are read as Redis reads them, and shown so that they can be read again")
  func texts() throws {
    let cases: [(ClusterSetting, String, Int?)] = [
      (.dataLimit, "100mb", 100 << 20), (.dataLimit, "2G", 2_000_000_000), (.dataLimit, "0", 0),
      (.dataLimit, "-1", nil),
      (.dataLimit, "", nil), (.dataLimit, "9999999999999999gb", nil), (.workLimit, "50ms", 50),
      (.workLimit, "2s", 2_000),
      (.workLimit, "0", nil), (.evictionPolicy, "ALLKEYS-LRU", 1), (.evictionPolicy, "lru", nil),
      (.notices, "", 0),
      (.notices, "AA", 1), (.notices, "?", nil),
    ]
    for (setting, text, number) in cases {
      #expect((try? setting.number(of: Bytes(text.utf8))) == number, "\(text)")
    }
    for setting in ClusterSetting.allCases {
      for number in [setting.standard, setting.range.lowerBound, setting.range.upperBound] {
        #expect(try setting.number(of: Bytes(setting.text(of: number).utf8)) == number)
      }
    }
  }

  @Test("they are part of snapshots, survive FLUSHALL, and are undone with their transaction")
  func stored() throws {
    var log = MachineLog()
    log.set(.workLimit, 1)
    log.run("FLUSHALL")
    let change = InternalOperationCall.set([SettingChange(.dataLimit, to: 7)]).call
    log.apply(.run([change, MachineLog.call("EVAL while_true_do_end 0")], marks: .transaction))
    #expect(!log.machine.settings.isSet(.dataLimit))
    log.apply(.run([change], marks: .transaction))
    var copy = KeyValueMachine()
    try copy.restore(from: log.snapshot)
    #expect(copy.settings == log.machine.settings)
    #expect([copy.settings[.workLimit], copy.settings[.dataLimit]] == [1, 7])
    #expect(KeyValueMachine(backend: log.machine.keyspace.backend).settings == copy.settings)
  }

  @Test("a number out of range is neither applied nor restored")
  func outOfRange() {
    var log = MachineLog()
    log.set(.workLimit, .max)
    #expect(log.machine.settings == ClusterSettings())
    #expect(!StoredSettings.isReadable(StoredSettings.key(of: .workLimit), Bytes(repeating: 0x7F, count: 8)))
  }

  @Test("changing them needs the right to CONFIG SET, but evicting needs no user")
  func userPermissions() {
    var log = MachineLog()
    var admin = User.untouchedDefault
    admin.name = Bytes("admin".utf8)
    let users = [admin, User(name: User.defaultName)]
    log.apply(.users(users.map { UserChange(name: $0.name, expected: 0, user: $0) }))
    log.set(.workLimit, 1)
    #expect(log.machine.settings == ClusterSettings())
    let eviction = EvictionBatch(revision: log.revision, bytes: 1, victims: [])
    #expect(log.apply(.run([InternalOperationCall.evict(eviction).call])) == .done)
  }

  @Test("the default allows a hundred times the work of version 0.3")
  func defaultWork() {
    #expect(WorkMeter(ClusterSettings()).unitsLeft == 100 * WorkMeter().unitsLeft)
    var log = MachineLog()
    #expect(log.run("EVAL local_s=0_for_i=1,100000_do_s=s+i_end_return_s 0") == .integer(5_000_050_000))
  }

  @Test("results depend neither on the limit nor on the work done before")
  func unitsOnlyReject() {
    func outcome(limit: Int, before: String) -> ([Reply], Bytes) {
      var log = MachineLog()
      log.run(["SADD e " + (0..<200).map { "\($0)" }.joined(separator: " "), "MSET a 1 b 2 c 3 d 4 e2 5 f 6"])
      log.run(["COPY e gone", "DEL gone"])
      log.machine.settings[.workLimit] = limit
      let replies = log.run([
        before, "SPOP e 3", "SPOP e", "RANDOMKEY", "RANDOMKEY", "COPY e gone", "DEL gone",
      ])
      log.run(["COPY e gone"])
      log.run(["DEL gone", before])
      return (Array(replies.dropFirst()), log.snapshot)
    }
    #expect(outcome(limit: 50, before: "GET a") == outcome(limit: 5_000, before: "SMEMBERS e"))
  }

  @Test("a command that is nearly rejected claims and removes the same as one that is far from it")
  func unitsDoNotSteer() {
    var log = MachineLog()
    log.run(
      ["XGROUP CREATE x g 0 MKSTREAM"] + (1...60).map { "XADD x \($0) f v" } + [
        "XREADGROUP GROUP g a STREAMS x >"
      ])
    log.run("ZADD z " + (0..<1_200).map { "\($0) m\($0)" }.joined(separator: " "))
    for line in ["XAUTOCLAIM x g b 0 0 JUSTID", "ZREMRANGEBYRANK z 0 1099"] {
      var (generous, tight) = (log, log)
      let reply = generous.run(line)
      // The first command leaves just enough of the budget.
      let limit = generous.machine.keyspace.meter.units * 50 / WorkMeter.unitsMax + 2
      let spare = WorkMeter.unitsMax * limit / 50 - generous.machine.keyspace.meter.units
      tight.machine.settings[.workLimit] = limit
      let waste =
        "EXISTS"
        + String(repeating: " n", count: spare / (WorkMeter.lookupUnits + WorkMeter.wordUnits + 1) - 2)
      #expect(tight.run([waste, line]) == [.integer(0), reply])
      #expect(tight.snapshot == generous.snapshot)
    }
  }

  @Test(
    "in one entry, a further call of a stored script costs the same for any length, and sees its header and removal"
  )
  func repeatedScripts() throws {
    let costs = try [2_000, 40_000].map { length in
      var log = MachineLog()
      let script =
        "#!lua_flags=no-writes\nreturn_redis.pcall('set','a',1)_--" + String(repeating: "x", count: length)
      guard case .bulk(let digest) = log.run("SCRIPT LOAD \(script)") else { throw CommandError("no digest") }
      let line = "EVALSHA \(String(decoding: digest, as: UTF8.self)) 0"
      let refusal = log.run(line)
      let once = log.machine.keyspace.meter.units
      #expect(log.run([line, line]) == [refusal, refusal] && "\(refusal)".contains("read-only"))
      let cost = log.machine.keyspace.meter.units - once
      #expect("\(log.run([line, "SCRIPT FLUSH", line])[2])".contains("NOSCRIPT"))
      return cost
    }
    #expect(costs[0] == costs[1])
  }

  @Test("the default limit lets a script add a hundred million numbers")
  func longLoop() {
    var log = MachineLog()
    log.run("EVAL local_s=0_for_i=1,10000_do_s=s+i_end 0")
    let before = log.machine.keyspace.meter.units
    log.run("EVAL local_s=0_for_i=1,20000_do_s=s+i_end 0")
    #expect(10_000 * (log.machine.keyspace.meter.units - before) < WorkMeter(ClusterSettings()).unitsLeft)
  }

  @Test("a stored script isn't charged for compiling, whether or not the node has compiled it")
  func knownScripts() throws {
    var log = MachineLog()
    let script = "return_1_--" + String(repeating: "x", count: 20_000)
    guard case .bulk(let digest) = log.run("SCRIPT LOAD \(script)") else { throw CommandError("no digest") }
    #expect(log.machine.keyspace.meter.units > 300 * script.count)
    var cold = MachineLog(
      machine: KeyValueMachine(backend: log.machine.keyspace.backend), revision: log.revision)
    for line in ["EVALSHA \(String(decoding: digest, as: UTF8.self)) 0", "EVAL \(script) 0"] {
      #expect([log.run(line), cold.run(line)] == [.integer(1), .integer(1)])
      #expect(log.machine.keyspace.meter.units < 6 * script.count)
      #expect(log.machine.keyspace.meter.units == cold.machine.keyspace.meter.units)
    }
  }

  @Test(
    "a script's memory has a limit of its own, which pcall can't catch",
    arguments: [
      "local t = {} while true do t[#t + 1] = {} end", "local s = 'x' while true do s = s .. s end",
      "for i = 1, 1e5 do local f = function() return s end end",
      "local t = {} for i = 1, 100 do t[i] = s end table.concat(t)", "string.gsub(('a'):rep(100), 'a', s)",
      "local t = {} for i = 1, 100 do t[i] = s:upper() end",
      "local t = {} for i = 1, 100 do t[i] = s end cmsgpack.pack(t)",
      "redis.call('set', 'k', s) local t = {} for i = 1, 100 do t[i] = redis.call('mget', 'k') end",
      "local t = {} for i = 1, 100 do t[i] = s end redis.pcall('exists', unpack(t))",
      "loadstring('local function f() return {f(), ' .. ('a=1,'):rep(500) .. '} end f()')()",
      "loadstring('return {' .. ('1,'):rep(2e4) .. '}')",
    ])
  func scriptMemory(_ body: String) {
    var log = MachineLog()
    log.set(.workMemoryLimit, 1 << 20)
    let script = "redis.call('set', 'a', 1) local s = ('x'):rep(5e4) pcall(function() \(body) end)"
    #expect(log.run("EVAL \(script.replacing(" ", with: "_")) 0").isOver(.workMemoryLimit))
    #expect(log.run("DBSIZE") == .integer(0))
  }

  @Test("compiling a script counts towards the limit on memory")
  func compilerMemory() {
    var log = MachineLog()
    let script = "EVAL return_#{\(String(repeating: "1,", count: 150_000))} 0"
    log.set(.workMemoryLimit, 16 << 20)
    #expect(log.run(script).isOver(.workMemoryLimit))
  }

  @Test("after a reply that is too long, no command of the pipeline runs, so that the rest can be sent again")
  func pipelines() {
    var log = MachineLog()
    log.set(.replyLimit, 1_024)
    log.run("SETRANGE long 2000 x")
    #expect(log.run(["MGET long", "INCR n"]).map(\.isOverBudget) == [true, true])
    let forged = CommandError.over(.workLimit, of: ClusterSettings()).text.replacing(" ", with: "_")
    #expect(!log.run("EVAL return_{err=ARGV[1]} 0 \(forged)").isOverBudget)
  }

  @Test("the head of a long value is remembered until it changes")
  func longValueHeads() {
    let (heads, long) = (LargeValuePrefixCache(), Bytes(repeating: 7, count: 1 << 20))
    heads.note(written: long, for: [1])
    #expect(heads.part(0..<64, of: [1]) == ValuePart(0..<64, of: long))
    #expect(heads.part(0..<2_000, of: [1]) == nil)
    heads.note(written: [7], for: [1])
    #expect(heads.part(0..<64, of: [1]) == nil)
  }

  @Test("forty TTLs of a long value don't load it forty times", arguments: [9, 10] as [UInt8])
  func headersOfLongValues(level: UInt8) throws {
    let device = MemoryDevice()
    let state = MachineState(device, generation: 1)
    var log = MachineLog(level: level)
    log.machine.keep(in: state)
    log.run(["SETRANGE long 1000000 x", "EXPIRE long 100"])
    try state.flush()
    log.machine.keep(in: MachineState(device, generation: 1))
    device.loadedBytes.store(0, ordering: .relaxed)
    for _ in 0..<40 { #expect(log.run("TTL long") == .integer(100)) }
    let loaded = device.loadedBytes.load(ordering: .relaxed)
    #expect((level == 9 ? 1_000_000..<3_000_000 : 1..<10_000).contains(loaded))
  }
}
