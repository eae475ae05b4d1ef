/// The numbers and sizes of files at which RocksDB compacts them, and at which writes have to wait. They follow from the size
/// of a flush and of the disk, and stay the same while the database is open.
struct CompactionThresholds: Equatable {
  /// The number of new files that start a compaction.
  let newFiles: Int
  /// The size of the level that they are merged into.
  let levelBytes: Int
  /// The size of the files that a compaction writes.
  let fileBytes: Int

  private static var newFilesMin: Int { 4 }

  init(for settings: RocksDatabase.Options, diskBytes: UInt64) {
    let (flushBytes, room) = (max(settings.flushBytes, settings.writeBufferBytes, 1), Int(diskBytes / 16))
    // Each new file spans all keys, so a compaction rewrites the whole level below them. Waiting for more files saves
    // writes, but each of them keeps its index and filter in memory.
    newFiles = max(min(flushBytes / settings.bufferBytesPerFile, room / flushBytes, 16), Self.newFilesMin)
    // Until this level is full, the last one keeps all values that it replaces.
    levelBytes = max(newFiles * flushBytes, min(room, 32 << 20))
    fileBytes = min(max(4 * settings.writeBufferBytes, 8 << 20), 64 << 20)
  }

  /// Whether more files wait for a compaction than RocksDB's default.
  var delaysCompactions: Bool { newFiles > Self.newFilesMin }

  /// Returns the milliseconds for which a flush gives way to a compaction. Without these pauses, a flush would reach
  /// ``slowFiles``, and wait there for a whole compaction, which can take a minute.
  static func pause(atNewFiles count: Int) -> Int { 100 * min(max(count - 44, 0), 30) }

  /// The number of new files at which the library holds back its own writes and flushes.
  var slowFiles: Int { 5 * newFiles }
  var stopFiles: Int { slowFiles + 16 }
  /// The number of new files from which changes go through the library's buffer, because it slows only those writes.
  /// Otherwise, every read on a slow disk would look at ever more files.
  var addedFilesMax: Int { slowFiles - 4 }
}
