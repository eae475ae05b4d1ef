import RaftCore
import RaftStore
import RaftStoreConformance

/// The files of a simulated host's log, below the shipped `VolumeLog`: the mark of the format, the count of synced
/// writes, and a directory for the segments. An area of the device stands for the database of format 1.
///
/// `@unchecked Sendable` because a simulation runs on one thread.
final class SimulatedVolume: LogVolumeAccess, SyncedWriteCount, @unchecked Sendable {
  /// A fault that waits for the move into segments, which is too short to be hit by chance.
  enum MoveFault {
    /// The power fails after this many steps of the move.
    case powerFailure(after: Int)
    /// The copy has no room after this many steps, while the database still has some.
    case noRoom(after: Int)
  }

  /// The files of the database. Its contents are gone as soon as one of them is.
  private static let databaseFiles = ["000001.log", "CURRENT"]

  let path = "volume"
  let hasLogDirectory = true
  let segmentBytes: Int
  private(set) var format = VolumeDirectory.Format.database
  private(set) var value: UInt64 = 0
  private(set) var database = SimulatedDevice.OrderedArea()
  var ledger = ExpectedLogContents()
  var moveFault: MoveFault?
  /// Whether the log was damaged since a process last started from it.
  var isDamaged = false
  private var durableFormat = VolumeDirectory.Format.database
  private var folder: PowerLossDirectory
  /// Whether a process has opened the log. From then on, only a move changes the directory of format 1.
  private var isOpen = false
  private unowned let device: SimulatedDevice

  init(on device: SimulatedDevice, seed: UInt64) {
    var random = RandomSource(seed: seed)
    self.device = device
    // Segments are short, so that every run fills and removes many.
    segmentBytes = Int.random(in: 1_000...12_000, using: &random)
    folder = PowerLossDirectory(seed: random.next())
  }

  /// Opens the log as a starting process does.
  func open() throws(StoreError) -> VolumeLog {
    folder.beforeChange = { [unowned self] in try willMake($0) }
    let log = try VolumeLog(in: self, self)
    isOpen = true
    if format == .segments { device.coverage.count(.startFromSegments) }
    return log
  }

  private func willMake(_ change: PowerLossDirectory.Change) throws(StoreError) {
    if isOpen, format == .database { try strikeMove() }
    switch change {
    case .syncFile, .syncNames: try device.beginSync()
    default: try device.begin(change == .write(isGrowing: true))
    }
    guard format == .segments else { return }
    if change == .rename { device.coverage.count(.segmentBegun) }
    if case .remove(let name) = change, !Self.databaseFiles.contains(name) {
      device.coverage.count(.segmentRemoved)
    }
  }

  private func strikeMove() throws(StoreError) {
    switch moveFault.take() {
    case .powerFailure(let steps): device.fuse = steps
    case .noRoom(after: 0):
      device.coverage.count(.logMovePostponed)
      throw .failed("no space left on device")
    case .noRoom(let steps): moveFault = .noRoom(after: steps - 1)
    case nil: break
    }
  }

  // MARK: - Faults

  /// Simulates the end of the process. If only the process is killed, the next one reads the unsynced writes from
  /// the system's cache, and a later power failure can still take them.
  func crash(isPowerFailure: Bool, _ random: inout RandomSource) {
    isOpen = false
    let names = folder.names()
    if names.contains(where: Self.databaseFiles.contains), !names.allSatisfy(Self.databaseFiles.contains) {
      device.coverage.count(.logMoveInterrupted)
    }
    guard isPowerFailure else { return }
    folder = folder.remains(&random)
    if Bool.random(using: &random) { format = durableFormat }
    durableFormat = format
    if Bool.random(using: &random) { value = UInt64.random(in: 0...value, using: &random) }
    guard format == .segments, ledger.hasUnsynced else { return }
    _ = try? SegmentLog(in: folder) { _, ending in
      if ending.isTorn { device.coverage.count(.segmentFrameTorn) }
      return false
    }
  }

  /// Takes over what a power failure could leave of another volume.
  func fill(from other: SimulatedVolume, _ random: inout RandomSource) {
    (format, durableFormat, value) = (other.durableFormat, other.durableFormat, other.value)
    (database, folder, ledger) = (other.database.copy(), other.folder.remains(&random), other.ledger)
  }

  /// Flips a durable bit of the log, or loses the last entry of a database. Returns whether it did.
  func rot(_ random: inout RandomSource) -> Bool {
    let isHit =
      switch format {
      case .database: Bool.random(using: &random) ? database.rot(&random) != nil : database.loseLastEntry()
      case .segments, .files:
        folder.names().randomElement(using: &random).flatMap { folder.files[$0] }?.flipBit(&random) ?? false
      }
    isDamaged = isDamaged || isHit
    return isHit
  }

  // MARK: - The volume as the log sees it

  var logDirectory: any SegmentDirectory { folder }

  func note(_ value: UInt64) { self.value = value }

  func checkDatabase(against synced: any SyncedWriteCount) throws(StoreError) {
    if Self.databaseFiles.contains(where: { folder.files[$0] == nil }) {
      database = SimulatedDevice.OrderedArea()
    }
    try synced.expectAll(in: database.live, "the database")
  }

  func openDatabase() throws(StoreError) -> any LegacyLogDatabase {
    for name in Self.databaseFiles where folder.files[name] == nil { _ = try folder.open(name, isNew: true) }
    try folder.sync()
    return SimulatedDatabase(device, database)
  }

  func mark(as format: VolumeDirectory.Format) throws(StoreError) {
    try device.begin(true)
    self.format = format
    try syncMark()
    device.coverage.count(.logMoved)
  }

  func syncMark() throws(StoreError) {
    try device.beginSync()
    durableFormat = format
  }
}
