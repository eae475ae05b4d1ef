import RaftCore
import RaftStore
import RaftStoreConformance
import Testing

@testable import enum RaftStore.ReplicaRecordKeys

private let segmentBytes = 3_000

/// The pairs of a store: each key, followed by its value.
private func pairs(of store: some OrderedView) throws -> [Bytes] {
  var pairs: [Bytes] = []
  try store.scan(from: [], to: nil) { key, value in
    pairs += [key, value]
    return true
  }
  return pairs
}

/// Creates the batches of a node: appends, truncations, compactions and installed snapshots.
private struct Batches {
  var random: RandomSource

  private mutating func value() -> Bytes {
    let count = random.next() % 60 == 0 ? 33_000 : Int(random.next() % 900)
    // Zeros and marks in values must not confuse the search for the end.
    return Bytes(
      repeating: [0, 0xA5, UInt8(truncatingIfNeeded: random.next())][Int(random.next() % 3)], count: count)
  }

  mutating func next(for model: MemoryBackend) throws -> WriteBatch {
    let indexes = try pairs(of: model).enumerated().compactMap {
      $0 % 2 == 0 ? ReplicaRecordKeys.index(of: $1) : nil
    }
    var (batch, next) = (WriteBatch(), indexes.last?.next ?? LogIndex(random.next() % 1_000 + 1))
    switch (random.next() % 12, indexes.randomElement(using: &random)) {
    case (0...2, let index?):
      batch.deleteRange(from: ReplicaRecordKeys.entry(.zero), to: ReplicaRecordKeys.entry(index.next))
      batch.put(random.next().encoded(), for: ReplicaRecordKeys.base)
      return batch
    case (3, let index?):
      batch.deleteRange(from: ReplicaRecordKeys.entry(index), to: ReplicaRecordKeys.entriesEnd)
      next = index
    case (4, _): batch.deleteRange(from: ReplicaRecordKeys.entry(.zero), to: ReplicaRecordKeys.entriesEnd)
    case (5, _): batch.put(random.next().encoded(), for: ReplicaRecordKeys.identity)
    default: break
    }
    batch.put(random.next().encoded(), for: ReplicaRecordKeys.state)
    for offset in 0..<Int(random.next() % 4) {
      batch.put(value(), for: ReplicaRecordKeys.entry(next.advanced(by: offset)))
    }
    return batch
  }
}

/// A log that is written, restarted and interrupted at random. Before each change to a file, the power fails
/// on a copy.
private final class Trial {
  private var batches: Batches
  private var folder = PowerLossDirectory()
  private var log: SegmentLog?
  /// The states that a restart may find: the last synced one, and all later ones.
  private var possible = [MemoryBackend()]
  private(set) var (cuts, losses) = (0, 0)

  init(seed: UInt64) throws {
    batches = Batches(random: RandomSource(seed: seed))
    log = try SegmentLog(copying: MemoryBackend(), to: folder, segmentBytes: segmentBytes)
    watch()
  }

  private func watch() {
    folder.beforeChange = { [unowned self] _ in
      let found = try? pairs(of: SegmentLog(in: folder.remains(&batches.random), segmentBytes: segmentBytes))
      let position = try possible.lastIndex { try pairs(of: $0) == found }
      #expect(position != nil, "cut \(cuts) leaves \(found == nil ? "a refusal" : "other pairs")")
      cuts += 1
      if position != possible.count - 1 { losses += 1 }
      if batches.random.next() % 40 == 0 { throw StoreError.failed("planned") }
    }
  }

  func step() throws {
    do {
      guard let log else { return try restart() }
      switch batches.random.next() % 16 {
      case 0: self.log = nil
      case 1:
        (folder, self.log) = (folder.remains(&batches.random), nil)
        watch()
      case 2:
        let model = try #require(possible.last)
        try log.eraseCompactedEntries()
        possible = [model]
        #expect(try pairs(of: log) == pairs(of: model))
      default:
        var model = try #require(possible.last)
        let (batch, isSynced) = (try batches.next(for: model), batches.random.next() % 3 > 0)
        model.apply(batch)
        possible.append(model)
        try log.write(batch, isSynced: isSynced)
        if isSynced { possible = [model] }
        #expect(try pairs(of: log) == pairs(of: model))
      }
    } catch StoreError.failed("planned") {
      log = nil
    }
  }

  /// Opens the log. Whatever it finds must be durable from then on, because the node acknowledges it.
  private func restart() throws {
    let opened = try SegmentLog(in: folder, segmentBytes: segmentBytes)
    let found = try pairs(of: opened)
    possible = [try #require(try possible.last { try pairs(of: $0) == found })]
    log = opened
  }
}

@Suite("The log in segment files")
struct SegmentLogTests {
  @Test(
    "a power failure at any write or sync keeps all synced batches, and never a part of one",
    arguments: UInt64(1)...6)
  func powerFailures(_ seed: UInt64) throws {
    let trial = try Trial(seed: seed)
    for _ in 0..<70 { try trial.step() }
    #expect(trial.cuts > 100 && trial.losses > 20)
  }

  @Test("a long value takes several writes, and a power failure between them is not taken for damage")
  func longValues() throws {
    let folder = PowerLossDirectory()
    let log = try SegmentLog(copying: MemoryBackend(), to: folder)
    var batch = WriteBatch()
    for index in UInt64(1)...2 {
      batch.put(Bytes(repeating: 7, count: 33_000), for: ReplicaRecordKeys.entry(LogIndex(index)))
    }
    let file = try #require(folder.files.values.first)
    var versions: [Bytes] = []
    folder.beforeChange = { _ in versions.append(file.live) }
    try log.write(batch, isSynced: true)
    var tried = 0
    // One sector keeps an earlier version, in which it was only partly written.
    for version in versions {
      guard let last = version.lastIndex(where: { $0 != 0 }), last + 512 < version.count else { continue }
      var bytes = file.live
      let sector = (last / 512 * 512)..<(last / 512 * 512 + 512)
      bytes.replaceSubrange(sector, with: version[sector])
      let left = PowerLossDirectory(["00000001.segment": bytes])
      #expect([0, 4].contains(try pairs(of: SegmentLog(in: left)).count))
      tried += 1
    }
    #expect(tried >= 4)
  }

  /// Returns a store with entries of 700 bytes, some of which are zeros.
  private func source(entries: UInt64) -> MemoryBackend {
    var store = MemoryBackend()
    for index in 1...entries {
      store.put(Bytes(repeating: UInt8(index % 3), count: 700), for: ReplicaRecordKeys.entry(LogIndex(index)))
    }
    for key in [ReplicaRecordKeys.state, ReplicaRecordKeys.base, ReplicaRecordKeys.identity] {
      store.put(key, for: key)
    }
    return store
  }

  @Test("a copy is durable when it returns, also over what a power failure has left of an earlier one")
  func copying() throws {
    var random = RandomSource(seed: 1)
    let (first, shorter) = (PowerLossDirectory(), source(entries: 6))
    var leftovers: [PowerLossDirectory] = []
    first.beforeChange = { [unowned first] _ in leftovers.append(first.remains(&random)) }
    _ = try SegmentLog(copying: source(entries: 14), to: first, segmentBytes: segmentBytes)
    #expect(first.files.count > 2 && leftovers.count > 30)
    for folder in leftovers {
      _ = try SegmentLog(copying: shorter, to: folder, segmentBytes: segmentBytes)
      #expect(try pairs(of: SegmentLog(in: folder.remains(&random))) == pairs(of: shorter))
    }
  }

  @Test("damage to a synced batch is refused by name, or is harmless")
  func damage() throws {
    let (folder, model) = (PowerLossDirectory(), source(entries: 10))
    let log = try SegmentLog(copying: model, to: folder, segmentBytes: segmentBytes)
    // Only `SYNCED` can tell whether a missing last frame was synced, so this one changes nothing.
    try log.write(WriteBatch(), isSynced: true)
    let (files, expected) = (folder.files.mapValues(\.live), try pairs(of: model))
    var refusals = 0
    func check(_ name: String, _ bytes: Bytes?, _ what: String) throws {
      var damaged = files
      damaged[name] = bytes
      do {
        #expect(try pairs(of: SegmentLog(in: PowerLossDirectory(damaged))) == expected, "\(name): \(what)")
      } catch StoreError.corrupt(let reason) {
        #expect(reason.contains(name), "\(name): \(what)")
        refusals += 1
      }
    }
    for (name, bytes) in files {
      let isNewest = name == files.keys.max()
      let written = (bytes.lastIndex { $0 != 0 } ?? 0) + 1
      for position in stride(from: 0, to: written, by: 23) {
        var flipped = bytes
        flipped[position] ^= 1 << UInt8(position % 8)
        try check(name, flipped, "a flipped bit at \(position)")
      }
      for start in stride(from: 0, to: isNewest ? written - 39 - 511 : written, by: 512) {
        let zeros = Bytes(repeating: 0, count: 512)
        try check(name, bytes[..<start] + zeros + bytes.dropFirst(start + 512), "zeros at \(start)")
        if !isNewest { try check(name, Bytes(bytes[..<start]), "cut at \(start)") }
      }
      if !isNewest { try check(name, nil, "removed") }
    }
    #expect(refusals > 300)
  }

  @Test("a flipped bit in the last batch is not taken for a power failure, even among zeros")
  func lastBatch() throws {
    let folder = PowerLossDirectory()
    let log = try SegmentLog(copying: MemoryBackend(), to: folder)
    var batch = WriteBatch()
    batch.put(Bytes(repeating: 0, count: 2_000), for: ReplicaRecordKeys.entry(LogIndex(1)))
    try log.write(batch, isSynced: true)
    let (name, file) = try #require(folder.files.first)
    for position in Array(0..<200) + [1_200] {
      var bytes = file.live
      bytes[position] ^= 0x80
      #expect(throws: StoreError.self, "byte \(position)") {
        try SegmentLog(in: PowerLossDirectory([name: bytes]))
      }
    }
  }

  @Test("a synced write needs one sync and rarely grows its file, and compaction removes files")
  func costs() throws {
    let folder = PowerLossDirectory()
    let log = try SegmentLog(copying: MemoryBackend(), to: folder, segmentBytes: 40_000)
    let bytes: Int = folder.files.values.map(\.live.count).reduce(0, +)
    #expect(bytes <= 4_096)
    var changes = 0
    folder.beforeChange = { _ in changes += 1 }
    for index in UInt64(1)...500 {
      var batch = WriteBatch()
      batch.put(Bytes(repeating: 1, count: 150), for: ReplicaRecordKeys.entry(LogIndex(index)))
      try log.write(batch, isSynced: true)
    }
    #expect(changes < 2 * 500 + 30)
    #expect(folder.files.count == 3)
    var compaction = WriteBatch()
    compaction.deleteRange(from: ReplicaRecordKeys.entry(.zero), to: ReplicaRecordKeys.entry(LogIndex(499)))
    try log.write(compaction, isSynced: false)
    #expect(folder.names() == ["00000003.segment"])
  }
}
