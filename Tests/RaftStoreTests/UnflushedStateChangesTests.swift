import Foundation
import RaftCRocksDB
import RaftCore
import RaftTestSupport
import Testing

@testable import RaftStore

@Suite("Changes on their way to a database", .realTime)
final class UnflushedStateChangesTests {
  private let folder = NSTemporaryDirectory() + "/raftnode-test-\(UUID().uuidString)"
  private let database: RocksDatabase
  private let state: MachineState

  init() throws {
    database = try RocksDatabase(
      at: folder, .init(hasLog: false, cacheBytes: 1 << 20, writeBufferBytes: 256 << 10))
    state = MachineState(database, generation: 1)
  }

  deinit { database.leave() }

  private func flush() throws {
    try state.flush(state.seal())
    state.didFlush()
  }

  private func tables() throws -> [String] {
    try FileManager.default.contentsOfDirectory(atPath: folder).filter { $0.hasSuffix(".sst") }.sorted()
      .map { "\(folder)/\($0)" }
  }

  /// Sets or removes a value if `isAccepted`. Returns each former value that the state has shown.
  private func offer(_ value: Bytes?, for key: Bytes, isAccepted: Bool) -> [Bytes?] {
    var seen: [Bytes?] = []
    key.withUnsafeBytes { key in
      if state.withValue(of: key, { seen.append(Bytes($0)) }) == .absent { seen.append(nil) }
      let isSet = (value ?? []).withUnsafeBytes {
        state.put(value == nil ? nil : $0, for: key) { former in
          seen.append(former.map { Bytes($0) })
          return isAccepted
        }
      }
      #expect(isSet == isAccepted)
    }
    return seen
  }

  @Test("the manifest stops growing, and still lists all files")
  func manifest() throws {
    // The manifest has the first and the last key of each file.
    let keys = (0..<4).map { Bytes(repeating: $0, count: 2_000) }
    for round in 0..<60 {
      state.put([UInt8(round)], for: keys[round % 4])
      try flush()
    }
    let copy = folder + "/copy"
    try database.checkpoint(to: copy)
    #expect(
      try Data(contentsOf: URL(filePath: "\(copy)/\(RocksLogFileInspector(in: copy).manifest)")).count < 128
        << 10)
    let opened = try RocksDatabase(at: copy, .init(hasLog: false, cacheBytes: 1, writeBufferBytes: 1 << 20))
    opened.leave()
    #expect(keys.map(MachineState(opened, generation: 2).get) == [[56], [57], [58], [59]])
  }

  @Test("a scan finds all keys of a buffer so large that some were sorted on arrival", .long)
  func manyKeys() {
    let keys = (0..<133_000).map { number in withUnsafeBytes(of: UInt32(number).bigEndian) { Bytes($0) } }
    for key in keys { state.add([1], for: key) }
    for key in keys[2_000..<132_000] { state.delete(key) }
    var found: [Bytes] = []
    state.scan(from: [], to: nil) { key, _ in
      found.append(key)
      return true
    }
    #expect(found == Array(keys[..<2_000] + keys[132_000...]))
  }

  @Test("a state, its views and its database match a sorted array", arguments: 1...6)
  func agreesWithModel(seed: UInt64) throws {
    var (source, model, sealed) = (
      PairSource(seed: seed), SortedPairs(), MachineState.ImmutableWriteBuffer?.none
    )
    var views: [(view: MachineStateView, model: SortedPairs)] = []
    for _ in 0..<2_500 {
      let isKnown = !model.keys.isEmpty && source.draw(2) == 0
      let (key, value) = (isKnown ? model.keys[source.draw(model.keys.count)] : source.key(), source.value())
      switch source.draw(1_000) {
      case 0..<450:
        let isAccepted = source.draw(5) > 0
        let value = source.draw(8) > 0 ? value : nil
        let seen = offer(value, for: key, isAccepted: isAccepted)
        try #require(seen.count == 2 && seen.allSatisfy { areSame($0, model[key]) })
        if isAccepted { model[key] = value }
      case 450..<985:
        let value = source.draw(3) == 0 ? nil : value
        try #require(areSame(state.exchange(value, for: key, returning: 0..<Int.max)?.bytes, model[key]))
        model[key] = value
      case 985..<992:
        let upper = key.dropLast(2) + [255]
        state.delete(from: key, to: Bytes(upper))
        model.remove(from: key, to: Bytes(upper))
      case 992..<995: views.append((try #require(state.view()), model))
      default:
        if let written = sealed.take() {
          try state.flush(written)
          state.didFlush()
        } else {
          // Enough bytes make the changes a table file of their own.
          let filler = Bytes(repeating: 1, count: source.draw(3) == 0 ? 0 : 300_000)
          state.setOwn(filler, for: [1])
          sealed = state.seal()
        }
      }
    }
    for (view, model) in views { #expect(SortedPairs { view.scan(from: [], to: nil, $0) } == model) }
    if let sealed { try state.flush(sealed) }
    try state.flush(state.leftover())
    #expect(SortedPairs { MachineState(database, generation: 1).scan(from: [], to: nil, $0) } == model)
  }

  @Test("values survive when the space of former ones is reclaimed, and a view keeps its own")
  func repacking() throws {
    var (source, model) = (PairSource(seed: 3), SortedPairs())
    var views: [(view: MachineStateView, model: SortedPairs)] = []
    for step in 0..<3_000 {
      let (key, value) = ([UInt8(source.draw(40))], source.draw(4) == 0 ? nil : source.value())
      _ = state.exchange(value, for: key, returning: 0..<0)
      model[key] = value
      if step % 300 == 299 { views.append((try #require(state.view()), model)) }
    }
    for (view, model) in views { #expect(SortedPairs { view.scan(from: [], to: nil, $0) } == model) }
  }

  @Test("reads of the newest values need no database, even after flushes with few changes or none")
  func cache() throws {
    func key(_ number: Int) -> Bytes { [UInt8(number / 100), UInt8(number % 100)] }
    for number in 0..<600 {
      state.put(Bytes(repeating: 1, count: 900), for: key(number))
      if number % 100 == 99 { try flush() }
    }
    state.put([1], for: key(600))
    for _ in 0..<3 { try flush() }
    // Only the values in memory remain.
    var batch = WriteBatch()
    batch.deleteRange(from: [], to: [255])
    try database.apply(batch)
    let kept = (0...600).filter { state.get(key($0)) != nil }
    #expect(Array(kept.suffix(401)) == Array(200...600))
    #expect(kept.count * 900 <= database.writeBufferBytes * 3 / 2 + database.recordBytes)
  }

  @Test(
    "a compaction keeps the first pairs of a database while a view shows only those",
    arguments: [300_000, 600_000])
  func firstPairs(bytes: Int) throws {
    let value = Bytes(repeating: 1, count: bytes)
    state.put(value, for: [2])
    try state.flush()
    let view = try #require(state.view())
    for key in [[1], [3]] as [Bytes] { state.put(value, for: key) }
    try state.flush()
    rocksdb_compact_range(database.handle, nil, 0, nil, 0)
    #expect(areSame(state.get([2]), value) && areSame(view.get([2]), value))
  }

  @Test("a first flush of many short pairs is a table file, and a compaction keeps them while a view exists")
  func manyFirstPairs() throws {
    let roomy = try RocksDatabase(
      at: folder + "-roomy", .init(hasLog: false, cacheBytes: 1 << 20, writeBufferBytes: 16 << 20))
    roomy.leave()
    let first = MachineState(roomy, generation: 1)
    let keys: [Bytes] = (0..<16_384 as Range<Int>).map { [UInt8($0 % 128), UInt8($0 / 128)] }
    for key in keys { first.add(key, for: key) }
    try first.flush()
    // A batch would take a number for each pair.
    #expect(rocksdb_get_latest_sequence_number(roomy.handle) == 1)
    let view = try #require(first.view())
    first.put([1], for: [64])
    try first.flush()
    rocksdb_compact_range(roomy.handle, nil, 0, nil, 0)
    #expect(keys.allSatisfy { first.get($0) == $0 } && view.get([64]) == nil)
  }

  @Test("a draft that a crash has left as another name of a table file does no harm")
  func leftDraft() throws {
    let value = Bytes(repeating: 1, count: 300_000)
    state.put(value, for: [1])
    try flush()
    let table = try #require(try tables().last)
    try #require(link(table, "\(folder)/\(RocksDatabase.draftName)") == 0)
    state.put(value, for: [2])
    try flush()
    #expect(
      SortedPairs { MachineState(database, generation: 1).scan(from: [], to: nil, $0) }.keys == [[1], [2]])
    #expect(!FileManager.default.fileExists(atPath: "\(folder)/\(RocksDatabase.draftName)"))
  }

  @Test("a state that is restored in chunks gets files of the usual size")
  func chunks() throws {
    for number in 0..<12 as Range<UInt8> {
      state.put(Bytes(repeating: number, count: database.writeBufferBytes / 4), for: [number])
      state.spillIfFull()
      #expect((state.recentBytes == 0) == (number % 4 == 3))
    }
  }

  @Test("a copy of the files has the pairs and removed ranges of table files, in their order")
  func copiedFiles() throws {
    let filler = Bytes(repeating: 1, count: 300_000)
    for number in 0..<9 as Range<UInt8> { state.put([1], for: [number]) }
    state.spill()
    state.delete(from: [2], to: [7])
    state.put(filler, for: [2])
    state.put([2], for: [4])
    state.delete([8])
    try flush()
    try database.checkpoint(to: folder + "/copy")
    let copy = try RocksDatabase(
      at: folder + "/copy", .init(hasLog: false, cacheBytes: 1, writeBufferBytes: 1 << 20))
    let found = SortedPairs { MachineState(copy, generation: 1).scan(from: [], to: nil, $0) }
    #expect(found.keys == [[0], [1], [2], [4], [7]] && found.values.map(\.count) == [1, 1, 300_000, 1, 1])
    #expect(found.values[3] == [2])
  }

  @Test("reading near a new long value doesn't load it, but a check finds damage in it", .linux(for: "/proc"))
  func longValue() throws {
    func bytesRead() throws -> Int {
      let counts = try FileHandle(forReadingAtPath: "/proc/thread-self/io")?.readToEnd() ?? Data()
      return try #require(
        String(decoding: counts, as: UTF8.self).firstMatch(of: /rchar: (\d+)/).flatMap { Int($0.1) })
    }
    for number in 1..<5 as Range<UInt8> { state.put([1], for: [number]) }
    try flush()
    state.put([1], for: [0])
    state.put(Bytes(repeating: 7, count: 5 << 20), for: [6])
    state.put([1], for: [7])
    try flush()
    let (stored, before) = (MachineState(database, generation: 1), try bytesRead())
    #expect(stored.get([0]) == [1] && stored.get([7]) == [1])
    #expect(SortedPairs { stored.scan(from: [1], to: [6], $0) }.keys.count == 4)
    #expect(try bytesRead() - before < 100_000)
    #expect(stored.get([6])?.count == 5 << 20)

    let table = try #require(try tables().last)
    let file = try #require(FileHandle(forUpdatingAtPath: table))
    try file.seek(toOffset: 1 << 20)
    try file.write(contentsOf: [8])
    var options = RocksDatabase.Options(hasLog: false, cacheBytes: 1 << 20, writeBufferBytes: 1 << 20)
    options.isReadOnly = true
    let damaged = try RocksDatabase(at: folder, options)
    #expect(throws: StoreError.self) { try damaged.readAllBlocks() }
    #expect(throws: StoreError.self) { try damaged.scan(from: [], to: nil) { _, _ in true } }
  }

  @Test(
    "the files of a large removed range are deleted if table files brought both", .realTime,
    .timeLimit(.minutes(1)))
  func space() async throws {
    var random = RandomSource(seed: 1)
    let noise: Bytes = (0..<8_192).map { _ in random.next() }.withUnsafeBytes { Bytes($0) }
    // After this, the database has a last level.
    state.setOwn([1], for: [1])
    try flush()
    rocksdb_compact_range(database.handle, nil, 0, nil, 0)
    for number in 0..<100 as Range<UInt8> { state.put(noise, for: [number]) }
    try flush()
    state.delete(from: [], to: [200])
    state.put(Bytes(repeating: 1, count: 300_000), for: [200])
    try flush()
    // RocksDB has no event for the end of a compaction.
    while try tables().contains(where: { FileManager.default.contents(atPath: $0)?.count ?? 0 > 1 << 20 }) {
      try await Task.sleep(for: .milliseconds(20))
      try flush()
    }
    #expect(SortedPairs { state.scan(from: [], to: nil, $0) }.keys == [[200]])
  }

  @Test("warming passes on the keys without a change to the next layer")
  func warming() {
    var changes = UnflushedStateChanges()
    for number in UInt8.min...UInt8.max where number % 3 > 0 {
      [1, number].withUnsafeBytes {
        changes.set(
          number % 3 == 1 ? BorrowedKeyOrValue([number]) : nil,
          for: BorrowedStateKey(stored: $0, hash: UInt32(number) << 6))
      }
    }
    var hashes: [UInt32] = (0..<256).map { $0 << 6 }
    let others: [UInt32] = hashes.filter { $0 % 3 == 0 }
    changes.warm(&hashes)
    #expect(hashes == others)
  }

  @Test("deleted data takes no memory after one more flush", arguments: [false, true])
  func release(isRange: Bool) {
    var (values, removals) = (UnflushedStateChanges(), UnflushedStateChanges())
    for number in UInt8.min...UInt8.max {
      BorrowedStateKey.KeyOwnerPrefix.machine.withKey([number]) {
        values.set(BorrowedKeyOrValue([1, 2, 3]), for: $0)
        if !isRange { removals.set(nil, for: $0) }
      }
    }
    if isRange { removals.remove(from: [1], to: [2]) }
    let cache = removals.cache(above: values, bytesMax: 1 << 20)
    #expect(cache.bytes == removals.bytes)
    #expect(UnflushedStateChanges().cache(above: cache, bytesMax: 1 << 20).bytes == 0)
  }
}
