import RaftCore

/// The parts of a volume that a ``VolumeLog`` uses. The simulator replaces them with ones that can lose power.
package protocol LogVolumeAccess: Sendable {
  /// The path of the volume, for messages.
  var path: String { get }
  /// The format at the time of opening.
  var format: VolumeDirectory.Format { get }
  /// The directory with the files of the database, or the segments, or both during a move.
  var logDirectory: any SegmentDirectory { get }
  /// Whether that directory exists.
  var hasLogDirectory: Bool { get }
  /// The length from which the next write begins a new segment.
  var segmentBytes: Int { get }

  /// Checks that the database holds all synced writes, without opening it for writing.
  func checkDatabase(against synced: any SyncedWriteCount) throws(StoreError)

  /// Opens the database, or creates it. Everything in it is durable afterwards.
  func openDatabase() throws(StoreError) -> any LegacyLogDatabase

  /// Changes the format atomically and durably.
  func mark(as format: VolumeDirectory.Format) throws(StoreError)

  /// Makes the format durable.
  func syncMark() throws(StoreError)
}

/// The consensus store of a volume of format 1.
package protocol LegacyLogDatabase: OrderedView {
  /// Applies a batch atomically. If it `isSynced`, it and all earlier ones are durable afterwards.
  func write(_ batch: WriteBatch, isSynced: Bool) throws(StoreError)

  /// Makes all batches durable.
  func syncLog() throws(StoreError)
}

extension RocksDatabase: LegacyLogDatabase {}

/// A volume in the file system.
struct SystemVolume: LogVolumeAccess {
  let folder: VolumeDirectory
  let writeBufferBytes: Int

  var path: String { folder.path }
  var format: VolumeDirectory.Format { folder.format }
  var logDirectory: any SegmentDirectory { directory(at: logPath) }
  var hasLogDirectory: Bool { VolumeDirectory.isDirectory(logPath) }
  var segmentBytes: Int { SegmentLog.segmentBytes }

  private var logPath: String { "\(path)/consensus" }
  private var snapshotsPath: String { "\(path)/snapshots" }
  private var options: RocksDatabase.Options {
    RocksDatabase.Options(hasLog: true, cacheBytes: 1 << 20, writeBufferBytes: writeBufferBytes)
  }

  private func directory(at path: String) -> FileSystemSegmentDirectory {
    FileSystemSegmentDirectory(path: path, neededFiles: folder.neededFiles)
  }

  /// Adds the segments and snapshots of former processes to the needed files. Opening the stores reports what can't be read.
  func addStoredFiles() {
    for name in (try? logDirectory.names()) ?? [] where SegmentName.number(in: name) != nil {
      folder.neededFiles.add("\(logPath)/\(name)")
    }
    for name in (try? FileSnapshotStore.names(in: directory(at: snapshotsPath))) ?? [] {
      folder.neededFiles.add("\(snapshotsPath)/\(name)")
    }
  }

  /// Gives a new volume its empty log. The directory `snapshots` is made afterwards, so a volume that has it
  /// and no log has lost the log.
  func beginLog(_ synced: any SyncedWriteCount) throws(StoreError) {
    guard format != .database, synced.value == 0, !VolumeDirectory.isDirectory(snapshotsPath) else { return }
    try VolumeDirectory.makePrivateDirectory(logPath)
    guard try logDirectory.names().allSatisfy({ SegmentName.number(in: $0) == nil }) else { return }
    _ = try SegmentLog(copying: MemoryBackend(), to: logDirectory)
  }

  func openSnapshots() throws(StoreError) -> VolumeSnapshots {
    try VolumeDirectory.makePrivateDirectory(snapshotsPath)
    return try VolumeSnapshots(in: self, directory(at: snapshotsPath)) { () throws(StoreError) in
      try openSnapshotDatabase()
    }
  }

  func openSnapshotDatabase() throws(StoreError) -> RocksBackend {
    RocksBackend(
      try RocksLogFileInspector.openDatabase(
        at: snapshotsPath, .init(hasLog: false, cacheBytes: 1 << 20, writeBufferBytes: 4 << 20),
        holding: folder))
  }

  func checkDatabase(against synced: any SyncedWriteCount) throws(StoreError) {
    try LegacyRocksLogMaintenance.check(at: logPath, options, against: synced)
  }

  func openDatabase() throws(StoreError) -> any LegacyLogDatabase {
    try RocksLogFileInspector.openDatabase(at: logPath, options, holding: folder)
  }

  func mark(as format: VolumeDirectory.Format) throws(StoreError) { try folder.mark(as: format) }

  func syncMark() throws(StoreError) { try VolumeDirectory.syncDirectory(path) }
}
