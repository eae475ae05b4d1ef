import RaftCore
import RaftStateMachine
import RaftStore
import RaftTestSupport
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

/// The cost of commands is limited in units of work, not in seconds.
@Suite("The work of one entry")
struct WorkMeterTests {
  private static let namespace = Bytes("default".utf8)
  private static let long = Bytes(repeating: 0x61, count: 32 << 20)

  /// A state machine that applies each command in an entry of its own.
  private struct Log {
    var machine = KeyValueMachine()
    var index: UInt64 = 0

    init() { (machine.settings[.workLimit], machine.settings[.replyLimit]) = (50, 8 << 20) }

    mutating func apply(_ command: KeyValueCommand) -> KeyValueOutcome {
      index += 1
      return machine.apply(command, at: ApplyContext(revision: index, time: 1_000))
    }

    /// Runs commands as one transaction.
    mutating func run(_ calls: [[Bytes]], watched: [WatchedKey] = []) -> [Reply] {
      let calls = calls.map { KeyValueCall(namespace: WorkMeterTests.namespace, arguments: $0) }
      guard case .replies(let replies) = apply(.run(calls, watched: watched)) else { return [] }
      return replies
    }

    mutating func run(_ lines: [String]) -> [Reply] { run(lines.map(words)) }
    var units: Int { machine.keyspace.meter.units }
  }

  private static func words(_ line: String) -> [Bytes] { line.split(separator: " ").map { Bytes($0.utf8) } }

  private static let refused = Reply.error(CommandError.over(.workLimit, of: Log().machine.settings).text)

  @Test("commands that need only part of a value take no more work on a long value")
  func longValues() {
    var log = Log()
    _ = log.run([[Bytes("SET".utf8), Bytes("a".utf8), Self.long], Self.words("SET b x")])
    let commands = [
      "INCR K", "INCRBYFLOAT K 1", "TTL K", "EXISTS K", "TYPE K", "STRLEN K", "GETRANGE K 0 0", "GETBIT K 5",
      "BITCOUNT K 0 0", "SETNX K 1", "RENAMENX K K", "OBJECT ENCODING K", "EXPIRE K 100 XX", "PERSIST K",
    ]
    for command in commands {
      let units = ["a", "b"].map { key in
        _ = log.run([command.replacing("K", with: key)])
        return log.units
      }
      #expect(units[0] - units[1] < 6_000, "\(command)")
    }
    let watched = WatchedKey(namespace: Self.namespace, key: Bytes("a".utf8), version: 1)
    #expect(log.run([Self.words("DBSIZE")], watched: [watched]) == [.integer(2)])
    #expect(log.units < 20_000)
    let change = KeyChange(
      namespace: Self.namespace, key: Bytes("a".utf8), action: .add(1), condition: KeyCondition())
    guard case .refused(let refusal) = log.apply(.change([change])) else {
      Issue.record("a long text is no number")
      return
    }
    #expect(refusal.reason == .notANumber)
    #expect(log.units < 20_000)
  }

  @Test(
    "work on long values ends at the limit, and later commands are rejected with the same message", .long,
    arguments: [
      "COPY a b REPLACE", "RENAME a a2", "APPEND a x", "SETRANGE a 0 x", "SETBIT a 7 0", "BITCOUNT a",
      "BITPOS a 0",
      "GETEX a EX 100", "EXPIRE a 100", "GETRANGE a 0 99999", "PFCOUNT a", "KEYS *",
    ])
  func loops(command: String) throws {
    var log = Log()
    let value = Bytes(Self.long.dropLast(64))
    _ = log.run([[Bytes("SET".utf8), Bytes("a".utf8), value]])
    // These copy only a JSON text, which is in the record of its key.
    if command.hasPrefix("RENAME") || command.hasPrefix("EXPIRE") {
      try log.machine.keyspace.set(.json, value, expiry: nil, namespace: Self.namespace, key: Bytes("a".utf8))
      log.machine.keyspace.commit()
    }
    // The keys for KEYS to visit.
    _ = log.run([[Bytes("MSET".utf8)] + (0..<9_000).flatMap { [Bytes("k\($0)".utf8), [1]] }])
    let line = command == "RENAME a a2" ? ["RENAME a c", "RENAME c a"] : [command]
    let replies = log.run((0..<5_000).map { line[$0 % line.count] } + ["SET last 1"])
    #expect(log.units <= WorkMeter.unitsMax)
    guard let first = replies.firstIndex(where: \.isOverBudget) else {
      Issue.record("all of it has run")
      return
    }
    #expect(Set(replies[first...]).count == 1)
    #expect(log.run(["EXISTS last"]) == [.integer(0)])
  }

  @Test("a transaction with the maximum number of short commands runs as a whole")
  func shortCommands() {
    var log = Log()
    let replies = log.run((0..<10_000).map { "INCR counter:\($0)" })
    #expect(replies == [Reply](repeating: .integer(1), count: 10_000))
  }

  @Test("a command that changes many keys changes all of them or none", .long)
  func manyKeys() {
    var log = Log()
    func keys(_ range: Range<Int>) -> [Bytes] { range.map { Bytes("k\($0)".utf8) } }
    let pairs = keys(0..<100_000).flatMap { [$0, [1]] as [Bytes] }
    #expect(log.run([[Bytes("MSET".utf8)] + pairs, Self.words("DBSIZE")]) == [Self.refused, Self.refused])
    #expect(log.run(["DBSIZE"]) == [.integer(0)])
    for start in stride(from: 0, to: 100_000, by: 5_000) {
      let some = Array(pairs[(2 * start)..<(2 * start + 10_000)])
      #expect(log.run([[Bytes("MSET".utf8)] + some]) == [.ok])
    }
    for name in ["DEL", "UNLINK", "EXISTS", "MGET", "TOUCH"] {
      #expect(log.run([[Bytes(name.utf8)] + keys(0..<100_000)]) == [Self.refused])
    }
    #expect(log.run(["KEYS *x*y*z*"]) == [.array([])])
    #expect(log.run(["DBSIZE"]) == [.integer(100_000)])
    let changes = keys(0..<100_000).map { KeyChange(namespace: Self.namespace, key: $0, action: .delete) }
    guard case .refused(let refusal) = log.apply(.change(changes)) else {
      Issue.record("the changes take too much work")
      return
    }
    #expect(refusal.reason == .tooMuchWork)
    #expect(log.run(["DBSIZE"]) == [.integer(100_000)])
    // Emptying takes the same amount of work, however many keys there are.
    #expect(log.run(["FLUSHALL"]) == [.ok])
    #expect(log.units < WorkMeter.unitsMax / 100)
    #expect(log.run(["DBSIZE", "SET k 1", "KEYS *"]) == [.integer(0), .ok, .bulks("k")])
  }

  @Test("a pattern is charged for each of its steps", .tags(.slow))
  func patterns() {
    var log = Log()
    let text = Bytes(repeating: 0x61, count: 4_000)
    _ = log.run([[Bytes("MSET".utf8)] + (10..<60).flatMap { [text + Bytes("\($0)".utf8), [1]] }])
    let pattern = Bytes("*".utf8) + Bytes(repeating: 0x61, count: 2_000) + Bytes("b".utf8)
    #expect(log.run([[Bytes("KEYS".utf8), pattern]]) == [Self.refused])
    #expect(log.run([[Bytes("SCAN".utf8), Bytes("0".utf8), Bytes("MATCH".utf8), pattern]]) == [Self.refused])
    guard case .array(let keys)? = log.run(["KEYS *a*1?"]).first else { return }
    #expect(keys.count == 10)
  }

  @Test("expensive reads are answered in several steps, each with a budget of its own")
  func reads() {
    var log = Log()
    _ = log.run([[Bytes("SET".utf8), Bytes("a".utf8), Self.long]])
    let calls = (0..<10).map { _ in
      KeyValueCall(namespace: Self.namespace, arguments: Self.words("BITCOUNT a"))
    }
    guard case .replies(let replies) = log.machine.read(.run(calls)) else { return }
    #expect((1..<10).contains(replies.count))
    #expect(Set(replies) == [.integer(Int64(Self.long.count) * 3)])
  }

  @Test("RANDOMKEY returns different keys even without a write in between, and eventually all of them")
  func randomKeys() {
    var log = Log()
    _ = log.run([[Bytes("MSET".utf8)] + (0..<3_000).flatMap { [Bytes("k\($0)".utf8), [1]] }])
    let call = KeyValueCall(namespace: Self.namespace, arguments: Self.words("RANDOMKEY"))
    var seen: Set<Reply> = []
    for _ in 0..<300 {
      guard case .replies(let replies) = log.machine.read(.run([call])) else { return }
      seen.formUnion(replies)
    }
    #expect(seen.count > 200)
    // In a transaction, all replicas choose the same key.
    var (one, other) = (log, log)
    _ = one.machine.read(.run([call]))
    let lines = [String](repeating: "RANDOMKEY", count: 50)
    let replies = one.run(lines)
    #expect(replies == other.run(lines))
    #expect(Set(replies).count > 40)
  }

  /// Comparing such a word with a command's options used to take minutes on every replica.
  @Test(
    "an option made of combining characters is rejected immediately", .realTime, .timeLimit(.minutes(1))
  )
  func combiningCharacters() {
    var word: Bytes = []
    for character in [[0xCC, 0x81], [0xCC, 0x96]] as [Bytes] {
      for _ in 0..<262_144 { word += character }
    }
    var log = Log()
    for call in [["SET", "k", "v"], ["GETEX", "k"], ["COPY", "k", "l"], ["SCAN", "0", "TYPE"]] {
      let replies = log.run([call.map { Bytes($0.utf8) } + [word]])
      #expect(
        replies.count == 1 && replies.allSatisfy { if case .error = $0 { true } else { false } }
          || call[0] == "SCAN")
    }
  }

  @Test("parsing numbers and patterns is charged, even if they are invalid or match nothing")
  func failures() {
    var log = Log()
    #expect(log.run(["SET k \(String(repeating: "9", count: 4_932))"]) == [.ok])
    _ = log.run(["INCRBYFLOAT k x"])
    #expect(log.units > 1 << 20)
    let pattern = String(repeating: "?", count: 1 << 20)
    #expect(log.run(["KEYS \(pattern)"]) == [Self.refused])
  }
}
