import Foundation
import RaftCore
import RaftTestSupport
import Testing

@testable import RaftStore

@Suite("The filter of all keys", .realTime)
struct KeyFilterTests {
  private let folder: TestDirectory
  private var path: String { folder.path + "/database" }

  init() throws { folder = try TestDirectory() }

  private func open(cacheBytes: Int = 128 << 20) throws -> MachineState {
    let settings = RocksDatabase.Options(hasLog: false, cacheBytes: cacheBytes, writeBufferBytes: 64 << 10)
    return MachineState(try RocksDatabase(at: path, settings), generation: 1)
  }

  private func key(_ number: Int) -> Bytes { withUnsafeBytes(of: UInt32(number).bigEndian) { Bytes($0) } }

  private func fill(_ numbers: some Sequence<Int>) throws {
    let state = try open()
    for number in numbers { state.put([0], for: key(number)) }
    try state.flush()
  }

  /// Asks for absent keys. Returns how many of them have reached the database.
  @discardableResult
  private func miss(_ state: MachineState) -> Int {
    let before = state.misses
    #expect((0..<RocksDatabase.missesMin).allSatisfy { state.get(key($0) + [1]) == nil })
    return state.misses - before
  }

  private func flush(_ state: MachineState, meanwhile: () -> Void = {}) throws {
    let sealed = state.seal()
    meanwhile()
    try state.flush(sealed)
    meanwhile()
    state.didFlush()
  }

  private func complete(_ state: MachineState, meanwhile: () -> Void = {}) throws {
    for _ in 0..<200 where !state.filter.isComplete {
      miss(state)
      try flush(state, meanwhile: meanwhile)
    }
    try #require(state.filter.isComplete)
  }

  @Test(
    "no key is lost, whether it's written before, during or after the building", .tags(.slow),
    arguments: [1, 2, 3])
  func model(seed: UInt64) throws {
    var random = RandomSource(seed: seed)
    var values: [Bytes?] = (0..<70_000).map { $0 % 2 == 0 ? [0] : nil }
    try fill(values.indices.filter { values[$0] != nil })
    let state = try open()
    func change() {
      for turn in 0..<1_000 {
        let number = Int.random(in: 0..<values.count - 20, using: &random)
        let value: Bytes? = turn % 4 == 0 ? nil : [.random(in: 1...255, using: &random)]
        #expect(state.exchange(value, for: key(number), returning: 0..<1)?.bytes == values[number])
        values[number] = value
        guard turn % 200 == 0 else { continue }
        state.delete(from: key(number), to: key(number + 20))
        values.replaceSubrange(number..<number + 20, with: repeatElement(nil, count: 20))
      }
    }
    try complete(state, meanwhile: change)
    for _ in 0..<3 { try flush(state, meanwhile: change) }
    #expect(miss(state) < RocksDatabase.missesMin / 100)
    #expect(values.indices.allSatisfy { state.get(key($0)) == values[$0] })
  }

  @Test("keys that reach the device without a flush are found")
  func spilled() throws {
    let state = try open()
    try complete(state)
    state.put([1], for: [1])
    state.spill()
    #expect(state.get([1]) == [1])
  }

  @Test("a database that fills after it was cleared has a filter from its first flush on")
  func cleared() throws {
    let state = try open()
    state.delete(from: [], to: [255])
    for number in 0..<RocksDatabase.missesMin {
      _ = key(number).withUnsafeBytes { state.put($0, for: $0) { $0 == nil } }
    }
    try flush(state)
    #expect(state.filter.isComplete)
    #expect(
      (0..<RocksDatabase.missesMin).allSatisfy {
        BorrowedStateKey.KeyOwnerPrefix.machine.withKey(key($0)) { !state.filter.excludes($0.hash) }
      })
  }

  @Test("nothing is built without misses, or with a small cache", arguments: [false, true])
  func needless(isSmall: Bool) throws {
    let state = try open(cacheBytes: isSmall ? 32 << 20 : 128 << 20)
    if isSmall { miss(state) }
    try flush(state)
    #expect(!state.filter.isComplete)
  }

  @Test("a damaged block doesn't make its keys count as absent")
  func damaged() throws {
    try fill(0..<10_000)
    let names = try FileManager.default.contentsOfDirectory(atPath: path)
    let file = URL(fileURLWithPath: path + "/" + (try #require(names.filter { $0.hasSuffix(".sst") }.max())))
    var bytes = try Data(contentsOf: file)
    bytes[bytes.count / 3] ^= 1
    try bytes.write(to: file)
    var filter = KeyBloomFilter()
    let database = try #require(try open().database)
    for _ in 0..<5 { database.build(&filter, afterMisses: 10_000) }
    #expect(!filter.isComplete)
  }

  @Test("a step gives up in a long run of tombstones, and the building ends after their compaction")
  func tombstones() throws {
    try fill(0...30_000)
    let state = try open()
    for number in 0..<30_000 { state.delete(key(number)) }
    try flush(state)
    miss(state)
    try flush(state)
    #expect(!state.filter.isComplete)
    state.database?.compactor.files.compact(nil)
    try complete(state)
    #expect(state.get(key(30_000)) == [0])
  }

  @Test("a building that has run out of room is repeated only much later")
  func underestimated() {
    var (filter, steps) = (KeyBloomFilter(), 0)
    for _ in 0..<3 {
      filter.build(keys: 0, bytesMax: 1_024) { _, visit in
        steps += 1
        for number in 0..<1_200 { key(number).withUnsafeBytes(visit) }
        return key(1_200)
      }
      filter.add(UnflushedStateChanges())
    }
    #expect(steps == 1)
    for _ in 0..<500 { filter.build(keys: 0, bytesMax: 1_024) { _, _ in nil } }
    #expect(filter.isComplete)
  }

  @Test("a step that fails is rarely repeated")
  func failing() {
    var (filter, steps) = (KeyBloomFilter(), 0)
    for _ in 0..<40 {
      filter.build(keys: 0, bytesMax: 1_024) { _, _ throws(StoreError) in
        steps += 1
        throw .corrupt("a block")
      }
    }
    #expect(steps == 2)
  }

  @Test("a full filter starts anew, unless the keys are too many")
  func full() {
    var (filter, changes) = (KeyBloomFilter(), UnflushedStateChanges())
    for number in 0..<1_200 {
      BorrowedStateKey.KeyOwnerPrefix.machine.withKey(key(number)) {
        changes.set(BorrowedKeyOrValue([1]), for: $0)
      }
    }
    for _ in 0..<2 {
      filter.build(keys: 0, bytesMax: 1_024) { _, _ in nil }
      #expect(filter.isComplete)
      filter.add(changes)
      #expect(!filter.isComplete)
    }
    filter.build(keys: 1_200, bytesMax: 1_024) { _, _ in nil }
    #expect(!filter.isComplete)
  }
}
