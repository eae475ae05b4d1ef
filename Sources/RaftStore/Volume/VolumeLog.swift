import RaftCore
import Synchronization

/// The consensus store of a volume, in the directory `consensus`. It is a RocksDB database in format 1, and
/// a ``SegmentLog`` in later formats.
package final class VolumeLog: Sendable {
  private enum Storage {
    case database(any LegacyLogDatabase)
    case segments(SegmentLog)
  }

  private let volume: any LogVolumeAccess
  private let storage: Mutex<Storage>
  private let erasedRound = Atomic<UInt64>(0)

  /// Opens the store, unless it is damaged or lacks synced writes.
  package init(in volume: any LogVolumeAccess, _ synced: any SyncedWriteCount) throws(StoreError) {
    let opened: Storage
    switch volume.format {
    case .database: opened = .database(try Self.openDatabase(in: volume, synced))
    case .segments, .files: opened = .segments(try Self.openSegments(in: volume, synced))
    }
    self.volume = volume
    storage = Mutex(opened)
  }

  private static func openDatabase(
    in volume: any LogVolumeAccess, _ synced: any SyncedWriteCount
  ) throws(StoreError) -> any LegacyLogDatabase {
    if volume.hasLogDirectory { try expectDatabase(in: volume.logDirectory, volume) }
    try volume.checkDatabase(against: synced)
    // Any segments are left from an interrupted move, and may have filled the disk.
    if volume.hasLogDirectory { try SegmentLog.removeSegments(in: volume.logDirectory) }
    return try volume.openDatabase()
  }

  private static func openSegments(
    in volume: any LogVolumeAccess, _ synced: any SyncedWriteCount
  ) throws(StoreError) -> SegmentLog {
    let folder = volume.logDirectory
    let log = try SegmentLog(in: folder, segmentBytes: volume.segmentBytes) { log, end throws(StoreError) in
      try synced.expectAll(in: log, end.cause)
      return true
    }
    // The former process may have ended before the new format was durable.
    try volume.syncMark()
    try LegacyRocksLogMaintenance.remove(from: folder)
    return log
  }

  private static func expectDatabase(in folder: any SegmentDirectory, _ volume: any LogVolumeAccess)
    throws(StoreError)
  {
    let names = try folder.names()
    // Without the database, the segments are the only log.
    guard names.contains("CURRENT") || names.allSatisfy({ SegmentName.number(in: $0) == nil }) else {
      throw .corrupt(
        "\(volume.path)/VOLUME says format 1, and \(folder.path) holds the files of format "
          + "2: VOLUME has been replaced by an old copy, or \(folder.path)/CURRENT is missing")
    }
  }

  var isInSegments: Bool { storage.withLock { if case .segments = $0 { true } else { false } } }

  /// Moves the store from the database into segments, unless it is there already or the copy fails.
  ///
  /// The file `VOLUME` switches. Until it does, the segments mean nothing, and afterwards the database doesn't.
  /// The next start removes whichever is left over.
  func moveToSegments() throws(StoreError) {
    let folder = volume.logDirectory
    let hasMoved = try storage.withLock { storage throws(StoreError) in
      guard case .database(let database) = storage else { return false }
      let log: SegmentLog
      do throws(StoreError) {
        log = try SegmentLog(copying: database, to: folder, segmentBytes: volume.segmentBytes)
      } catch {
        try? SegmentLog.removeSegments(in: folder)
        // The database is intact. Counter-example to stopping: no member has room for the copy, so all stop at
        // the same entry, after every start.
        guard case .failed = error else { throw error }
        return false
      }
      try volume.mark(as: .segments)
      storage = .segments(log)
      return true
    }
    if hasMoved { try LegacyRocksLogMaintenance.remove(from: folder) }
  }

  package func write(_ batch: WriteBatch, isSynced: Bool) throws(StoreError) {
    try storage.withLock { storage throws(StoreError) in
      switch storage {
      case .database(let database): try database.write(batch, isSynced: isSynced)
      case .segments(let log): try log.write(batch, isSynced: isSynced)
      }
    }
  }

  package func sync() throws(StoreError) {
    try storage.withLock { storage throws(StoreError) in
      switch storage {
      case .database(let database): try database.syncLog()
      case .segments(let log): try log.sync()
      }
    }
  }

  /// See ``DurableStore/eraseRemovedData(round:olderThan:)``.
  func eraseRemovedData(round: UInt64) throws(StoreError) -> Bool {
    try storage.withLock { storage throws(StoreError) in
      switch storage {
      case .database(let database):
        return (database as? RocksDatabase)?.eraseRemovedData(round: round) ?? true
      case .segments(let log):
        if erasedRound.exchange(round, ordering: .relaxed) != round { try log.eraseCompactedEntries() }
        return true
      }
    }
  }

  /// Calls `body` with the pairs. It must not use this store in any other way.
  package func read<Value>(_ body: (any OrderedView) throws(StoreError) -> Value) throws(StoreError) -> Value
  where Value: Sendable {
    try storage.withLock { storage throws(StoreError) in
      switch storage {
      case .database(let database): try body(database)
      case .segments(let log): try body(log)
      }
    }
  }
}
