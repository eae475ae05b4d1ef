/// The numbers and sizes of files at which RocksDB compacts them, and at which writes have to wait.
struct LevelLimits: Equatable {
  /// The number of new files that start a compaction.
  var newFiles: Int
  /// The size of the level that they are merged into.
  var levelBytes: Int
  /// The size of the files that a compaction writes.
  var fileBytes: Int
  /// Whether there may be collected files, which are no sign that compactions lag.
  var allowsManyFiles = false

  /// Returns the milliseconds for which a flush gives way to a compaction. Counter-example to having only ``slowFiles``:
  /// there, a flush waits until the compaction ends, and a merge of collected files can take a minute.
  static func pause(atNewFiles count: Int) -> Int { 100 * min(max(count - LevelSizes.filesMax - 12, 0), 30) }

  /// The number of new files at which the library holds back its own writes and flushes.
  var slowFiles: Int { allowsManyFiles ? 80 : 20 }
  var stopFiles: Int { slowFiles + 16 }
  /// The number of new files from which changes go through the library's buffer, because it slows only those writes.
  /// Counter-example to adding files anyway: on a slow disk, every read looks at ever more.
  var addedFilesMax: Int { slowFiles - 4 }

  /// The library waits for more files than are collected, and needs no middle level. Each merge rewrites all files
  /// anyway, so they may be large. A ``LookupGroup`` pays for each file that has one of its keys.
  static let collecting = LevelLimits(
    newFiles: LevelSizes.filesMax + 4, levelBytes: 2 * LevelSizes.bytesMax, fileBytes: 256 << 20,
    allowsManyFiles: true)

  static func usual(for settings: RocksDatabase.Options, diskBytes: UInt64) -> LevelLimits {
    // Each new file spans all keys, so every few of them rewrite the whole level below it. Counter-example to the
    // default of 256 MiB for four: a node with one write a second spends most of its disk's writes on that.
    let (newFiles, buffers) = settings.hasLargeFlushes ? (8, 16) : (4, 4)
    // Until this level is full, the last one keeps all values that it replaces.
    let levelBytes = max(buffers * settings.writeBufferBytes, Int(min(diskBytes / 16, 32 << 20)))
    let fileBytes = min(max(4 * settings.writeBufferBytes, 8 << 20), 64 << 20)
    return LevelLimits(newFiles: newFiles, levelBytes: levelBytes, fileBytes: fileBytes)
  }
}
