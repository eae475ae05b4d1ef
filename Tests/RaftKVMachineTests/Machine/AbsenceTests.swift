import RaftCore
import RaftStateMachine
import Testing

@testable import RaftKVMachine

@Suite("Watching a key that is absent")
struct AbsenceTests {
  private struct Log {
    var machine = KeyValueMachine()
    var level = FeatureLevel.highest
    var revision: UInt64 = 0

    @discardableResult
    mutating func run(_ lines: [String], watching keys: [WatchedKey] = []) -> KeyValueOutcome {
      revision += 1
      let calls = lines.map { line in
        KeyValueCall(
          namespace: Bytes("default".utf8),
          arguments: Words(line.split(separator: " ").map { Bytes($0.utf8) }))
      }
      let context = ApplyContext(revision: revision, time: 1_000 * revision, level: level)
      return machine.apply(.run(calls, watched: keys), at: context)
    }

    /// Whether a transaction runs if it watches `k` before these commands.
    mutating func runs(after lines: [String]) throws -> Bool {
      let key = WatchedKey(
        namespace: Bytes("default".utf8), key: Bytes("k".utf8), version: WatchedKey.absence)
      guard case .versions(let keys) = machine.read(.versions([key])) else {
        throw CommandError("no versions")
      }
      for line in lines { run([line]) }
      return run(["SET done 1"], watching: keys) != .changed
    }
  }

  private static let many = "MSET " + (0..<2_000).map { "key\($0) 1" }.joined(separator: " ")

  @Test(
    "a key that comes and goes ends the transaction",
    arguments: [
      ["SET k 1", "DEL k"], ["SET k 1 PX 1"], ["SET k 1 PX 1", "SET other 1"], ["RPUSH k 1", "LPOP k"],
      ["SET k 1", "RENAME k other"], ["SET k 1", "FLUSHDB"], ["SET k 1", "FLUSHALL"],
      ["SET k 1", many, "FLUSHALL"], ["SET k 1", "DEL k", many, many.replacing("MSET", with: "DEL")],
    ])
  func ends(_ lines: [String]) throws {
    var log = Log()
    #expect(try !log.runs(after: lines))
    #expect(try log.runs(after: []))
  }

  @Test("other keys and earlier changes don't")
  func runs() throws {
    var log = Log()
    log.run([Self.many, "SET k 1", "DEL k"])
    #expect(
      try log.runs(after: [Self.many.replacing("MSET", with: "DEL"), "SET a 1", "DEL a k", "FLUSHALL"]))
  }

  @Test("level 5 stores no traces, and runs scripts as before")
  func earlierLevel() {
    var log = Log(level: 5)
    let script = "EVAL return(math.floor(math.log10(1000))) 0"
    log.run(["SET k 1", "DEL k", "SET k 1", "FLUSHALL"])
    #expect(log.run([script]) == .replies([.integer(2)]))
    log.machine.keyspace.backend.scan(from: StoredTable.removals.prefix, to: StoredTable.removals.end) {
      key, _ in
      Issue.record("there is a trace \(key)")
      return true
    }
    log.level = 6
    #expect(log.run([script]) == .replies([.integer(3)]))
  }
}
