import RaftCore

/// The consensus store of a volume of format 1, which keeps it in RocksDB.
enum LegacyRocksLogMaintenance {
  /// Checks that no synced writes are missing from the database.
  ///
  /// Opening it for writing moves its log into a table, and so makes a shortened log permanent. It is therefore
  /// read first. Counter-example: a copy of the directory was interrupted. The node refuses to start, and still
  /// does after the file has been copied again.
  static func check(
    at path: String, _ options: RocksDatabase.Options, against synced: any SyncedWriteCount
  ) throws(StoreError) {
    guard synced.value > 0 else { return }
    let files = VolumeDirectory.isDirectory(path) ? try RocksLogFileInspector(in: path) : nil
    let ending = files?.ending ?? "the directory \(path) is missing"
    guard let files, !files.isEmpty else { return try synced.expectAll(in: MemoryBackend(), ending) }
    let database = try read(path, options, files)
    try synced.expectAll(in: database, ending)
    guard try isWhole(database) else {
      throw .corrupt("\(ending): the log lacks records. Put the current file back, or replace this member")
    }
  }

  /// Whether all entries are there. A shortened manifest loses tables, whereas the latest writes are in the log.
  private static func isWhole(_ database: RocksDatabase) throws(StoreError) -> Bool {
    guard let state = try HardStateRecord.read(in: database) else { return true }
    guard let base = try LogBaseRecord.read(in: database) else { return false }
    var last = base.base.index
    try database.scan(from: ReplicaRecordKeys.entry(last.next), to: ReplicaRecordKeys.entriesEnd, upTo: 0) {
      key, _ in
      guard ReplicaRecordKeys.index(of: key) == last.next else { return false }
      last = last.next
      return true
    }
    return last == state.lastIndex
  }

  /// Removes the files of a closed database, and nothing else in their directory.
  static func remove(from folder: any SegmentDirectory) throws(StoreError) {
    for name in try folder.names()
    where ["CURRENT", "IDENTITY", "LOCK", "LOG"].contains(name)
      || ["LOG.old.", "MANIFEST-", "OPTIONS-"].contains(where: name.hasPrefix)
      || [".log", ".sst", ".dbtmp"].contains(where: name.hasSuffix)
    {
      try folder.remove(name)
    }
  }

  private static func read(
    _ path: String, _ options: RocksDatabase.Options, _ files: RocksLogFileInspector
  ) throws(StoreError) -> RocksDatabase {
    var options = options
    options.isReadOnly = true
    do throws(StoreError) {
      return try RocksLogFileInspector.openDatabase(at: path, options)
    } catch {
      guard case .corrupt(let reason) = error, let damage = try files.firstDamage() else { throw error }
      guard damage.isTorn else {
        throw .corrupt("\(damage.file) is damaged at byte \(damage.offset): \(reason)")
      }
      try RocksLogFileInspector.cut(damage.file, at: damage.offset)
      return try RocksLogFileInspector.openDatabase(at: path, options)
    }
  }
}
