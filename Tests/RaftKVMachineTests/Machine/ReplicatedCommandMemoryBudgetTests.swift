import RaftCore
import RaftStateMachine
import RaftSystem
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("Commands stay within the memory of the smallest member")
struct ReplicatedCommandMemoryBudgetTests {
  private static let tooMuch = Reply.error(CommandError.overMemory(of: 4 << 20).text)

  /// Returns a replica with two values of 1.5 MiB and a list of 6 MiB, whose commands may take 4 MiB.
  private func limitedLog() -> MachineLog {
    var log = MachineLog()
    func store(_ command: String, _ key: String, bytes: Int) {
      let words = [Bytes(command.utf8), Bytes(key.utf8), Bytes(repeating: 1, count: bytes)]
      log.apply(.run([KeyValueCall(namespace: MachineLog.namespace, arguments: words)]))
    }
    // This one is in the record of its key.
    log.level = 9
    store("SET", "a", bytes: 3 << 19)
    log.level = FeatureLevel.highest
    store("SET", "b", bytes: 3 << 19)
    for _ in 0..<12 { store("RPUSH", "list", bytes: 1 << 19) }
    log.apply(.run([InternalOperationCall.limitMemory(4 << 20).call]))
    return log
  }

  private func restored(_ log: MachineLog) throws -> MachineLog {
    var copy = MachineLog(revision: log.revision)
    try copy.machine.restore(from: log.snapshot)
    return copy
  }

  @Test(
    "what a command holds, reads and answers counts together",
    arguments: [
      "BITOP OR c a b", "LRANGE list 0 -1", "LPOP list 12", "SETBIT c 50000000 1",
      "EVAL return_#string.rep('x',5e6) 0",
      "EVAL local_s=string.rep('x',1e6)_for_i=1,4_do_redis.call('set',i,s)_end 0",
    ])
  func sum(line: String) {
    var log = limitedLog()
    #expect(log.run(line) == Self.tooMuch)
    #expect(log.run(["DBSIZE", "LLEN list"]) == [.integer(3), .integer(12)])
    log.apply(.run([InternalOperationCall.limitMemory(0).call]))
    #expect(!log.run(line).isOverBudget)
  }

  @Test("commands within the limit run, and a search holds nothing")
  func within() {
    var log = limitedLog()
    #expect(log.run("COPY a c") == .integer(1))
    #expect(log.run("LPOS list absent") == .null)
  }

  @Test("below level 9, the limit can't be set")
  func earlierLevel() {
    let command = KeyValueCommand.run([InternalOperationCall.limitMemory(1 << 20).call])
    #expect(KeyValueMachine.level(of: command) == 9)
    var log = MachineLog(level: 8)
    log.apply(command)
    #expect(log.run("SETBIT c 50000000 1") == .integer(0))
  }

  @Test("after short requests have created much data, later entries run them only as a retry")
  func postponing() throws {
    var log = MachineLog()
    for key in ["a", "b"] { #expect(log.run(["SETRANGE \(key) 17000000 x"], marks: .resumable).count == 1) }
    log.run(["FLUSHALL", "SET a 1"])
    log.apply(.run([InternalOperationCall.limitMemory(4 << 20).call]))
    log = try restored(log)
    #expect(log.machine.memory.commandBytesMax == 4 << 20)
    #expect(log.run(["COPY a c"], marks: .resumable).isEmpty)
    #expect(log.run(["COPY a c"], marks: [.resumable, .transaction]).isEmpty)
    #expect(log.run(["INCR n", "GET n"], marks: .resumable) == [.integer(1), .bulk("1")])
    #expect(log.run(["EXPIRE n 9"], marks: [.resumable, .retry]) == [.integer(1)])
    #expect(log.run(["COPY a c"], marks: .resumable) == [.integer(1)])
  }

  @Test(
    "from level 10, taking or moving long elements creates no data",
    arguments: ["LPOP list", "LMOVE list other LEFT RIGHT", "EVAL return_#redis.call('lpop','list') 0"],
    [9, 10] as [UInt8])
  func netGrowth(line: String, level: UInt8) {
    var log = MachineLog(level: level)
    let words =
      [Bytes("RPUSH".utf8), Bytes("list".utf8)]
      + repeatElement(Bytes(repeating: 1, count: 1 << 20), count: 36)
    log.apply(.run([KeyValueCall(namespace: MachineLog.namespace, arguments: words)]))
    let answered = (0..<35).count { _ in !log.run([line], marks: .resumable).isEmpty }
    #expect((answered == 35) == (level == 10))
  }

  @Test("a retry is postponed again if other nodes have used up the room that its node saw")
  func ceiling() throws {
    var log = MachineLog()
    func retry(_ key: String, ceiling: UInt64) -> KeyValueOutcome {
      let words = ["SETRANGE", key, "2000000", "x"].map { Bytes($0.utf8) }
      let call = KeyValueCall(namespace: MachineLog.namespace, arguments: words)
      return log.apply(.retry([call], marks: .resumable, ceiling: ceiling))
    }
    let done = KeyValueOutcome.replies([.integer(2_000_001)])
    #expect(retry("a", ceiling: 3_000_000) == done)
    #expect(log.run(["EXPIRE a 9"], marks: .resumable) == [.integer(1)])
    #expect(retry("b", ceiling: 3_000_000) == done)
    log = try restored(log)
    #expect(retry("c", ceiling: 3_000_000) == .replies([]))
    #expect(retry("c", ceiling: 5_000_000) == done)
  }

  @Test(
    "a trial runs everyday commands while others are postponed, and stops before one that needs more",
    arguments: [
      "SETBIT c 50000000 1", "SETRANGE c 300000 x", "COPY a c", "COPY b c", "SETBIT b 1 1", "COPY list c",
      "LPOP list 12",
      "SRANDMEMBER set -1000",
      "EVAL redis.call('incr','n')_pcall(string.rep,'x',1e6) 0",
      "EVAL redis.call('incr','n')_redis.pcall('copy','a','c') 0",
    ])
  func trial(line: String) {
    var log = limitedLog()
    log.apply(.run([InternalOperationCall.limitMemory(0).call]))
    log.run("SADD set " + String(repeating: "x", count: 1_000))
    log.machine.keyspace.backend.put(
      number: UInt64(ReplicatedCommandMemoryBudget.createdBytesMax), for: StoredSettings.createdKey)
    log.machine.keyspace.commit()
    log.machine.memory = ReplicatedCommandMemoryBudget(in: log.machine.keyspace.backend)
    let everyday = ["EVAL return_redis.call('incr','n') 0", "EXPIRE n 9"]
    #expect(log.run(everyday, marks: .resumable).isEmpty)
    #expect(log.run(everyday, marks: [.resumable, .trial]) == [.integer(1), .integer(1)])
    #expect(log.run(["INCR n", line], marks: [.resumable, .trial, .transaction]).isEmpty)
    let replies = log.run(["INCR n", line, "INCR n"], marks: [.resumable, .trial])
    #expect(replies == (line == "COPY a c" ? [] : [.integer(2)]))
    #expect(log.run("GET n") == .bulk("\(1 + replies.count)"))
    #expect(log.run(["EXISTS c", "LLEN list"]) == [.integer(0), .integer(12)])
  }
}
