import RaftCore

/// The consensus store of a volume of format 1, which keeps it in RocksDB.
enum ConsensusDatabase {
  /// Opens the database, unless synced writes are missing from it.
  ///
  /// Opening it for writing moves its log into a table, and so makes a shortened log permanent. It is therefore
  /// read first. Counter-example: a copy of the folder was interrupted. The node refuses to start, and still
  /// does after the file has been copied again.
  static func open(
    at path: String, writeBufferBytes: Int, holding volume: VolumeFolder, _ synced: SyncedCount
  ) throws(StoreError) -> RocksDatabase {
    let options = RocksDatabase.Options(hasLog: true, cacheBytes: 1 << 20, writeBufferBytes: writeBufferBytes)
    if synced.value > 0 {
      let files = VolumeFolder.isFolder(path) ? try LogFiles(in: path) : nil
      let ending = files?.ending ?? "the folder \(path) is missing"
      if let files, !files.isEmpty {
        let database = try read(path, options, files)
        try synced.expectAll(in: database, ending)
        guard try isWhole(database) else {
          throw .corrupt(
            "\(ending): the log lacks records. Put the current file back, or replace this member")
        }
      } else {
        try synced.expectAll(in: MemoryBackend(), ending)
      }
    }
    // Any segments are left from an interrupted move, and may have filled the disk.
    if VolumeFolder.isFolder(path) { try SegmentLog.removeSegments(in: SystemFolder(path: path)) }
    return try LogFiles.openDatabase(at: path, options, holding: volume)
  }

  /// Whether all entries are there. A shortened manifest loses tables, whereas the latest writes are in the log.
  private static func isWhole(_ database: RocksDatabase) throws(StoreError) -> Bool {
    guard let state = try StateRecord.read(in: database) else { return true }
    guard let base = try BaseRecord.read(in: database) else { return false }
    var last = base.base.index
    try database.scan(from: StoredKey.entry(last.next), to: StoredKey.entriesEnd, upTo: 0) { key, _ in
      guard StoredKey.index(of: key) == last.next else { return false }
      last = last.next
      return true
    }
    return last == state.lastIndex
  }

  /// Removes the files of a closed database, and nothing else in their folder.
  static func remove(from folder: SystemFolder) throws(StoreError) {
    for name in try folder.names()
    where ["CURRENT", "IDENTITY", "LOCK", "LOG"].contains(name)
      || ["LOG.old.", "MANIFEST-", "OPTIONS-"].contains(where: name.hasPrefix)
      || [".log", ".sst", ".dbtmp"].contains(where: name.hasSuffix)
    {
      try folder.remove(name)
    }
  }

  private static func read(
    _ path: String, _ options: RocksDatabase.Options, _ files: LogFiles
  ) throws(StoreError) -> RocksDatabase {
    var options = options
    options.isReadOnly = true
    do throws(StoreError) {
      return try LogFiles.openDatabase(at: path, options)
    } catch {
      guard case .corrupt(let reason) = error, let damage = try files.firstDamage() else { throw error }
      guard damage.isTorn else {
        throw .corrupt("\(damage.file) is damaged at byte \(damage.offset): \(reason)")
      }
      try LogFiles.cut(damage.file, at: damage.offset)
      return try LogFiles.openDatabase(at: path, options)
    }
  }
}
