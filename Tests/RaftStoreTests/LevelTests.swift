import Foundation
import RaftCore
import RaftTestSupport
import Synchronization
import Testing

@testable import RaftStore

@Suite("The limits of levels")
struct LevelLimitsTests {
  private func limits(flushing mebibytes: Int, diskBytes: UInt64 = 1 << 40) -> CompactionThresholds {
    CompactionThresholds(
      for: .init(hasLog: false, cacheBytes: 0, writeBufferBytes: mebibytes << 20), diskBytes: diskBytes)
  }

  @Test("they grow in small steps with the write buffer, as far as the disk has room")
  func steps() {
    #expect(limits(flushing: 16).newFiles == 4 && limits(flushing: 16).levelBytes == 64 << 20)
    #expect(limits(flushing: 64).newFiles == 16 && limits(flushing: 64).levelBytes == 1 << 30)
    #expect(limits(flushing: 64, diskBytes: 2 << 30).newFiles == 4)
    for size in 1..<128 {
      #expect((0...1).contains(limits(flushing: size + 1).newFiles - limits(flushing: size).newFiles))
    }
  }

  @Test("a compaction has room for a large file at each end of its range")
  func room() {
    #expect(CompactionLevelSizes(largestFileBytes: 256 << 20).stepBytes == 640 << 20)
  }

  @Test("only versions of RocksDB with a known bug get a warning")
  func versions() throws {
    let all = ["7.8.3", "8.0.0", "8.1.1", "8.3.2", "8.3.3", "8.5.0", "8.5.1", "8.10.0", "8.10.2", "9.1.0"]
    let warned = all.filter {
      RocksVersion(inOptions: "[Version]\n  rocksdb_version=\($0)\n")?.warning != nil
    }
    #expect(warned == ["8.1.1", "8.3.2", "8.5.0", "8.10.0"])
    let folder = try TestDirectory()
    #expect(RocksVersion(inVolume: folder.path) == nil)
    _ = try RocksDatabase(
      at: folder.path + "/data-1", .init(hasLog: false, cacheBytes: 1 << 20, writeBufferBytes: 1 << 20))
    #expect(RocksVersion(inVolume: folder.path) != nil)
  }
}

@Suite("The levels of a database", .realTime)
struct LevelTests {
  /// A database of 20 MB, whose middle level may have 4 MiB.
  private final class Store {
    static let keys = 5_120
    private let folder: TestDirectory
    private(set) var database: RocksDatabase
    private var state: MachineState
    private var rounds = [Int?](repeating: nil, count: keys)
    private var round = 0
    private let noise: Bytes

    init() throws {
      folder = try TestDirectory()
      var random = RandomSource(seed: 1)
      noise = (0..<4_000).map { _ in UInt8(random.next() >> 56) }
      (database, state) = try Self.open(folder.path + "/database")
      try flush(0..<Self.keys)
      database.compactor.files.compact(nil)
      // This file lands in the empty middle level.
      try flushSpreadChanges(times: 1)
    }

    var levels: CompactionLevelSizes { database.compactor.files.levels }
    var isIntact: Bool { rounds.indices.allSatisfy { state.get(key($0)) == rounds[$0].map(value) } }

    var tableBytes: Int {
      let names = (try? FileManager.default.contentsOfDirectory(atPath: database.path)) ?? []
      let sizes = names.filter { $0.hasSuffix(".sst") }.compactMap {
        try? ReadOnlyOpenFile($0, in: database.path).size()
      }
      return Int(sizes.reduce(0, +))
    }

    func reopen(newFiles: Int = 16) throws {
      // The database closes when another one takes its place.
      for name in ["/other", "/database"] {
        (database, state) = try Self.open(folder.path + name, newFiles: newFiles)
      }
    }

    private static func open(_ path: String, newFiles: Int = 16) throws
      -> (RocksDatabase, MachineState)
    {
      var settings = RocksDatabase.Options(hasLog: false, cacheBytes: 1 << 20, writeBufferBytes: 256 << 10)
      settings.bufferBytesPerFile = (256 << 10) / newFiles
      settings.space = { _ in (free: 1 << 30, total: 64 << 20) }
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

  @Test("a start frees what a merge has kept for a view of the former process")
  func interrupted() throws {
    let store = try Store()
    let before = store.levels.lastBytes
    try withExtendedLifetime(store.database.view()) {
      try store.flushSpreadChanges(times: 7)
      store.database.compactor.files.compact(nil)
      try store.flush(0..<1)
      // This stands for a stop before the view ends.
      CompactorTests.setCompactions(of: store.database, paused: true)
    }
    try store.reopen()
    #expect(store.levels.lastBytes > before + 1_500_000)
    store.database.reclaimSpace(keeping: before)
    try eventually(
      "the former values are gone", within: 20, holds: { store.levels.lastBytes < before + 100_000 })
    #expect(store.isIntact)
  }

  @Test("files that were replaced during a lookup are gone after the next flush", .tags(.slow))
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

  @Test("flushes, removals, copies, a view and closing don't wait for merges, and lose nothing", .tags(.slow))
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

  @Test("a small node opens the many new files of a large one, and compacts them")
  func reopened() throws {
    let store = try Store()
    CompactorTests.setCompactions(of: store.database, paused: true)
    try store.flushSpreadChanges(times: 40)
    #expect(store.levels.newFiles >= 40)
    try store.reopen(newFiles: 4)
    try store.flush(0..<80)
    try eventually("the library compacts", within: 60, holds: { store.levels.newFiles < 4 })
    #expect(store.isIntact)
  }
}
