import RaftCore
import RaftKVExport
import RaftStore
import RaftTestSupport
import Testing

@testable import RaftKV
@testable import RaftKVMachine
@testable import RaftKVMachineSupport
@testable import RaftReplica

/// The model is a replica at level 7, which keeps each value in one record.
@Suite("Long values in pages")
struct PagedValueHeadTests {
  /// `#` is a key, `%` an offset near the end of a page, `^` the same in bits, `~` a text, and `=` a long one.
  private static let changes = [
    "SETBIT # ^ 1", "SETBIT # ^ 0", "SETRANGE # % ~", "APPEND # ~", "BITFIELD # INCRBY i37 ^ % GET u9 ^",
    "BF.MADD f % ^ ~",
  ]
  private static let others = [
    "GET #", "GETRANGE # % %", "GETBIT # ^", "STRLEN #", "BITCOUNT # % %", "BITPOS # 1 %", "INCR #",
    "HGET # f",
    "RENAME # #", "COPY # # REPLACE", "MOVE # 1", "DEL #", "SET # ~", "EXPIRE # %", "EXPIRE # 0", "PERSIST #",
    "TTL #",
    "GETEX # EX %", "DUMP #", "OBJECT ENCODING #", "MEMORY USAGE #", "SUNIONSTORE # none",
    "ZRANGESTORE # none 0 1",
    "SORT none STORE #", "BF.MEXISTS f % % ^", "BF.INFO f", "DUMP f", "EXPIRE f %", "APPEND f x",
    "FLUSHDB", "@1 FLUSHDB", "FLUSHALL", "GETDEL #", "GETEX # PXAT 1", "BITOP NOT # #", "MSET # ~ # ~",
    "EVAL redis.call('APPEND','#','~')_return_redis.call('GETRANGE','#',-9,-1) 0",
    // These store a single page.
    "SET # =", "SET # = EX %", "MSET # = # =", "SET # = PXAT 1", "BITFIELD_RO # GET i37 ^", "DELIFEQ # =",
    "EVAL redis.call('SET','#','=')_redis.call('RENAME','#','#') 0",
    // This exceeds a limit, which undoes its transaction.
    "SETRANGE # 2000000 x", "SETRANGE # 2000000 x",
  ]

  private static func line(_ random: inout RandomSource) -> String {
    func number(_ range: Range<Int>) -> Int { Int.random(in: range, using: &random) }
    let forms = number(0..<2) == 0 ? changes : others
    return forms[number(forms.indices)].map { character -> String in
      let offset = number(15..<24) * PagedValueHead.pageBytes + number(-3..<3)
      return switch character {
      case "#": "k\(number(0..<2))"
      case "%": "\(offset)"
      case "^": "\(8 * offset + number(0..<8))"
      case "~": String(repeating: "\(offset)", count: number(0..<4) == 0 ? 400 : 1)
      case "=": String(repeating: "\(offset)", count: 14_000)
      default: "\(character)"
      }
    }.joined()
  }

  private static func log(hasDatabase: Bool) -> MachineLog {
    var log = MachineLog()
    if hasDatabase { log.machine.keep(in: MachineState(MemoryDevice(), generation: 1)) }
    return log
  }

  private static func watch(_ log: MachineLog, from index: UInt64, bytesMax: Int = .max) -> KeyValueAnswer {
    let filter = KeyFilter(namespace: MachineLog.namespace, key: Bytes("k".utf8), isPrefix: true)
    return log.machine.read(
      .changes(ChangeQuery(filter: filter, position: HistoryPosition(index: index), bytesMax: bytesMax)))
  }

  private static func pageCount(_ log: MachineLog) -> Int {
    var count = 0
    log.machine.keyspace.backend.scan(from: StoredTable.members.prefix, to: StoredTable.members.end) { _, _ in
      count += 1
      return true
    }
    return count
  }

  private static func export(_ log: MachineLog) throws -> Bytes {
    // The level, the last entry, the time, and no sessions.
    let snapshot: Bytes = [8] + Bytes(repeating: 0, count: 32) + log.snapshot
    var file = Bytes()
    _ = try RDBExport(try IndexedSnapshotFile(next: { $0 == 0 ? snapshot : [] }), output: { file += $0 })
    return file
  }

  @Test(
    "give the replies, events and exports of whole values, and leave nothing behind", .tags(.slow),
    arguments: 0..<4 as Range<UInt64>)
  func model(seed: UInt64) throws {
    var random = RandomSource(seed: seed)
    var (log, model) = (Self.log(hasDatabase: seed % 2 == 0), MachineLog(level: 7))
    log.set(.valueLimit, 1 << 20)
    model.set(.valueLimit, 1 << 20)
    let start = ["BF.RESERVE f 0.01 1 EXPANSION 12000"]
    let steps = (0..<100).map { step in (0...step % 4).map { _ in Self.line(&random) } }
    let end = ["DEL f"] + start + ["BF.MADD f a b", "BF.ADD f c", "SETBIT k0 200000 1", "APPEND k0 x"]
    for lines in [start] + steps + [end] {
      let marks: CallListFlags = lines.count > 2 ? .transaction : []
      // The comparisons aren't in the macros, which would print the values.
      let isSame = log.run(lines, marks: marks) == model.run(lines, marks: marks)
      try #require(isSame, "\(lines.map { $0.prefix(60) })")
    }
    #expect(Self.pageCount(log) > 40 && Self.pageCount(model) == 0)
    let scan = KeyValueQuery.page(
      PageQuery(
        namespace: MachineLog.namespace, from: [], to: nil, limit: 9, bytesMax: .max))
    let agreements = [
      Self.watch(log, from: 1) == Self.watch(model, from: 1), try Self.export(log) == Self.export(model),
      log.machine.read(scan) == model.machine.read(scan),
    ]
    #expect(agreements == [true, true, true])
    var (restored, reader) = (MachineLog(), SnapshotReader(log.snapshot))
    try restored.machine.restore(from: &reader)
    let isRestored = restored.snapshot == log.snapshot && restored.run("GET k0") == model.run("GET k0")
    #expect(isRestored)
    log.run(["DEL k0 k1 f", "@1 DEL k0 k1"])
    log.apply(.tick)
    #expect(Self.pageCount(log) == 0)
  }

  @Test("are charged and written the same at any length", arguments: [false, true])
  func flat(hasDatabase: Bool) {
    let lines = [
      "SETBIT k 99 1", "GETBIT k 99", "SETRANGE k 5 x", "GETRANGE k 5 9", "BITFIELD k INCRBY u8 0 1",
      "APPEND k x",
      "EXPIRE k 9", "RENAME k l", "BF.ADD f b", "BF.EXISTS f b",
    ]
    let units = [120_000, 1_200_000].map { length in
      var log = Self.log(hasDatabase: hasDatabase)
      log.run(["SETRANGE k \(length) x", "APPEND k x", "BF.RESERVE f 0.01 \(length)", "BF.ADD f a"])
      return lines.map { line -> Int in
        log.run(line)
        #expect(log.machine.keyspace.tally.members <= 9, "\(line)")
        return log.machine.keyspace.meter.units
      }
    }
    for place in lines.indices { #expect(units[1][place] < units[0][place] * 3 / 2, "\(lines[place])") }
  }

  @Test("keep a string that was set whole apart from its key", arguments: [false, true])
  func single(hasDatabase: Bool) {
    var log = Self.log(hasDatabase: hasDatabase)
    let value = String(repeating: "v", count: 300_000)
    log.run(["SET k \(value)", "SET k \(value)"])
    #expect(Self.pageCount(log) == 1 && !log.machine.keyspace.hasGarbage)
    for line in [
      "EXPIRE k 9", "PERSIST k", "RENAME k l", "BITPOS l 1 9", "BITFIELD_RO l GET u8 9", "DELIFEQ l v",
    ] {
      log.run([line], marks: .transaction)
      #expect(
        log.machine.keyspace.meter.units < 50_000 && log.machine.keyspace.meter.heldBytes < 1_000, "\(line)")
    }
    let isKept = log.run("GETDEL l") == .bulk(value)
    #expect(isKept && Self.pageCount(log) == 0 && log.machine.keyspace.countedBytes == 0)
  }

  @Test("give an error if a single page is missing")
  func missingPage() {
    var log = MachineLog()
    log.run("SETRANGE k 300000 x")
    log.machine.keyspace.backend.delete(from: StoredTable.members.prefix, to: StoredTable.members.end)
    #expect(
      log.run(["GET k", "APPEND k x"]).allSatisfy { $0 == .error(CommandError.damagedCollection.text) })
  }

  @Test("count a single page that undoing keeps, or that an eviction frees")
  func singleSize() {
    var log = MachineLog()
    for key in 0..<8 { log.run("SETRANGE k\(key) 300000 x") }
    log.set(.workMemoryLimit, 1 << 20)
    #expect(log.run(["DEL k0 k1 k2 k3 k4"], marks: .transaction).first?.isOver(.workMemoryLimit) == true)
    log.set(.evictionPolicy, EvictionPolicy.allKeysLRU.rawValue)
    log.evict(below: 2_000_000)
    #expect(log.run("DBSIZE") == .integer(6))
  }

  @Test("let a filter grow by further parts")
  func growth() {
    var (log, model) = (MachineLog(), MachineLog(level: 7))
    let additions = (0..<6).map { round in
      "BF.MADD f " + (0..<300).map { "\(round):\($0)" }.joined(separator: " ")
    }
    let lines = ["BF.RESERVE f 1e-19 1 EXPANSION 40"] + additions + ["DUMP f"]
    let isSame = log.run(lines) == model.run(lines)
    #expect(isSame && Self.pageCount(log) > 700)
  }

  @Test("count with their whole length in a page of events, which a flush leaves as it is")
  func watches() {
    var log = MachineLog()
    for line in ["SETRANGE k 20000 x", "APPEND k y", "APPEND k z"] { log.run(line) }
    let count =
      if case .changes(let page) = Self.watch(log, from: 2, bytesMax: 9_000) { page.items.count } else { 0 }
    #expect(count == 1)
    let before = Self.watch(log, from: 2, bytesMax: 9_000)
    // The new value gets the number of the former one.
    log.run(["FLUSHALL", "SETRANGE k 19000 other", "SETBIT k 1 1", "SETBIT k 2 1"])
    let isSame = Self.watch(log, from: 2, bytesMax: 9_000) == before
    #expect(isSame)
  }

  @Test("are forgotten for watches beyond the limits on pages and strings", arguments: [false, true])
  func forgetting(hasManyStrings: Bool) {
    var former = StringPageHistory()
    let paged = PagedValueHead(.string, expiry: nil, version: 1, id: 1, count: 1)
    for number in 1...UInt64(hasManyStrings ? StringPageHistory.sourcesMax : StringPageHistory.countMax) + 1 {
      former.add([7], ofPage: 0, of: 1, at: (number, 0))
      let other = PagedValueHead(.string, expiry: nil, version: 1, id: number, count: 1)
      former.noteEvent(of: hasManyStrings ? other : paged, in: [], at: (number, 1))
    }
    #expect(former.value(of: paged, in: [], at: (1, 1), NodeBackend()) == nil)
    #expect(former.value(of: paged, in: [], at: (1_024, 1), NodeBackend())?.payload == [7])
  }

  @Test("free their pages when they are evicted or expire", arguments: [false, true])
  func leaving(hasDatabase: Bool) {
    var log = Self.log(hasDatabase: hasDatabase)
    log.set(.evictionPolicy, EvictionPolicy.allKeysLRU.rawValue)
    log.run(["SETRANGE old 90000 x", "APPEND old y"])
    log.run(["SETRANGE k 20000 x", "APPEND k y", "GETEX k PX 5", "SET short v"])
    log.evict(below: 25_000)
    #expect(log.run(["EXISTS old", "EXISTS k short"]) == [.integer(0), .integer(2)])
    _ = log.machine.apply(.tick, at: ApplyContext(revision: log.revision + 1, time: 2_000))
    #expect(Self.pageCount(log) == 0 && log.machine.keyspace.countedBytes < 100)
  }

  @Test("are found by a JSON client although reading them exceeds the budget")
  func overBudget() {
    var log = MachineLog()
    log.run(["SETRANGE k 20000 x", "APPEND k y"])
    log.machine.keyspace.meter.leave(30_000)
    let value = ValueJSONRenderer.value(of: Bytes("k".utf8), in: MachineLog.namespace, &log.machine.keyspace)
    #expect(value?.payload.count == 20_002 && log.machine.keyspace.meter.hasRefused)
  }

  @Test("are rejected in a snapshot if their head is damaged")
  func heads() {
    func record(_ kind: StoredValue.Kind, count: Int) -> Bytes {
      let paged = PagedValueHead(kind, expiry: nil, version: 1, id: 1, count: count)
      return paged.header.record(with: paged.head).array
    }
    let valid = record(.string, count: 20_000)
    #expect(StoredValue.isReadable(valid))
    for damaged in [
      valid + [0], Bytes(valid.dropLast()), record(.hash, count: 1), record(.string, count: .max),
    ] {
      #expect(!StoredValue.isReadable(damaged))
    }
  }
}
