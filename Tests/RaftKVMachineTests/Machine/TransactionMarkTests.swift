import RaftCore
import RaftStateMachine
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("Transactions and scripts in one step with other calls")
struct TransactionMarkTests {
  private static let endless = "EVAL while_true_do_end 0"

  /// A line that is a number stands for the mark of a transaction.
  private static func calls(_ lines: [String]) -> [KeyValueCall] {
    lines.map { line in Int(line).map { .transaction(of: $0) } ?? MachineLog.call(line) }
  }

  private func run(_ lines: [String], marks: CallListFlags = [], on log: inout MachineLog) -> [Reply] {
    if case .replies(let replies) = log.apply(.run(Self.calls(lines), marks: marks)) { replies } else { [] }
  }

  private func read(_ query: KeyValueQuery, on log: MachineLog) -> [Reply] {
    if case .replies(let replies) = log.machine.read(query) { replies } else { [] }
  }

  @Test(
    "a step has the effect of a pipeline of its parts before the first one over a limit", arguments: 0..<6,
    0..<4)
  func undo(_ failing: Int, _ place: Int) {
    let pool = ["INCR n", "RPUSH l a", "INCR l", "HSET h f v", "DEL h n", "PUBLISH c m", "EXPIRE l 9"]
    var log = MachineLog()
    log.set(.workLimit, 1)
    var (plain, lines, kept, keptCount) = (log, [String](), [String](), 0)
    for part in 0..<5 {
      var members = (0..<3).map { pool[(3 * part + $0 + place) % pool.count] }
      if part == failing { members.insert(Self.endless, at: place) }
      lines += ["\(members.count)"] + members + ["INCR between"]
      if part < failing { (kept, keptCount) = (kept + members + ["INCR between"], lines.count) }
    }
    let replies = run(lines, on: &log)
    let expected = plain.run(kept)
    #expect(replies.count == lines.count)
    #expect(zip(lines, replies.prefix(keptCount)).filter { Int($0.0) == nil }.map(\.1) == expected)
    #expect(replies.dropFirst(keptCount).allSatisfy { $0.isOver(.workLimit) })
    #expect(log.snapshot == plain.snapshot)
    #expect(log.events == plain.events)
  }

  @Test("a mark needs level 8, and all of its calls")
  func marks() {
    var log = MachineLog()
    let error = Reply.error(CommandError.incompleteTransaction.text)
    #expect(run(["0", "SET a 1", "2", "SET a 2"], on: &log) == [.ok, .ok, error, error])
    #expect(log.run("GET a") == .bulk("1"))
    #expect(KeyValueMachine.level(of: .run(Self.calls(["GET a", "0"]))) == 8)
    #expect(KeyValueMachine.level(of: .run([], marks: .stopsAtWait)) == 8)
    for count in [0, 63, 64, 1 << 31] {
      #expect(KeyValueCall.transaction(of: count).transactionCount == count)
    }
    log.level = 7
    #expect(run(["0"], on: &log) == [.error("ERR unknown command '', with args beginning with: ")])
  }

  @Test("from level 9, a marked step ends at long replies, but not inside a transaction")
  func longReplies() {
    var log = MachineLog()
    let lines = ["SETRANGE k 600000 v", "3", "GET k", "GET k", "INCR n", "INCR n"]
    #expect(run(lines, marks: .resumable, on: &log).count == 5)
    #expect(log.run("GET n") == .bulk("1"))
    #expect(run(lines, on: &log).count == 6)
    #expect(KeyValueMachine.level(of: .pipeline(Self.calls(lines))) == 9)
    let short = Self.calls(["SET k v EX 9", "1", "INCR n", "GET k"])
    #expect(KeyValueCommand.pipeline(short) == .run(short))
  }

  @Test("from level 9, marked steps wait for a later entry once theirs has created much data")
  func fullEntry() throws {
    var machine = KeyValueMachine()
    var revision: UInt64 = 1
    func count(_ lines: [String], marks: CallListFlags = .resumable, continuesEntry: Bool = true) -> Int? {
      revision += 1
      var context = ApplyContext(revision: revision, time: 1_000)
      context.continuesEntry = continuesEntry
      let outcome = machine.apply(.run(Self.calls(lines), marks: marks), at: context)
      return if case .replies(let replies) = outcome { replies.count } else { nil }
    }
    let words = [Bytes("SET".utf8), Bytes("a".utf8), Bytes(repeating: 0, count: 18 << 20)]
    let first = KeyValueCall(namespace: MachineLog.namespace, arguments: words)
    _ = machine.apply(.run([first]), at: ApplyContext(revision: 1, time: 1_000))
    #expect(count(["COPY a b", "INCR n"]) == 1)
    #expect(count(["COPY a c"]) == 0)
    #expect(count(["COPY a c"], marks: [.transaction, .resumable]) == 0)
    #expect(count(["INCR n"], marks: []) == 1)
    var alone = MachineLog.call("COPY a c")
    alone.isResumableAlone = true
    let logged = try KeyValueCommand(decoding: KeyValueCommand.run([alone]).encoded())
    var context = ApplyContext(revision: revision, time: 1_000)
    context.continuesEntry = true
    #expect(machine.apply(logged, at: context) == .replies([]))
    #expect(KeyValueMachine.level(of: logged) == 9)
    #expect(count(["COPY a c", "INCR n"], continuesEntry: false) == 2)
    for line in ["COPY a c", "SETBIT k 400000000 1", "EXPIRE a 9", Self.endless] {
      let calls = Self.calls(["INCR n", line])
      #expect(KeyValueCommand.pipeline(calls) == .run(calls, marks: .resumable))
    }
  }

  @Test("a step can end at a command that has to wait, but not inside a transaction")
  func waiting() {
    var log = MachineLog()
    let lines = ["1", "BLPOP l 0", "XREAD STREAMS s 0", "RPUSH l a", "BLPOP l 0", "BLPOP l 0", "SET a 1"]
    #expect(run(lines, marks: .stopsAtWait, on: &log).count == 6)
    #expect(run(["XREAD BLOCK 0 STREAMS s 0", "SET a 1"], marks: .stopsAtWait, on: &log).count == 1)
    #expect(log.run("GET a") == .null)
  }

  @Test("the scripts of a step draw their own random numbers from level 8 on", arguments: [7, 8] as [UInt8])
  func seeds(_ level: UInt8) {
    var log = MachineLog(level: level)
    let replies = log.run(Array(repeating: "EVAL return_math.random(1000000000) 0", count: 20))
    #expect(Set(replies).count == (level == 8 ? 20 : 1))
  }

  @Test("an answer never ends inside a transaction")
  func queries() {
    var log = MachineLog()
    log.run("SETRANGE long 3000000 x")
    let three = ["GET long", "GET long", "GET long"]
    #expect(read(.run(Self.calls(three)), on: log).count == 2)
    #expect(read(.run(Self.calls(["3"] + three + ["GET a"])), on: log).count == 4)
    log.set(.replyLimit, 1_024)
    #expect(read(.run(Self.calls(["GET a", "2", "GET a", "GET long"])), on: log) == [.null])
    let first = read(.run(Self.calls(["2", "GET a", "GET long", "GET a"])), on: log)
    #expect(first.map { $0.isOver(.replyLimit) } == [true, true, true])
    let whole = read(.transaction(Self.calls(["GET a", "GET long"]), watched: []), on: log)
    #expect(whole.map { $0.isOver(.replyLimit) } == [true])
  }

  @Test("a transaction that only reads notices the change of a watched key")
  func watching() {
    var log = MachineLog()
    log.run("SET a 1")
    let key = WatchedKey(namespace: MachineLog.namespace, key: Bytes("a".utf8), version: log.revision)
    let query = KeyValueQuery.transaction(Self.calls(["GET a"]), watched: [key])
    #expect(read(query, on: log) == [.bulk("1")])
    log.run("SET a 1")
    #expect(log.machine.read(query) == .versions([]))
  }
}
