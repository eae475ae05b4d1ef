import Foundation
import RaftCore
import RaftTestSupport
import Synchronization
import Testing

@testable import RaftStore

@Suite("The rule for collecting new files")
struct LevelSizesTests {
  /// Adds files of one size to a last level of 2,400,000 bytes. Returns the first other step than collecting.
  private func end(fileBytes: Int, readsPerFile: Int = 0) -> (step: LevelSizes.Step, files: Int) {
    var (sizes, lookups) = (LevelSizes(lastBytes: 2_400_000), 0)
    repeat {
      lookups += readsPerFile * sizes.newFiles
      sizes.newFiles += 1
      sizes.newBytes += fileBytes
    } while sizes.step(lookups: lookups) == .collect
    return (sizes.step(lookups: lookups), sizes.newFiles)
  }

  @Test("small files aren't collected, and large ones only up to half of the last level")
  func sizes() {
    #expect(end(fileBytes: 18_749) == (.leaveToLibrary, 1))
    #expect(end(fileBytes: 18_750) == (.merge, 32))
    #expect(end(fileBytes: 100_000) == (.merge, 12))
    #expect(LevelSizes(newFiles: 1, newBytes: 64 << 20, lastBytes: 2 << 30).step(lookups: 0) == .collect)
    #expect(
      LevelSizes(newFiles: 1, newBytes: 64 << 20, lastBytes: 3 << 30).step(lookups: 0) == .leaveToLibrary)
  }

  @Test("a large database collects files that would fill the middle level")
  func large() {
    func step(files: Int, mebibytes: Int) -> LevelSizes.Step {
      LevelSizes(newFiles: files, newBytes: files * (mebibytes << 20), lastBytes: 2 << 30).step(lookups: 0)
    }
    #expect(step(files: 1, mebibytes: 7) == .leaveToLibrary)
    #expect(step(files: 1, mebibytes: 8) == .collect)
    #expect(step(files: 32, mebibytes: 8) == .merge)
    let usual = LevelSizes(newFiles: 2, newBytes: 32 << 20, middleBytes: 250 << 20, lastBytes: 2 << 30)
    #expect(usual.step(lookups: 1 << 30) == .leaveToLibrary)
  }

  @Test("a step has room for a large file at each end of its range")
  func room() {
    #expect(LevelSizes(largestFileBytes: 1 << 20).stepBytes == 256 << 20)
    #expect(LevelSizes(largestFileBytes: 256 << 20).stepBytes == 640 << 20)
  }

  @Test("reads bring the merge forward, and many of them prevent collecting")
  func reads() {
    #expect(end(fileBytes: 50_000, readsPerFile: 1_000) == (.merge, 15))
    #expect(end(fileBytes: 50_000, readsPerFile: 5_000) == (.leaveToLibrary, 2))
  }

  @Test(
    "at any pace, collecting ends in time, and a small merge rewrites at most four old bytes for a new one")
  func bounds() {
    for bytes in stride(from: 1, to: 400_000, by: 997) {
      for reads in [0, 10, 300, 1_000, 3_000, 100_000] {
        let (step, files) = end(fileBytes: bytes, readsPerFile: reads)
        #expect(files <= LevelSizes.filesMax && (files - 1) * bytes < 1_200_000)
        #expect(step == .leaveToLibrary || files * bytes >= 600_000)
      }
    }
  }
}

@Suite("Collecting new files", .realTime)
struct CollectingTests {
  /// A database of 20 MB, whose middle level may have 4 MiB.
  private final class Store {
    static let keys = 5_120
    var awaitsReviews = true
    private let folder: TestFolder
    private(set) var database: RocksDatabase
    private var state: MachineState
    private var rounds = [Int?](repeating: nil, count: keys)
    private var round = 0
    private let noise: Bytes

    init(freeBytes: UInt64 = 1 << 30) throws {
      folder = try TestFolder()
      var random = RandomSource(seed: 1)
      noise = (0..<4_000).map { _ in UInt8(random.next() >> 56) }
      (database, state) = try Self.open(folder.path + "/database", freeBytes: freeBytes)
      try flush(0..<Self.keys)
      database.compactor.files.compact(nil)
      // This file lands in the empty middle level.
      try flushSpreadChanges(times: 1)
    }

    var levels: LevelSizes { database.compactor.files.levels }
    var limits: LevelLimits { database.compactor.collector.limits }
    var isIntact: Bool { rounds.indices.allSatisfy { state.get(key($0)) == rounds[$0].map(value) } }

    var tableBytes: Int {
      let names = (try? FileManager.default.contentsOfDirectory(atPath: database.path)) ?? []
      let sizes = names.filter { $0.hasSuffix(".sst") }.compactMap {
        try? OpenedFile($0, in: database.path).size()
      }
      return Int(sizes.reduce(0, +))
    }

    func reopen(freeBytes: UInt64 = 1 << 30, hasLargeFlushes: Bool = true) throws {
      // The database closes when another one takes its place.
      for name in ["/other", "/database"] {
        (database, state) = try Self.open(
          folder.path + name, freeBytes: freeBytes, hasLargeFlushes: hasLargeFlushes)
      }
    }

    private static func open(_ path: String, freeBytes: UInt64 = 1 << 30, hasLargeFlushes: Bool = true) throws
      -> (RocksDatabase, MachineState)
    {
      var settings = RocksDatabase.Options(hasLog: false, cacheBytes: 1 << 20, writeBufferBytes: 256 << 10)
      settings.hasLargeFlushes = hasLargeFlushes
      settings.space = { _ in (free: freeBytes, total: 64 << 20) }
      let database = try RocksDatabase(at: path, settings)
      return (database, MachineState(database, generation: 1))
    }

    func flush(_ numbers: some Sequence<Int>) throws {
      round += 1
      for number in numbers {
        state.put(value(round), for: key(number))
        rounds[number] = round
      }
      try state.flush(state.seal())
      state.didFlush()
      if awaitsReviews { try awaitReview() }
    }

    func awaitReview() throws {
      try eventually("the review ends", within: 60, holds: { !database.compactor.isBusy })
    }

    func remove(_ numbers: Range<Int>) {
      state.delete(from: key(numbers.lowerBound), to: key(numbers.upperBound))
      for number in numbers { rounds[number] = nil }
    }

    func flushSpreadChanges(times: Int) throws {
      for _ in 0..<times { try flush(stride(from: round % 7, to: Self.keys, by: 70)) }
    }

    private func key(_ number: Int) -> Bytes { [UInt8(number >> 8), UInt8(number & 255)] }
    private func value(_ round: Int) -> Bytes { [UInt8(round)] + noise }
  }

  @Test("spread changes gather, and go straight into the last level")
  func cycles() throws {
    let store = try Store()
    for _ in 0..<2 {
      try store.flushSpreadChanges(times: LevelSizes.filesMax - 1)
      #expect(store.levels.newFiles == LevelSizes.filesMax - 1)
      try store.flushSpreadChanges(times: 1)
      #expect(store.levels.newFiles == 0 && store.levels.middleBytes == 0)
      store.database.compactor.collector.review()
    }
    #expect(store.isIntact)
  }

  @Test("a merge writes large files, and the library's own compactions small ones")
  func fileSizes() throws {
    let store = try Store()
    try store.flushSpreadChanges(times: LevelSizes.filesMax)
    #expect(store.levels.largestFileBytes == store.levels.lastBytes)
    try store.flush(100..<180)
    store.database.compactor.files.compact(nil)
    #expect(store.levels.largestFileBytes < store.levels.lastBytes / 2)
    #expect(store.isIntact)
  }

  @Test(
    "changes in a few places end the collecting",
    arguments: [Array(100..<180), Array(0..<40) + Array(4_000..<4_040)])
  func narrow(numbers: [Int]) throws {
    let store = try Store()
    try store.flushSpreadChanges(times: 20)
    try store.flush(numbers)
    try eventually("the library compacts", within: 60, holds: { store.levels.newFiles == 0 })
    try store.flush(numbers)
    #expect(!store.limits.allowsManyFiles)
    #expect(store.isIntact)
  }

  @Test("the merge waits for a view of former data")
  func viewed() throws {
    let store = try Store()
    try withExtendedLifetime(store.database.view()) {
      try store.flushSpreadChanges(times: LevelSizes.filesMax)
      #expect(store.levels.newFiles == LevelSizes.filesMax)
    }
    try store.flushSpreadChanges(times: 1)
    #expect(store.levels.newFiles == 0)
    #expect(store.isIntact)
  }

  @Test("a start frees what a merge has kept for a view of the former process")
  func interrupted() throws {
    let store = try Store()
    let before = store.levels.lastBytes
    try withExtendedLifetime(store.database.view()) {
      try store.flushSpreadChanges(times: 7)
      store.database.compactor.files.compact(nil)
      try store.flush(0..<1)
      // This stands for a stop before the view ends.
      store.database.compactor.files.set(["disable_auto_compactions": 1])
    }
    try store.reopen()
    #expect(store.levels.lastBytes > before + 1_500_000)
    store.database.reclaimSpace(keeping: before)
    try eventually(
      "the former values are gone", within: 20, holds: { store.levels.lastBytes < before + 100_000 })
    #expect(store.isIntact)
  }

  @Test("files that were replaced during a lookup are gone after the next flush")
  func replaced() throws {
    let store = try Store()
    let database = store.database
    for _ in 0..<8 {
      let isMerged = Atomic(false)
      let (readers, started) = (DispatchGroup(), DispatchSemaphore(value: 0))
      for _ in 0..<2 {
        DispatchQueue(label: "reader").async(group: readers) {
          started.signal()
          while !isMerged.load(ordering: .relaxed) { _ = try? database.get([3, 9]) }
        }
        started.wait()
      }
      database.compactor.files.compact(nil)
      isMerged.store(true, ordering: .relaxed)
      readers.wait()
      try store.flushSpreadChanges(times: 1)
      try eventually(
        "the replaced files are gone", within: 60,
        holds: { store.tableBytes == database.compactor.files.bytes })
    }
  }

  @Test("a disk without room for the merge collects nothing")
  func shortDisk() throws {
    let store = try Store(freeBytes: 60 << 20)
    try store.flushSpreadChanges(times: 2)
    #expect(store.limits != .collecting)
  }

  @Test("reads end the wait without another write", arguments: [false, true])
  func reads(areSeeks: Bool) throws {
    let store = try Store()
    try store.flushSpreadChanges(times: 18)
    #expect(store.levels.newFiles == 18)
    let cursor = RocksCursor(store.database, at: nil, before: nil)
    for _ in 0..<(areSeeks ? 1 << 14 : 1 << 18) {
      if areSeeks { cursor.seek([255]) } else { _ = try store.database.get([255]) }
    }
    try store.awaitReview()
    #expect(store.levels.newFiles == 0 && store.levels.middleBytes == 0)
    #expect(store.isIntact)
  }

  @Test("flushes, removals, copies, a view and closing don't wait for merges, and lose nothing")
  func flood() throws {
    let store = try Store()
    func firstBytes(in view: any OrderedView) throws -> Bytes {
      var bytes = Bytes()
      try view.scan(from: [], to: nil) { _, value in
        bytes += value.prefix(1)
        return true
      }
      return bytes
    }
    store.awaitsReviews = false
    do {
      let view = store.database.view()
      let before = try firstBytes(in: view)
      for turn in 0..<15 {
        store.remove(turn * 200..<turn * 200 + 9)
        try store.flushSpreadChanges(times: 5)
        try store.database.checkpoint(to: "\(store.database.path)-\(turn)")
      }
      #expect(try firstBytes(in: view) == before)
    }
    try store.reopen()
    #expect(store.isIntact)
  }

  @Test("collecting goes on after a restart")
  func restarted() throws {
    let store = try Store()
    try store.flushSpreadChanges(times: 12)
    try store.reopen()
    store.database.reclaimSpace(keeping: 20 << 20)
    store.database.compactor.startReview()
    try store.awaitReview()
    try store.flushSpreadChanges(times: 1)
    #expect(store.levels.newFiles == 13 && store.limits == .collecting)
  }

  @Test("a smaller node opens collected files, and returns to its own limits", arguments: [false, true])
  func reopened(hasLargeFlushes: Bool) throws {
    let store = try Store()
    try store.flushSpreadChanges(times: hasLargeFlushes ? 15 : 22)
    try store.reopen(freeBytes: 60 << 20, hasLargeFlushes: hasLargeFlushes)
    #expect(store.limits.allowsManyFiles || store.levels.newFiles == 0)
    try eventually("the library compacts", within: 60, holds: { store.levels.newFiles == 0 })
    try store.flush(0..<80)
    #expect(!store.limits.allowsManyFiles)
    #expect(store.isIntact)
  }
}
