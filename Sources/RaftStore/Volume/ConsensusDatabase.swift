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
        try synced.expectAll(in: try read(path, options, files), ending)
      } else {
        try synced.expectAll(in: MemoryBackend(), ending)
      }
    }
    return try LogFiles.openDatabase(at: path, options, holding: volume)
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
