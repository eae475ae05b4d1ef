import RaftCore
import RaftStateMachine
import RaftStore
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("Transactions run whole or not at all")
struct TransactionTests {
  private static let endless = "EVAL while_true_do_end 0"

  private static func members(_ count: Int) -> String {
    (0..<count).map { "\($0) m\($0)" }.joined(separator: " ")
  }

  @Test(
    "each limit undoes all commands, and the error names its setting",
    arguments: [
      (ClusterSetting.workLimit, 1, "ZADD board " + members(1_000)), (.replyLimit, 1_024, "GET long"),
      (.replyLimit, 1_024, "DUMP long"),
      (.replyLimit, 1_024, "MGET long long"), (.replyLimit, 1_024, "EVAL redis.pcall('mget','long') 0"),
      (.valueLimit, 1 << 20, "SETRANGE long 2000000 x"),
      (.workMemoryLimit, 1 << 20, "SETRANGE long 2000000 x"),
      (.workMemoryLimit, 1 << 20, "BITOP OR copy" + String(repeating: " long", count: 600)),
      (.workMemoryLimit, 1 << 20, "EVAL return_#('x'):rep(2e6) 0"),
    ])
  func limits(_ setting: ClusterSetting, _ number: Int, _ line: String) {
    var log = MachineLog()
    log.run(["SET alice 100", "SETRANGE long 2000 x", "ZADD board 1 old", "RPUSH jobs a b"])
    let lines = ["DECRBY alice 100", "DEL board", "LPOP jobs", line, "INCRBY bob 100"]
    var generous = log
    #expect(generous.run(lines, marks: .transaction).last == .integer(100))
    log.set(setting, number)
    let before = log.snapshot
    let replies = log.run(lines, marks: .transaction)
    #expect(replies.count == 1 && replies[0].isOver(setting), "\(replies)")
    // Listing the differences of two long snapshots would take minutes.
    let isUndone = log.snapshot == before
    #expect(isUndone)
  }

  @Test("a command that fails undoes no plain SET before it, and a limit undoes all of them")
  func plainSets() {
    var log = MachineLog()
    log.run(["SET old 1", "SET expiring 1 EX 100", "SETRANGE long 2000 x", "HSET hash f v"])
    log.set(.workLimit, 1)
    let sets = ["old", "expiring", "long", "hash", "new", "new"].map { "SET \($0) 2" }
    let (before, events) = (log.snapshot, log.events)
    #expect(log.run(sets + ["ZADD z 1 m x o", Self.endless], marks: .transaction).count == 1)
    let isUndone = log.snapshot == before
    #expect(isUndone && log.events == events)
    let replies = log.run(sets + ["LPUSH new e"], marks: .transaction)
    #expect(replies.map(\.signal) == sets.map { _ in nil } + [.wrongType])
    #expect(log.events.count == events.count + sets.count)
    #expect(log.run("MGET old expiring long hash new") == .array(Array(repeating: .bulk("2"), count: 5)))
  }

  @Test("the history forgets a command with too many changes, but not its messages")
  func manyChanges() {
    var log = MachineLog()
    log.machine.keyspace.history = ChangeHistory(eventsMax: 2)
    log.machine.keyspace.history.commandEventsMax = 4
    let sets = (1...4).map { "SET k\($0) v" }
    log.run(sets, marks: .transaction)
    let events = log.events
    #expect(events.count == 4)
    log.set(.workLimit, 1)
    log.run(sets + sets + [Self.endless], marks: .transaction)
    #expect(log.machine.keyspace.history.events(from: events[0].index) == events)
    log.run(["PUBLISH news first"] + sets + ["PUBLISH news last"], marks: .transaction)
    let keyspace = log.machine.keyspace
    #expect(keyspace.history.count == 0 && keyspace.history.events(from: keyspace.revision) == nil)
    #expect(keyspace.messages.count == 2)
    log.run("MSET a 1 b 2 c 3 d 4")
    #expect(log.events.map(\.command) == ["mset", "mset", "mset", "mset"])
    log.run(["MSET a 1 b 2 c 3 d 4 e 5", Self.endless], marks: .transaction)
    #expect(log.events.count == 4)
    log.run("MSET a 1 b 2 c 3 d 4 e 5")
    #expect(log.events == [] && log.machine.keyspace.history.forgottenThrough == log.revision)
  }

  @Test("errors that Redis reports for one command undo only that command")
  func ordinaryErrors() {
    var log = MachineLog()
    let replies = log.run(
      ["SET a x", "LPUSH a 1", "ZADD z 1 m", "ZADD z 2 n x o", "INCR a", "SET b 1"], marks: .transaction)
    #expect(replies.map(\.signal) == [nil, .wrongType, nil, nil, nil, nil])
    #expect(log.run(["MGET a b", "ZCARD z"]) == [.array([.bulk("x"), .bulk("1")]), .integer(1)])
  }

  @Test("clearing a few long values can be undone, and leaves no expiry behind")
  func clearingLongValues() throws {
    var log = MachineLog()
    log.run(["SETRANGE a 2000000 x", "EXPIRE a 100", "HSET h f v", "@other SET k 1"])
    log.set(.workLimit, 1)
    var plain = log
    let before = log.snapshot
    #expect(log.run(["FLUSHDB", Self.endless], marks: .transaction).count == 1)
    let isUndone = log.snapshot == before
    try #require(isUndone)
    plain.revision = log.revision
    #expect(log.run(["FLUSHDB", "SET b 1"], marks: .transaction) == plain.run(["FLUSHDB", "SET b 1"]))
    #expect(log.snapshot == plain.snapshot)
  }

  @Test("a machine that is loaded at level 5 hands out dumps that it can restore")
  func dumpAfterRestart() throws {
    var log = MachineLog()
    log.level = 5
    log.run("SET a 1")
    var loaded = KeyValueMachine()
    try loaded.restore(from: log.snapshot)
    loaded.resume(atLevel: 5)
    let dump = KeyValueQuery.run([MachineLog.call("DUMP a")])
    #expect(loaded.read(dump) == log.machine.read(dump))
  }

  @Test("a key that was watched with version 0 must still be absent", arguments: [5, 6] as [UInt8])
  func watchedAbsence(level: UInt8) {
    var log = MachineLog()
    log.level = level
    let call = MachineLog.call("SET k 1")
    let watched = [WatchedKey(namespace: call.namespace, key: Bytes("k".utf8), version: 0)]
    #expect(log.apply(.run([call], watched: watched)) == .replies([.ok]))
    #expect(log.apply(.run([call], watched: watched)) == .changed)
  }

  @Test("messages and events leave only if the transaction succeeds")
  func events() {
    var log = MachineLog()
    log.set(.workLimit, 1)
    log.run(["PUBLISH news hello", "RPUSH jobs a", Self.endless], marks: .transaction)
    #expect(log.events == [])
    #expect(log.machine.keyspace.messages.count == 0)
    log.run(["PUBLISH news hello", "RPUSH jobs a"], marks: .transaction)
    #expect(log.events.map(\.command) == ["publish", "rpush"])
    #expect(log.machine.keyspace.messages.count == 1)
  }

  @Test(
    "clearing costs the same for any number of keys, and can be undone", arguments: ["FLUSHDB", "FLUSHALL"],
    [false, true])
  func clearing(_ clear: String, hasOtherDatabase: Bool) throws {
    var log = MachineLog()
    log.run("MSET " + Self.members(3_000))
    log.run(["SET 7 old EX 100", "HSET h f v"] + (hasOtherDatabase ? ["@other SET k 1"] : []))
    log.set(.workLimit, 1)
    let lines = ["SET 1 early", clear, "SET 7 new", "HSET h g w", "KEYS *", "HGETALL h", "GET 1"]
    let before = log.snapshot
    #expect(log.run(lines + [clear, Self.endless], marks: .transaction).count == 1)
    let isUndone = log.snapshot == before
    try #require(isUndone)
    var plain = log
    let replies = log.run(lines, marks: .transaction)
    #expect(replies == plain.run(lines))
    #expect(replies.contains(.array([.bulk("7"), .bulk("h")])))
    let isSame = log.snapshot == plain.snapshot
    #expect(isSame)
  }

  private static let templates = [
    "SET s# % EX 100", "APPEND s# %", "DEL s# h# z#", "HSET h# f% %", "RPUSH l# % %", "LPOP l#",
    "SADD e# % %", "SPOP e#",
    "ZADD z# % m%", "ZUNIONSTORE z# 2 z0 z1", "XADD x# * n %", "RENAME h0 h1", "COPY z0 z1 REPLACE",
    "PUBLISH c %",
    "FLUSHALL", "FLUSHDB", "@other SADD e# %", "@other FLUSHDB", "SCRIPT FLUSH", "SCRIPT LOAD return_%",
    "KEYS *",
    "EVAL redis.call('flushall')_return_redis.call('incr','n') 0", "LPUSH s# wrong", "ZRANGE z# 0 -1",
    "DBSIZE",
  ]

  @Test(
    "with tiny limits, a transaction does what a pipeline without limits does, or nothing",
    arguments: 1...6 as ClosedRange<UInt64>)
  func wholeOrNothing(_ seed: UInt64) {
    var random = RandomSource(seed: seed)
    func draw(_ range: Range<Int>) -> Int { Int.random(in: range, using: &random) }
    var log = MachineLog()
    log.set(.workLimit, 1)
    log.set(.replyLimit, 1_024)
    var undoneCount = 0
    for _ in 0..<40 {
      let lines = (0..<draw(1..<48)).map { _ in
        Self.templates[draw(0..<Self.templates.count)]
          .map { $0 == "#" ? "\(draw(0..<2))" : $0 == "%" ? "\(draw(1..<10))" : "\($0)" }.joined()
      }
      var expected = log
      expected.machine.settings = ClusterSettings()
      let replies = log.run(lines, marks: .transaction)
      let isUndone = replies[0].isOverSetting
      if isUndone { undoneCount += 1 }
      #expect(expected.run(isUndone ? [] : lines) == (isUndone ? [] : replies))
      // The amount of reclaiming that an entry does follows its attempted changes.
      log.apply(.tick)
      expected.apply(.tick)
      #expect(log.snapshot == expected.snapshot)
      #expect(log.events == expected.events)
      #expect(log.machine.keyspace.counts == expected.machine.keyspace.counts)
    }
    #expect((3...37).contains(undoneCount))
  }

  @Test("below level 6, the log has no transactions, and the limits are the old ones")
  func earlierLevel() {
    #expect(KeyValueMachine.level(of: .run([MachineLog.call("SET a 1")], marks: .transaction)) == 6)
    #expect(KeyValueMachine.level(of: .set([SettingChange(.workLimit, to: 1)])) == 6)
    var log = MachineLog(level: 5)
    #expect(log.run(["SET a 1", Self.endless]) == [.ok, .error(CommandError.tooMuchWork.text)])
    log.set(.workLimit, 1)
    #expect(log.machine.settings == ClusterSettings())
  }

  @Test(
    "hidden ranges read like removed ones, and undoing shows them again",
    arguments: 1...20 as ClosedRange<UInt64>)
  func clearedRanges(_ seed: UInt64) {
    var random = RandomSource(seed: seed)
    func key() -> Bytes { [UInt8.random(in: 0..<24, using: &random)] }
    func pairs(_ backend: NodeBackend, from lower: Bytes = [], to upper: Bytes? = nil) -> [[Bytes]] {
      var pairs: [[Bytes]] = []
      backend.scan(from: lower, to: upper) {
        pairs.append([$0, $1])
        return true
      }
      return pairs
    }
    var plain = NodeBackend()
    for _ in 0..<16 { plain.put([0], for: key()) }
    var undoable = plain
    undoable.undoLog.open(in: UndoLog.InMemoryState())
    var marks = [(undoable.undoLog.mark(in: UndoLog.InMemoryState()), pairs(plain))]
    for step in 1...30 as ClosedRange<UInt8> {
      let (one, other) = (key(), key())
      let (lower, upper) = ([min(one[0], other[0])], [max(one[0], other[0]) + 1])
      func change(_ backend: inout NodeBackend) {
        switch step % 5 {
        case 0: backend.delete(from: lower, to: upper)
        case 1: backend.delete(one)
        case 2: _ = backend.replace([step], for: one)
        default: backend.put([step], for: one)
        }
      }
      change(&plain)
      change(&undoable)
      #expect(pairs(undoable, from: lower, to: upper) == pairs(plain, from: lower, to: upper))
      #expect(undoable.get(other) == plain.get(other))
      marks.append((undoable.undoLog.mark(in: UndoLog.InMemoryState()), pairs(plain)))
    }
    var kept = undoable
    kept.keepChanges()
    #expect(pairs(kept) == pairs(plain))
    for (mark, expected) in marks.reversed() {
      undoable.undo(to: mark)
      #expect(pairs(undoable) == expected)
    }
  }
}
