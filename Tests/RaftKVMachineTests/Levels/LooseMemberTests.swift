import RaftCore
import RaftStateMachine
import RaftStore
import RaftTestSupport
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("Large commands that leave new members to the ticks")
struct LooseMemberTests {
  private static let value = String(repeating: "v", count: 100)

  private static func line(_ start: String, _ pattern: String, for numbers: some Sequence<Int>) -> String {
    ([start] + SweepData.repeated(pattern, for: numbers)).joined(separator: " ")
  }

  /// Returns a replica whose sweep has ended.
  private static func replica(level: UInt8 = FeatureLevel.highest, memoryBytes: Int) -> MachineLog {
    var log = MachineLog(level: level)
    log.run("XADD first 1-1 f v")
    log.set(.workMemoryLimit, memoryBytes)
    log.settle()
    return log
  }

  @Test("run an HSET that level 9 runs and level 10 rejects", .long)
  func levels() {
    let line = Self.line("HSET k", "f# \(Self.value)", for: 0..<10_000)
    let replies = ([9, 10, 11] as [UInt8]).map { level -> Reply in
      var log = Self.replica(level: level, memoryBytes: 4 << 20)
      return log.run(line)
    }
    #expect(replies[0] == .integer(10_000) && replies[1].isOver(.workMemoryLimit) && replies[2] == replies[0])
  }

  @Test(
    "keep all members readable, and end with all of them in buckets", .long,
    arguments: ["command", "transaction", "script", "script in a transaction"])
  func conversion(form: String) throws {
    var (log, model) = (Self.replica(memoryBytes: 4 << 20), MachineLog(level: 9))
    // Each member comes twice, so the second score meets a loose member or one in a bucket.
    let pairs = (0..<3_000).map { "\($0) member-with-a-name-as-long-as-a-UUID-\($0 % 2_000)" }
    let script =
      "for_i=0,2999_do_redis.call('ZADD','k',i,'member-with-a-name-as-long-as-a-UUID-'..i%2000)_end"
    let lines =
      switch form {
      case "command": ["ZADD k " + pairs.joined(separator: " ")]
      case "transaction": pairs.map { "ZADD k \($0)" }
      default: ["EVAL \(script) 1 k"]
      }
    let marks: CallListFlags = form.hasSuffix("transaction") ? .transaction : []
    let reads = ["ZRANGE k 0 -1 WITHSCORES", "ZSCAN k 0 COUNT 5000", "ZCARD k", "ZADD k CH " + pairs[1_999]]
    let before = log.machine.keyspace.counts.bytes
    #expect(
      log.run(lines + ["SETRANGE long 5000000 x"], marks: .transaction).first?.isOver(.workMemoryLimit)
        == true)
    #expect(log.machine.keyspace.counts.bytes == before && log.settle() == 0)
    let isSame =
      log.run(lines, marks: marks) + log.run(reads) == model.run(lines, marks: marks) + model.run(reads)
    #expect(isSame && log.collection("k")?.buckets.looseCount ?? 0 > 100)
    try PageInvariants.check(
      try #require(log.collection("k")), in: log.machine.keyspace.backend, hasGarbage: true)
    // The sweep must find it under another name, also on a replica that starts from a snapshot.
    log.run("RENAME k a")
    log = try log.restored()
    log.settle()
    #expect(log.collection("a")?.buckets.looseCount == 0)
    try log.checkPages(of: "a")
    let isKept = log.run("ZSCAN a 0 COUNT 5000") == model.run("ZSCAN k 0 COUNT 5000")
    #expect(isKept)
  }

  @Test("leave none if the limit is ample")
  func ample() {
    var log = MachineLog()
    log.run(Self.line("ZADD k", "# \(Self.value)#", for: 0..<400))
    #expect(log.collection("k")?.hasBuckets == true && log.collection("k")?.buckets.looseCount == 0)
  }

  /// The charge for a page leaves out its key and its place in the write buffer, which can add a quarter.
  @Test("are charged for the write buffer and the undo log", .long)
  func honesty() throws {
    let state = MachineState(MemoryDevice(), generation: 1)
    var log = MachineLog()
    log.machine.keep(in: state)
    log.run(Self.line("HSET k", "f# \(Self.value)", for: 0..<4_000))
    let requests = [
      ("HSET k", "g# \(Self.value)", 1), ("HSET k", "h# 1", 1), ("HSET k", "f# 1", 7), ("HDEL k", "f#", 9),
      ("HDEL k", "f#", 1),
    ]
    for (start, pattern, step) in requests {
      log.settle()
      try state.flush()
      var settings = ClusterSettings()
      settings[.workMemoryLimit] = 4 << 20
      log.revision += 1
      var store = log.machine.keyspace
      (store.meter, store.revision) = (WorkMeter(settings), log.revision)
      store.tally.members = ChangedPageCounter.freeChanges + 1
      store.expect(additions: 4_000 / step)
      // Within a transaction, the undo log outlives the command.
      store.beginTransaction()
      let call = MachineLog.call(Self.line(start, pattern, for: stride(from: 0, to: 4_000, by: step)))
      let reply = CommandInterpreter.execute(call.arguments, namespace: call.namespace, on: &store)
      let (taken, charged) = (state.recentBytes + store.backend.undoLog.packedBytes, store.meter.heldBytes)
      #expect(
        !reply.isOverBudget && taken > 0 && taken <= charged * 5 / 4,
        "\(start) \(pattern.prefix(4)): \(taken), \(charged)")
      store.endTransaction(isKept: true)
      log.machine.keyspace = store
    }
  }
}
