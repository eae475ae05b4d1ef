import RaftCore
import RaftStore
import RaftStoreConformance
import RaftTestSupport
import Testing

/// A volume whose log is in segments, on directories that can lose power. In format 2, a store in memory stands for the database
/// of snapshots, and the file `CURRENT` for its files.
private final class PowerLossVolume: LogVolumeAccess, SyncedWriteCount, @unchecked Sendable {
  let path = "volume"
  let hasLogDirectory = true
  let segmentBytes = 600
  let log: PowerLossDirectory
  let snapshots: PowerLossDirectory
  private(set) var format: VolumeDirectory.Format
  private var durableFormat: VolumeDirectory.Format
  private(set) var value: UInt64 = 0
  /// The flushed contents of the database.
  fileprivate var database = MemoryBackend()
  private var beforeChange: () throws -> Void = {}

  var logDirectory: any SegmentDirectory { log }

  private init(_ format: VolumeDirectory.Format, log: PowerLossDirectory, snapshots: PowerLossDirectory) {
    self.format = format
    self.log = log
    self.snapshots = snapshots
    durableFormat = format
  }

  convenience init(_ format: VolumeDirectory.Format) throws {
    self.init(
      format, log: PowerLossDirectory(),
      snapshots: PowerLossDirectory(format == .files ? [:] : ["CURRENT": []]))
    _ = try SegmentLog(copying: MemoryBackend(), to: log)
  }

  /// Runs `body` before every change to a file, a name or the format. If it throws, the change fails.
  func beforeEachChange(_ body: @escaping () throws -> Void) {
    beforeChange = body
    for folder in [log, snapshots] { folder.beforeChange = { _ in try body() } }
  }

  /// Returns a volume that a power failure could leave now.
  func remains(_ random: inout RandomSource) -> PowerLossVolume {
    let left = PowerLossVolume(
      Bool.random(using: &random) ? format : durableFormat, log: log.remains(&random),
      snapshots: snapshots.remains(&random))
    left.value = value
    if snapshots.files["CURRENT"] != nil { left.database = database }
    return left
  }

  func open() throws -> any LogStore & SnapshotStore {
    let log = try VolumeLog(in: self, self)
    let data = try VolumeSnapshots(in: self, snapshots) { Database(volume: self, live: database) }
    var store = DurableStore(
      consensus: RocksBackend(log), data: RocksBackend(data), states: nil, isSynced: true, synced: self)
    store.conversion = VolumeConversion(of: log, data, at: 9)
    return store
  }

  func state() throws -> StoredState? {
    var store = try open()
    return try StoredState(&store)
  }

  func note(_ value: UInt64) { self.value = value }
  func checkDatabase(against synced: any SyncedWriteCount) throws(StoreError) {
    throw .failed("not of format 1")
  }
  func openDatabase() throws(StoreError) -> any LegacyLogDatabase { throw .failed("not of format 1") }

  func mark(as format: VolumeDirectory.Format) throws(StoreError) {
    self.format = format
    try syncMark()
  }

  func syncMark() throws(StoreError) {
    do { try beforeChange() } catch { throw .failed("\(error)") }
    durableFormat = format
  }

  private struct Database: OrderedStore {
    let volume: PowerLossVolume
    var live: MemoryBackend

    func get(_ key: Bytes) throws(StoreError) -> Bytes? { live.get(key) }
    func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes) -> Bool) throws(StoreError) {
      live.scan(from: lower, to: upper, visit)
    }
    mutating func apply(_ batch: WriteBatch) throws(StoreError) { live.apply(batch) }
    func sync() {}
    func flush() { volume.database = live }
    func checkpoint() {}
  }
}

@Suite("A volume of plain files: state after a power loss or a failure at any change")
struct PowerLossTests {
  private static let moving = StepSequence(
    "moving the snapshots out of a database",
    .append(3, after: entryID(1, 1), term: 2, commit: 4), .save(last: entryID(2, 3), count: 1_500),
    .compact(through: 3), .raise(to: 9, after: entryID(2, 4), term: 2),
    .append(1, after: entryID(2, 5), term: 2, commit: 5),
    .append(1, after: entryID(2, 6), term: 2, commit: 7),
    .save(last: entryID(2, 7), count: 1_200), .retain([]), .compact(through: 7))
  private static let lives: [(StepSequence, VolumeDirectory.Format)] =
    StepSequence.all.map { ($0, .files) } + [(moving, .segments)]

  /// Checks that a volume has one of the states, keeps no other snapshot, and takes a write that survives a power loss.
  private func expect(
    _ volume: PowerLossVolume, toHave possible: ArraySlice<StoredState?>, _ random: inout RandomSource
  ) throws {
    let found = try volume.state()
    #expect(possible.contains(found), "found \(String(describing: found))")
    #expect(volume.snapshots.names().count <= 1)
    var node = try WritingNode(volume.open())
    if node.node == nil { try node.perform(.found) }
    let last = try #require(node.node?.lastEntry)
    try node.perform(.append(1, after: last, term: 9))
    let later = try volume.remains(&random).state()
    #expect(later?.entries.last?.id == entryID(9, last.index.rawValue + 1) && later?.bytes == found?.bytes)
  }

  @Test(
    "a power loss leaves the old state or the new one, with everything that was proved", .tags(.slow),
    arguments: lives)
  func powerLoss(_ sequence: StepSequence, _ format: VolumeDirectory.Format) throws {
    let states = try sequence.expected()
    let volume = try PowerLossVolume(format)
    var random = RandomSource(seed: 1)
    var losses: [(left: PowerLossVolume, step: Int)] = []
    var step = 0
    volume.beforeEachChange { [unowned volume] in
      for _ in 0..<4 { losses.append((volume.remains(&random), step)) }
    }
    var node = try WritingNode(volume.open())
    for number in sequence.steps.indices {
      step = number
      try node.perform(sequence.steps[number])
    }
    #expect(volume.format == .files && losses.count > 4 * sequence.steps.count)
    for (left, step) in losses {
      try expect(left, toHave: sequence.possible(states, interruptedIn: step), &random)
    }
  }

  @Test("so does a failed change, followed by a restart or by a power loss", arguments: lives)
  func failure(_ sequence: StepSequence, _ format: VolumeDirectory.Format) throws {
    let states = try sequence.expected()
    var random = RandomSource(seed: 2)
    for failing in 1... {
      let volume = try PowerLossVolume(format)
      var changes = 0
      volume.beforeEachChange {
        changes += 1
        if changes == failing { throw StoreError.failed("the disk has failed") }
      }
      var step = 0
      do {
        var node = try WritingNode(volume.open())
        for number in sequence.steps.indices {
          step = number
          try node.perform(sequence.steps[number])
        }
      } catch StoreError.failed {}
      guard changes >= failing else { break }
      let possible = sequence.possible(states, interruptedIn: step)
      try expect(volume.remains(&random), toHave: possible, &random)
      try expect(volume, toHave: possible, &random)
    }
  }
}
