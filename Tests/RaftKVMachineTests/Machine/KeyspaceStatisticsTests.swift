import RaftCore
import RaftStateMachine
import RaftStore
import RaftTestSupport
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("A replica's data counters")
struct KeyspaceStatisticsTests {
  private typealias Machine = KeyValueMachine

  private static let words = [
    "SET", "SET", "SETEX", "GETEX", "PERSIST", "EXPIRE", "DEL", "APPEND", "RENAME", "COPY", "BF.ADD",
    "FLUSHDB", "FLUSHALL",
  ]

  private static func command(_ random: inout RandomSource) -> KeyValueCommand {
    func key() -> String { "k\(Int.random(in: 0..<12, using: &random))" }
    let (one, other) = (key(), key())
    let length = Int.random(in: 0...40, using: &random)
    let word = words.randomElement(using: &random) ?? "SET"
    let rest: [String] =
      switch word {
      case "SETEX": [one, "\(1 + length % 3)", String(repeating: "v", count: length)]
      case "GETEX": [one, "PX", "\(1 + 50 * length)"]
      case "EXPIRE": [one, "\(length % 4)"]
      case "PERSIST", "DEL": [one]
      case "FLUSHDB", "FLUSHALL": length < 4 ? [] : ["SYNC", "no"]
      case "RENAME", "COPY": [one, other]
      default: [one, String(repeating: "v", count: length)]
      }
    let namespace = ["default", "3", "other"][Int.random(in: 0..<3, using: &random)]
    return .run([
      KeyValueCall(namespace: Bytes(namespace.utf8), arguments: ([word] + rest).map { Bytes($0.utf8) })
    ])
  }

  /// The numbers from a scan of all data.
  private func counted(_ machine: Machine) -> KeyspaceStatistics {
    var keyspace = Keyspace()
    machine.keyspace.backend.scan(from: [], to: nil) { key, value in
      keyspace.counts.count(restored: key, value)
      return true
    }
    keyspace.counts.expired = machine.keyspace.counts.expired
    keyspace.counts.changes = machine.keyspace.counts.changes
    return keyspace.counts
  }

  @Test("the counters match a scan of the data after every command", .tags(.slow), arguments: 1...6)
  func followsCommands(seed: UInt64) throws {
    var random = RandomSource(seed: seed)
    var machines = [Machine(), Machine()]
    let state = MachineState(MemoryDevice(), generation: 1)
    machines[1].keep(in: state)
    var time: UInt64 = 1_000
    for index in 1...1_500 {
      time += UInt64.random(in: 0...200, using: &random)
      let command = Self.command(&random)
      for place in machines.indices {
        _ = machines[place].apply(command, at: ApplyContext(revision: UInt64(index), time: time))
      }
      try #require(machines[0].keyspace.counts == machines[1].keyspace.counts)
      guard index % 25 == 0 else { continue }
      #expect(machines[0].keyspace.counts == counted(machines[0]))
      let total = machines[1].keyspace.counts.expiring.reduce(0, +)
      #expect(total >= 0 && machines[1].dataBytes >= 0)
    }
    #expect(machines[0].keyspace.counts.expired > 0)
    #expect(machines[1].dataBytes == machines[1].keyspace.counts.totalBytes)

    // Another replica that starts from a snapshot, and this one after a restart.
    var writer = SnapshotWriter()
    machines[0].snapshot(into: &writer)
    var reader = SnapshotReader(writer.writer.bytes)
    var restored = Machine()
    try restored.restore(from: &reader)
    #expect(restored.dataBytes == machines[0].dataBytes)
    #expect(restored.keyspace.figures.databases == machines[0].keyspace.figures.databases)
    try state.flush(state.seal())
    state.didFlush()
    var restarted = Machine()
    restarted.keep(in: state)
    #expect(restarted.dataBytes == machines[1].dataBytes)
    #expect(restarted.keyspace.figures.databases == machines[1].keyspace.figures.databases)
  }

  @Test("an empty store takes almost no space, whatever was in it")
  func cleared() {
    var machine = Machine()
    func run(_ words: String..., at index: UInt64) {
      let call = KeyValueCall(namespace: Bytes("default".utf8), arguments: words.map { Bytes($0.utf8) })
      _ = machine.apply(.run([call]), at: ApplyContext(revision: index, time: 1))
    }
    for index in 1...500 as ClosedRange<UInt64> {
      run("SET", "k\(index)", String(repeating: "v", count: 1_000), "EX", "9", at: index)
    }
    #expect((550_000...700_000).contains(machine.dataBytes))
    run("FLUSHALL", at: 501)
    #expect(machine.dataBytes < 200)
    #expect(machine.keyspace.figures.databases.isEmpty)
  }

  @Test("clearing a large database subtracts its own size", arguments: ["3", "named"], ["default", "other"])
  func clearedDatabase(name: String, neighbor: String) {
    let bench = CommandBench()
    bench.namespace = Bytes(neighbor.utf8)
    _ = bench.run("MSET" + (0..<2_000).map { " \($0) v" }.joined())
    let before = bench.keyspace.counts.bytes
    bench.namespace = Bytes(name.utf8)
    _ = bench.run("MSET" + (0..<1_001).map { " \($0) a-much-longer-value" }.joined())
    for line in ["HSET h f v", "FLUSHDB"] { _ = bench.run(line) }
    bench.keyspace.reclaimGarbage(limit: 16)
    #expect(bench.keyspace.counts.bytes == before)
  }

  @Test("a database reclaims the same members as the memory does, without a tombstone for each")
  func reclaimedAsRange() throws {
    let state = MachineState(MemoryDevice(), generation: 1)
    var (stored, plain) = (MachineLog(), MachineLog())
    stored.machine.keep(in: state)
    // Some members begin with others, so a range that ends too late takes those too.
    let members = (0..<3_000).map { " m\($0)" }.joined()
    for line in ["SADD before a", "SADD set" + members, "SADD after a", "DEL set"] {
      // Each member of a set from level 8 has a record.
      (stored.level, plain.level) = line == "DEL set" ? (FeatureLevel.highest, FeatureLevel.highest) : (8, 8)
      stored.run([line])
      plain.run([line])
    }
    try state.flush()
    for limit in 300...305 {
      stored.machine.keyspace.reclaimGarbage(limit: limit)
      plain.machine.keyspace.reclaimGarbage(limit: limit)
      #expect(counted(stored.machine).bytes == counted(plain.machine).bytes)
      #expect(state.recentRecords == 0 && state.recentBytes > 0)
    }
    #expect(stored.machine.keyspace.hasGarbage)
  }

  @Test("a size that version 0.4 has left counted is gone after a restart")
  func mendedSize() throws {
    let state = MachineState(MemoryDevice(), generation: 1)
    var log = MachineLog()
    log.machine.keep(in: state)
    log.run(["@named SET a 1", "SET b 2"])
    let size = log.machine.dataBytes
    log.machine.keyspace.counts.change(Bytes("cleared".utf8), keys: 0, bytes: 60 << 20, expiring: 0)
    log.run("SET b 3")
    try state.flush(state.seal())
    state.didFlush()
    var restarted = Machine()
    restarted.keep(in: state)
    #expect(log.machine.dataBytes > 60 << 20 && restarted.dataBytes == size)
  }

  @Test("removing expired keys keeps up with pipelines, even without ticks")
  func pipelinedExpiry() {
    var machine = Machine()
    for round in 1...5 as ClosedRange<UInt64> {
      let calls: [KeyValueCall] = (0..<200).map { number in
        KeyValueCall(
          namespace: [0x33], arguments: ["PSETEX", "\(round).\(number)", "1", "v"].map { Bytes($0.utf8) })
      }
      _ = machine.apply(.run(calls), at: ApplyContext(revision: round, time: 10 * round))
    }
    #expect(machine.keyspace.counts.keys == 200)
  }

  @Test("a restart before the first command counts nothing")
  func emptyRestart() throws {
    let state = MachineState(MemoryDevice(), generation: 1)
    state.setOwn([1], for: [1])
    try state.flush()
    try #require(state.estimatedBytes > 0)
    var machine = Machine()
    machine.keep(in: state)
    #expect(machine.dataBytes == 0)
  }

  @Test(
    "data that an older version has changed since is counted again, or estimated if it is large",
    arguments: [false, true])
  func olderVersion(isLarge: Bool) throws {
    let state = MachineState(MemoryDevice(), generation: 1)
    var machine = Machine()
    machine.keep(in: state)
    func put(_ key: UInt8, at time: UInt64) {
      let change = KeyChange(
        namespace: Bytes("3".utf8), key: [key], action: .put(Bytes("1".utf8), milliseconds: 1_000))
      _ = machine.apply(.change([change]), at: ApplyContext(revision: time, time: time))
    }
    put(1, at: 1)
    try state.flush(state.seal())
    state.didFlush()
    // The older version doesn't update the counters.
    let numbers = state.counts
    put(2, at: 2)
    let member = StoredCollection.prefix(of: 1, in: Bytes("3".utf8))
    state.put(Bytes(repeating: 0, count: isLarge ? 64 << 20 : 100), for: member)
    state.counts = numbers
    try state.flush(state.seal())
    state.didFlush()
    var newer = Machine()
    newer.keep(in: state)
    #expect(newer.dataBytes == (isLarge ? 12_345 : machine.dataBytes + member.count + 100))
    #expect(newer.keyspace.figures.databases == [.init(number: 3, keys: 2, expiring: 2)])
  }
}
