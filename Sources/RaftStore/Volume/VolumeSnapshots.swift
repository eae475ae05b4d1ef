import RaftCore
import Synchronization

/// The data store of a volume, in the directory `snapshots`. It is a RocksDB database in formats 1 and 2, and
/// ``FileSnapshotStore`` in format 3. The thread that writes a snapshot shares it with the one that uses the log.
package final class VolumeSnapshots: Sendable {
  private let volume: any LogVolumeAccess
  private let folder: any SegmentDirectory
  private let storage: Mutex<any OrderedStore>

  /// Opens the store, and removes what an interrupted move has left.
  package init(
    in volume: any LogVolumeAccess, _ folder: any SegmentDirectory,
    openDatabase: () throws(StoreError) -> any OrderedStore
  ) throws(StoreError) {
    let opened: any OrderedStore
    if volume.format == .files {
      // The former process may have ended before the new format was durable.
      try volume.syncMark()
      try LegacyRocksLogMaintenance.remove(from: folder)
      opened = try FileSnapshotStore(in: folder)
    } else {
      // Without the database, the files are the only snapshots.
      let hasChunks = try !FileSnapshotStore.numbers(in: folder).isEmpty
      if hasChunks, try !folder.names().contains("CURRENT") {
        throw .corrupt(
          "\(volume.path)/VOLUME says format \(volume.format.rawValue), and \(folder.path) holds the files of format 3: "
            + "VOLUME has been replaced by an old copy, or \(folder.path)/CURRENT is missing")
      }
      try FileSnapshotStore.remove(from: folder)
      opened = try openDatabase()
    }
    self.volume = volume
    self.folder = folder
    storage = Mutex(opened)
  }

  /// Moves the log into segments, and then the snapshots into files, unless they are there already or a copy fails.
  ///
  /// As for the log, the file `VOLUME` switches, and the next start removes whichever files are left over.
  func moveToFiles(after log: VolumeLog) throws(StoreError) {
    try log.moveToSegments()
    guard log.isInSegments else { return }
    let hasMoved = try storage.withLock { storage throws(StoreError) in
      guard !(storage is FileSnapshotStore) else { return false }
      let files: FileSnapshotStore
      do throws(StoreError) {
        files = try FileSnapshotStore(copying: storage, to: folder)
      } catch {
        try? FileSnapshotStore.remove(from: folder)
        // The database is intact, so a disk without room for the copy needn't stop the node.
        guard case .failed = error else { throw error }
        return false
      }
      try volume.mark(as: .files)
      storage = files
      return true
    }
    if hasMoved { try LegacyRocksLogMaintenance.remove(from: folder) }
  }

  /// Calls `body` with the store. It must not use this object in any other way.
  func use<Value: Sendable>(
    _ body: (inout any OrderedStore) throws(StoreError) -> Value
  ) throws(StoreError) -> Value {
    try storage.withLock { storage throws(StoreError) in try body(&storage) }
  }
}

/// The move of a volume from an earlier version into its final format.
package struct VolumeConversion: Sendable {
  private let log: VolumeLog
  private let snapshots: VolumeSnapshots?
  /// The feature level that must be committed first.
  let level: UInt8

  /// - Parameter snapshots: The snapshots; nil if they stay in their database.
  package init(of log: VolumeLog, _ snapshots: VolumeSnapshots? = nil, at level: UInt8) {
    (self.log, self.snapshots, self.level) = (log, snapshots, level)
  }

  /// Moves what isn't in its final format. If the disk has no room for a copy, that part stays as it is.
  func run() throws(StoreError) {
    if let snapshots { try snapshots.moveToFiles(after: log) } else { try log.moveToSegments() }
  }
}
