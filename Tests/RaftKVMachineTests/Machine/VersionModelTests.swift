import RaftCore
import RaftKVModel
import RaftKVSupport
import RaftStateMachine
import RaftStore
import RaftTestSupport
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

/// Runs random commands, and remembers what a client has read after each.
private struct VersionModel {
  private static let keys = ["a/1", "a/2", "a/3", "b"]
  private static let long = String(repeating: "long", count: 17_000)

  var log = MachineLog()
  /// A replica in memory that is often replaced by a snapshot of itself.
  var twin = MachineLog()
  var random: RandomSource
  private let state: MachineState?
  private var seen: [(revision: UInt64, time: UInt64, replies: [Reply])] = []
  private(set) var counts = (known: 0, notKept: 0, reverts: 0)

  init(seed: UInt64) {
    random = RandomSource(seed: seed)
    state = seed % 2 == 0 ? MachineState(MemoryDevice(), generation: 1) : nil
    if let state { log.machine.keep(in: state) }
  }

  private mutating func one<Value>(of values: [Value]) -> Value {
    values[Int.random(in: values.indices, using: &random)]
  }

  /// Changes both replicas, and reads all keys.
  mutating func both(_ change: (inout MachineLog) -> Void) {
    change(&log)
    change(&twin)
    guard
      case .replies(let replies) = log.machine.read(.run(Self.keys.map { MachineLog.call("@ns GET \($0)") }))
    else {
      return
    }
    seen.append((log.revision, log.time, replies))
  }

  private mutating func line() -> String {
    let (key, other, value) = (one(of: Self.keys), one(of: Self.keys), "v\(log.revision)")
    return "@ns "
      + one(of: [
        "SET \(key) \(value)", "SET \(key) \(value)", "SET \(key) \(value) PX 3", "PEXPIRE \(key) 5",
        "PERSIST \(key)",
        "APPEND \(key) \(value)", "DEL \(key)", "RENAME \(key) \(other)", "COPY \(key) \(other) REPLACE",
        "HSET \(key) f 1",
        "MSET \(key) \(value) \(other) x",
        "EVAL redis.call('set','\(key)','\(value)')_redis.call('del','\(other)') 0",
        one(of: ["FLUSHDB", "FLUSHALL", "SET \(key) \(Self.long)", "SETRANGE \(key) 17000 \(value)"]),
      ])
  }

  mutating func step() throws {
    log.time += one(of: [0, 1, 4])
    twin.time = log.time
    let (first, second) = (line(), line())
    switch Int.random(in: 0..<14, using: &random) {
    case 0: both { $0.run([first, second]) }
    // The transaction exceeds a limit, so it is undone.
    case 1: both { $0.run([first, second, "@ns SETRANGE huge 99999999 x"], marks: .transaction) }
    // A plain write of a JSON client removes no expired keys.
    case 2, 3: both { $0.apply(.put(namespace: Bytes("other".utf8), key: [1], value: Bytes("1".utf8))) }
    case 4: both { $0.apply(.tick) }
    case 5: try revert()
    case 6: try restart()
    default: both { $0.run(first) }
    }
  }

  private mutating func revert() throws {
    let past = one(of: Array(seen.suffix(9)))
    var reply = Reply.null
    both { reply = $0.reply(to: .revert, "a/*", at: .revision(past.revision), in: "ns") }
    guard case .bulk(let bytes) = reply, case let answer = try VersionAnswer(decoding: bytes),
      answer.refusal == nil,
      answer.skipped == 0, let now = seen.last
    else { return }
    counts.reverts += 1
    let isEqual = now.replies.prefix(3) == past.replies.prefix(3)
    #expect(isEqual, "revision \(now.revision) has reverted to \(past.revision)")
  }

  private mutating func restart() throws {
    twin = try twin.restored()
    #expect(twin.machine.keyspace.counts.bytes == log.machine.keyspace.counts.bytes)
    guard let state else { return }
    try state.flush(state.seal())
    state.didFlush()
    log.machine.keep(in: state)
    log.machine.resume(after: log.revision)
  }

  /// Checks that the records and the queue have exactly the pairs that the lists name.
  private func checkPairs() {
    var keyspace = log.machine.keyspace
    let (backend, name) = (keyspace.backend, Bytes("ns".utf8))
    func pairs(_ section: VersionLayout.Section) -> [Bytes] {
      var keys: [Bytes] = []
      backend.scan(from: VersionLayout.key(section, of: name), to: VersionLayout.end(of: section, of: name)) {
        key, _ in
        keys.append(key)
        return true
      }
      return keys
    }
    var named: [Bytes] = []
    for stored in pairs(.lists) {
      let timeline = KeyTimeline(
        Bytes(stored[VersionLayout.key(.lists, of: name).count...]), in: name, &keyspace)
      #expect(timeline.list.oldestRevision.map { $0 >= timeline.list.queuedRevision } == true)
      named += timeline.list.filter { $0.recordBytes > 0 }.map { timeline.recordKey(of: $0) }
      named.append(VersionLayout.key(.queue, of: name, number: timeline.list.queuedRevision, timeline.key))
    }
    #expect(named.sorted { $0.lexicographicallyPrecedes($1) } == pairs(.records) + pairs(.queue))
  }

  /// Compares the reads at all revisions, and at the end of each millisecond, with what the client has seen.
  mutating func check(from start: UInt64) throws {
    #expect(log.snapshot == twin.snapshot)
    try NamespaceRecount.check(log.machine)
    checkPairs()
    for (position, past) in seen.enumerated() {
      let endsTime = position + 1 == seen.count || seen[position + 1].time > past.time
      for point in [VersionPoint.revision(past.revision)] + (endsTime ? [.date(past.time)] : []) {
        for (key, expected) in zip(Self.keys, past.replies) {
          let answer = try log.answer(to: .read, key, at: point, in: "ns")
          guard answer.refusal != .notKept else {
            if past.revision >= start { counts.notKept += 1 }
            continue
          }
          counts.known += 1
          let value = answer.rows[0].versions[0].value.map { Reply.bulk($0.payload) } ?? .null
          let found = answer.refusal == .otherType ? .error(CommandError.wrongType.text) : value
          // A key of another type may have expired unnoticed before a flush. Such a read is an error either way.
          let isEqual = found == expected || answer.refusal == .otherType && expected == .null
          try #require(isEqual, "\(key) at \(point), read at \(log.revision)")
        }
      }
    }
  }
}

@Suite("A read at a kept moment equals what a client read then")
struct VersionModelTests {
  private static let settings = [
    "keep-versions=1000", "keep-versions=4", "keep-versions=1000 maxmemory=3000",
  ]

  private func run(seed: UInt64, steps: Int) throws {
    var model = VersionModel(seed: seed)
    let settings = Self.settings[Int(seed / 2) % Self.settings.count]
    model.both { $0.run("@other SET k v") }
    for _ in 0..<8 { try model.step() }
    model.both { $0.configure("ns", settings) }
    model.both { $0.configure("other", "keep-versions=2") }
    let start = model.log.revision
    for _ in 0..<steps { try model.step() }
    try model.check(from: start)

    let split = Split(id: 7, of: ClusterID(1), by: "child", from: "main", labels: ["ns"], members: [])
    var parent = try model.log.restored()
    for phase: Split.Phase in [.frozen, .forking, .moved] { parent.machine.follow(split.entering(phase)) }
    parent.settle()
    let prefix = KeyLayout.range(of: Bytes("ns".utf8), in: .versions).lower
    #expect(model.log.snapshot.firstRange(of: prefix) != nil && parent.snapshot.firstRange(of: prefix) == nil)
    model.both { log in
      for phase: Split.Phase in [.frozen, .forking, .taken] { log.machine.follow(split.entering(phase)) }
      // The sweep after a flush is due.
      log.time += 60_000
      log.apply(.tick)
    }
    while model.log.machine.keyspace.claims.isPruning { model.both { $0.apply(.tick) } }
    #expect(model.log.record("other") == nil)
    try model.check(from: start)
    let counts = model.counts
    #expect(counts.known > 0)
    if settings == Self.settings[0] {
      #expect(counts.notKept * 20 < counts.known && counts.reverts > 0, "\(counts)")
    }
  }

  @Test("through rollbacks, snapshots, restarts and a split", .tags(.slow), arguments: 0..<6 as Range<UInt64>)
  func quick(seed: UInt64) throws { try run(seed: seed, steps: 100) }

  @Test("with many seeds", .long, arguments: 6..<66 as Range<UInt64>)
  func many(seed: UInt64) throws { try run(seed: seed, steps: 200) }
}
