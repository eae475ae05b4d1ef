import Foundation
import RaftCore
import RaftTestSupport
import Synchronization
import Testing

@testable import RaftStore

@Suite("Scans of a database after many keys were removed", .realTime)
final class TombstoneTests {
  /// A database that counts the keys and tombstones that its scans pass.
  private final class Device: StateDevice {
    let database: RocksDatabase
    let steps = Mutex(0)
    /// Whether scans miss every other key, and then fail.
    let isDamaged = Mutex(false)

    init(at path: String) throws {
      database = try RocksDatabase(
        at: path, .init(hasLog: false, cacheBytes: 1 << 20, writeBufferBytes: 1 << 20))
    }

    var skippedTombstones: Int { database.skippedTombstones }
    func get(_ key: Bytes) throws(StoreError) -> Bytes? { try database.get(key) }
    func apply(_ batch: WriteBatch) throws(StoreError) { try database.apply(batch) }
    func flush() throws(StoreError) { try database.flush() }
    func view() -> any OrderedView { database.view() }

    func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes) -> Bool) throws(StoreError) {
      let (before, isDamaged) = (skippedTombstones, isDamaged.withLock { $0 })
      var count = 0
      try database.scan(from: lower, to: upper) { key, value in
        count += 1
        return isDamaged && count % 2 == 1 || visit(key, value)
      }
      steps.withLock { $0 += count + skippedTombstones - before }
      if isDamaged { throw .failed("a block can't be read") }
    }
  }

  /// The place that holds the tombstones.
  enum Layer: CaseIterable {
    case recent, sealed, device
  }

  private static let count = 2_000
  private let folder = NSTemporaryDirectory() + "/raftnode-test-\(UUID().uuidString)"
  private let device: Device
  private let state: MachineState

  init() throws {
    device = try Device(at: folder)
    state = MachineState(device, generation: 1)
    for number in 0..<Self.count { state.put([1], for: key(number)) }
    try state.flush()
  }

  deinit { device.database.leave() }

  private func key(_ number: Int) -> Bytes { [UInt8(number >> 8), UInt8(number & 255)] }

  private func keys(_ limit: Int = .max, of state: MachineState) -> [Bytes] {
    var found: [Bytes] = []
    state.scan(from: [], to: nil) { key, _ in
      found.append(key)
      return found.count < limit
    }
    return found
  }

  /// Returns the number of steps since the last call.
  private func takeSteps() -> Int { device.steps.withLock { exchange(&$0, with: 0) } }

  @Test("taking the first key again and again needs linear time", arguments: [false, true])
  func queue(isFlushed: Bool) throws {
    for number in 0..<Self.count {
      try #require(keys(1, of: state) == [key(number)])
      state.delete(key(number))
      if isFlushed, number % 700 == 699 { try state.flush() }
    }
    #expect(takeSteps() < 20 * Self.count)
  }

  @Test("a few tombstones at the head of a queue aren't passed forever", arguments: [false, true])
  func shortRun(isFlushed: Bool) throws {
    for number in 0..<20 { state.delete(key(number)) }
    if isFlushed { try state.flush() }
    for _ in 0..<1_000 { try #require(keys(1, of: state) == [key(20)]) }
    #expect(takeSteps() < 3_000)
  }

  @Test("only the first scan passes the tombstones", arguments: Layer.allCases, [0, 1])
  func passedOnce(layer: Layer, kept: Int) throws {
    for number in kept..<Self.count - 1 { state.delete(key(number)) }
    if layer == .sealed { _ = state.seal() }
    if layer == .device { try state.flush() }
    state.put([2], for: key(900))
    let expected = (Array(0..<kept) + [900, Self.count - 1]).map(key)
    #expect(keys(of: state) == expected)
    #expect(takeSteps() >= Self.count)
    #expect(keys(of: state) == expected)
    #expect(takeSteps() <= expected.count)
  }

  @Test("a skim spares later scans the tombstones", arguments: Layer.allCases)
  func skimmed(layer: Layer) throws {
    for number in 1..<Self.count - 1 { state.delete(key(number)) }
    if layer == .sealed { _ = state.seal() }
    if layer == .device { try state.flush() }
    state.skim(from: [], to: nil, upTo: 0) { _, _ in true }
    _ = takeSteps()
    #expect(keys(of: state) == [key(0), key(Self.count - 1)])
    #expect(takeSteps() == 2)
  }

  @Test("scattered tombstones in files count once, and make no range", arguments: [1, 3_000])
  func scattered(valueBytes: Int) throws {
    var random = RandomSource(seed: 1)
    let value: Bytes = (0..<valueBytes).map { _ in UInt8(random.next() >> 56) }
    for number in 0..<Self.count { state.put(value, for: key(number)) }
    try state.flush()
    // The view keeps a compaction from dropping the tombstones.
    let view = device.view()
    defer { withExtendedLifetime(view) {} }
    for number in 0..<Self.count where number % 10 != 9 { state.delete(key(number)) }
    try state.flush()
    #expect(keys(of: state).count == Self.count / 10)
    #expect(takeSteps() == Self.count)
    #expect(state.recentBytes == 0)
  }

  @Test(
    "the files of a large removed range are deleted without many more writes", .realTime,
    .timeLimit(.minutes(1)))
  func space() async throws {
    func megabytes() throws -> Int {
      let names = try FileManager.default.contentsOfDirectory(atPath: folder).filter { $0.hasSuffix(".sst") }
      return names.reduce(0) { $0 + (FileManager.default.contents(atPath: "\(folder)/\($1)")?.count ?? 0) }
        >> 20
    }
    // RocksDB has no event for the end of a compaction.
    func wait(until isDone: () throws -> Bool) async throws {
      while try !isDone() { try await Task.sleep(for: .milliseconds(20)) }
    }
    var random = RandomSource(seed: 1)
    let noise: Bytes = (0..<8_192).map { _ in random.next() }.withUnsafeBytes { Bytes($0) }
    // The fourth file starts a compaction, which leaves one copy of the values in the last level.
    for _ in 0..<3 {
      for number in 0..<100 { state.put(noise, for: key(number)) }
      try state.flush()
    }
    try await wait { try megabytes() == 6 }
    state.delete(from: key(0), to: key(100))
    try state.flush()
    try await wait { try megabytes() == 0 }
    #expect(keys(of: state) == (100..<Self.count).map(key))
  }

  @Test("a scan that fails removes nothing")
  func failure() throws {
    for number in 0..<100 { state.delete(key(number)) }
    device.isDamaged.withLock { $0 = true }
    _ = keys(of: state)
    #expect(state.failure != nil)
    try state.flush(state.leftover())
    device.isDamaged.withLock { $0 = false }
    #expect(keys(of: MachineState(device, generation: 1)) == (100..<Self.count).map(key))
  }

  @Test("changes made during a scan stay")
  func changesDuringScan() throws {
    for number in 0..<Self.count - 1 { state.delete(key(number)) }
    state.scan(from: [], to: nil) { found, _ in
      state.put([2], for: key(7))
      state.delete(found)
      return true
    }
    try state.flush()
    #expect(keys(of: state) == [key(7)])
  }

  @Test("scans neither lose keys nor bring them back", .tags(.slow), arguments: 1...6)
  func randomRuns(seed: UInt64) throws {
    var (random, model, sealed) = (
      RandomSource(seed: seed), MemoryBackend(), MachineState.ImmutableWriteBuffer?.none
    )
    func draw(_ end: Int) -> Int { Int.random(in: 0..<end, using: &random) }
    // Each key is followed by the next possible one, so that a range can't be too long unnoticed.
    func dense(_ number: Int) -> Bytes { key(number / 2) + Bytes(repeating: 0, count: number % 2) }
    for number in 0..<Self.count { model.put([1], for: key(number)) }
    for step in 0..<400 {
      let start = draw(400)
      let run = stride(from: start, to: start + draw(150), by: draw(2) == 0 ? 1 : 1 + draw(60)).map(dense)
      switch draw(20) {
      case 0..<9:
        for key in run {
          state.put(dense(step), for: key)
          model.put(dense(step), for: key)
        }
      case 9..<17:
        for key in run {
          if step % 2 == 0 { state.delete(key) } else { _ = state.exchange(nil, for: key, returning: 0..<0) }
          model.delete(key)
        }
      default:
        if let written = sealed.take() {
          try state.flush(written)
          state.didFlush()
        } else {
          sealed = state.seal()
        }
      }
      let (lower, upper, limit) = (dense(draw(300)), dense(200 + draw(400)), 1 + draw(30))
      try #require(
        pairs(limit) { state.scan(from: lower, to: upper, $0) }
          == pairs(limit) { model.scan(from: lower, to: upper, $0) })
      try #require(state.get(lower) == model.get(lower))
    }
    if let sealed { try state.flush(sealed) }
    try state.flush(state.leftover())
    let stored = MachineState(device, generation: 1)
    #expect(pairs { stored.scan(from: [], to: nil, $0) } == pairs { model.scan(from: [], to: nil, $0) })
  }

  private func pairs(_ limit: Int = .max, _ scan: ((Bytes, Bytes) -> Bool) -> Void) -> [[Bytes]] {
    var found: [[Bytes]] = []
    scan {
      found.append([$0, $1])
      return found.count < limit
    }
    return found
  }
}
