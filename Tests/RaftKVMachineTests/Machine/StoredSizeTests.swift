import RaftCore
import RaftStateMachine
import RaftStore
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("The counted size of the data is its stored size")
struct StoredSizeTests {
  /// The tables that don't grow with the keys. A new table counts unless it's listed here.
  private static let uncounted: [StoredTable?] = [
    .time, .garbage, .garbageQueues, .latestCollection, .removals,
  ]

  private func storedBytes(_ machine: KeyValueMachine) -> Int {
    var bytes = 0
    machine.keyspace.backend.scan(from: [], to: nil) { key, value in
      if !Self.uncounted.contains(StoredTable(of: key)), key != ExpiryIndexCleanupCursor.key {
        bytes += key.count + value.count
      }
      return true
    }
    return bytes
  }

  /// Returns commands that make a key of a random type and shape, and then change it.
  private func shape(_ number: Int, _ random: inout RandomSource) -> [String] {
    func one<Value>(of values: Value...) -> Value { values[Int.random(in: values.indices, using: &random)] }
    let key = String(repeating: "k", count: one(of: 1, 64, 200)) + "\(number)"
    let value = String(repeating: "v", count: one(of: 1, 20, 300))
    let pairs = (0..<one(of: 1, 3, 30)).map { "\($0) \(value)\($0)" }.joined(separator: " ")
    let time = one(of: 5, 500, 1_000_000)
    let making: [String] = one(
      of: ["SET \(key) \(value)"], ["HSET \(key) \(pairs)"], ["SADD \(key) \(pairs)"],
      ["ZADD \(key) \(pairs)"],
      ["RPUSH \(key) \(pairs)"], ["PFADD \(key) a"], ["BF.ADD \(key) a"], ["SETBIT \(key) 9000 1"],
      ["SETRANGE \(key) 17000 x", "APPEND \(key) \(value)"],
      ["GEOADD \(key) 1 2 \(value)"], ["HSET \(key) \(pairs)", "HPEXPIRE \(key) \(time) FIELDS 1 0"],
      ["XADD \(key) * \(pairs)", "XGROUP CREATE \(key) g 0", "XREADGROUP GROUP g c STREAMS \(key) >"])
    let expiring: [String] = one(of: [], ["PEXPIRE \(key) \(time)"])
    let change: String = one(
      of: "PERSIST \(key)", "DEL \(key)", "RENAME \(key) r", "COPY \(key) c REPLACE", "SET \(key) v",
      "PEXPIRE \(key) 900", "TYPE \(key)", "FLUSHDB")
    let namespace: String = one(of: "default", "3", "named", "tenant\(number)")
    return (making + expiring + [change]).map { "@\(namespace) \($0)" }
  }

  @Test("for generated shapes of every type", arguments: 1...3)
  func shapes(seed: UInt64) throws {
    var (random, machine) = (RandomSource(seed: seed), KeyValueMachine())
    machine.keep(in: MachineState(MemoryDevice(), generation: 1))
    for number in 1...100 {
      let lines = shape(number, &random)
      let context = ApplyContext(revision: UInt64(number), time: UInt64(number) * 20)
      if case .replies(let replies) = machine.apply(.run(lines.map(MachineLog.call)), at: context) {
        for case .error(let text) in replies { Issue.record("\(text)") }
      }
      try #require(machine.dataBytes == storedBytes(machine), "\(lines)")
    }
    #expect(machine.keyspace.counts.keys > 10 && machine.keyspace.counts.expired > 0)
  }

  @Test("after a large namespace with expiries is cleared")
  func cleared() {
    var log = MachineLog()
    log.run(["SET stays v EX 9"] + (0...Keyspace.removedSingly).map { "@3 SET \($0) v EX 9" })
    #expect(log.run("@3 FLUSHDB") == .ok)
    #expect(log.machine.keyspace.countedBytes == storedBytes(log.machine))
  }

  @Test("after each restart, while this version and version 0.5 take turns")
  func olderCounts() throws {
    let state = MachineState(MemoryDevice(), generation: 1)
    var log = MachineLog()
    log.machine.keep(in: state)
    for (number, isOlder) in [true, false, true, false].enumerated() {
      log.run("SET \(number) v EX 9")
      if isOlder { state.indexBytes = nil }
      try state.flush(state.seal())
      state.didFlush()
      log.machine.keep(in: state)
      #expect((state.storedIndexBytes == nil) == isOlder)
      #expect(log.machine.keyspace.countedBytes == storedBytes(log.machine))
    }
  }

  @Test(
    "except for the indexes from before level 8, so an upgrade changes no size", arguments: [false, true])
  func upgrade(fromSnapshot: Bool) throws {
    var (device, log) = (MemoryDevice(), MachineLog())
    func start() {
      log.machine.keep(in: MachineState(device, generation: 1))
      log.machine.resume(atLevel: log.level)
    }
    log.level = 7
    start()
    log.run((0..<100).map { "SET session:\($0) v EX 9" })
    let size = log.machine.keyspace.counts.bytes
    #expect(log.machine.dataBytes == size)
    if fromSnapshot {
      var reader = SnapshotReader(log.snapshot)
      device = MemoryDevice()
      log.machine.keep(in: MachineState(device, generation: 1))
      try log.machine.restore(from: &reader)
      log.machine.resume(atLevel: 7)
    }
    log.level = 8
    log.run(["DEL session:1", "SET session:1 w EX 9"])
    #expect(log.machine.dataBytes == size)

    let exempt = storedBytes(log.machine) - size
    log.run("SET further v EX 9")
    try log.machine.keyspace.backend.store.state?.flush()
    start()
    #expect(exempt > 2_000 && log.machine.dataBytes == storedBytes(log.machine) - exempt)
    for line in ["FLUSHALL", "SET new v EX 9"] { log.run(line) }
    #expect(log.machine.dataBytes == storedBytes(log.machine))
  }
}
