#if RocksDB
import RaftCRocksDB
import RaftCore
import RaftSystem

/// The library's functions that measure and compact the files of a database, which must be open.
///
/// `@unchecked Sendable` because all threads may use the library's handle.
struct RocksCompactionOperations: @unchecked Sendable {
  let handle: OpaquePointer

  /// The number of files in the first level.
  var newFiles: Int {
    guard let text = rocksdb_property_value(handle, "rocksdb.num-files-at-level0") else { return .max }
    defer { free(text) }
    return Int(String(cString: text)) ?? .max
  }

  var bytes: Int { number("live-sst-files-size") }

  /// The sequence number of the latest change.
  var sequence: UInt64 { rocksdb_get_latest_sequence_number(handle) }

  func hasView(before sequence: UInt64) -> Bool {
    number("num-snapshots") > 0 && number("oldest-snapshot-sequence") < sequence
  }

  var levels: CompactionLevelSizes {
    let files = rocksdb_livefiles(handle)
    defer { rocksdb_livefiles_destroy(files) }
    var sizes = CompactionLevelSizes()
    let last: Int32 = 6
    for file in 0..<rocksdb_livefiles_count(files) {
      let bytes = rocksdb_livefiles_size(files, file)
      sizes.largestFileBytes = max(sizes.largestFileBytes, bytes)
      switch rocksdb_livefiles_level(files, file) {
      case 0: (sizes.newFiles, sizes.newBytes) = (sizes.newFiles + 1, sizes.newBytes + bytes)
      case last: sizes.lastBytes += bytes
      default: break
      }
    }
    return sizes
  }

  /// The names of the table files in use.
  var liveTables: Set<String> {
    let files = rocksdb_livefiles(handle)
    defer { rocksdb_livefiles_destroy(files) }
    return Set(
      (0..<rocksdb_livefiles_count(files)).map {
        String(String(cString: rocksdb_livefiles_name(files, $0)).drop { $0 == "/" })
      })
  }

  /// Writes the library's buffer to a file, after which it removes all replaced files that nothing reads. Returns whether
  /// that has succeeded.
  func flushAndRemoveReplaced() -> Bool {
    let (writing, flushing) = (rocksdb_writeoptions_create(), rocksdb_flushoptions_create())
    var fault: UnsafeMutablePointer<CChar>?
    defer {
      rocksdb_writeoptions_destroy(writing)
      rocksdb_flushoptions_destroy(flushing)
      free(fault)
    }
    rocksdb_writeoptions_disable_WAL(writing, 1)
    rocksdb_flushoptions_set_wait(flushing, 1)
    // The library skips an empty buffer. No store has the empty key.
    rocksdb_delete(handle, writing, "", 0, &fault)
    if fault == nil { rocksdb_flush(handle, flushing, &fault) }
    return fault == nil
  }

  func number(_ property: String) -> Int {
    var number: UInt64 = 0
    return rocksdb_property_int(handle, "rocksdb." + property, &number) == 0 ? Int(clamping: number) : 0
  }

  func bytes(from lower: Bytes, to upper: Bytes) -> Int {
    var (fault, bytes) = (UnsafeMutablePointer<CChar>?.none, UInt64(0))
    (lower + upper).withUnsafeBytes { bounds in
      let (start, end) = (bounds.characters, bounds.characters?.advanced(by: lower.count))
      rocksdb_approximate_sizes(handle, 1, [start], [lower.count], [end], [upper.count], &bytes, &fault)
    }
    // This is only an estimate, so a failure must not stop the node.
    free(fault)
    return Int(clamping: bytes)
  }

  /// Returns the size of the longest of some pairs from a key on, and the key after them if there is one. Returns nil after a
  /// read error.
  func longestPair(from start: Bytes, readingBytes: Int) -> (bytes: Int, next: Bytes?)? {
    let options = rocksdb_readoptions_create()
    defer { rocksdb_readoptions_destroy(options) }
    rocksdb_readoptions_set_fill_cache(options, 0)
    // Only such an iterator reports all damage; see `ErrorCheckedScan`.
    rocksdb_readoptions_set_ignore_range_deletions(options, 1)
    let iterator = rocksdb_create_iterator(handle, options)
    defer { rocksdb_iter_destroy(iterator) }
    start.withUnsafeBytes { rocksdb_iter_seek(iterator, $0.characters, $0.count) }
    var longest = 0
    var left = readingBytes
    while rocksdb_iter_valid(iterator) != 0 {
      var (keyBytes, valueBytes) = (0, 0)
      let key = rocksdb_iter_key(iterator, &keyBytes)
      guard left > 0 else { return (longest, Bytes(UnsafeRawBufferPointer(start: key, count: keyBytes))) }
      _ = rocksdb_iter_value(iterator, &valueBytes)
      longest = max(longest, keyBytes + valueBytes)
      left -= keyBytes + valueBytes
      rocksdb_iter_next(iterator)
    }
    var fault: UnsafeMutablePointer<CChar>?
    rocksdb_iter_get_error(iterator, &fault)
    defer { free(fault) }
    return fault == nil ? (longest, nil) : nil
  }

  /// Runs `change`, which adds a file, and then has the library remove the files that compactions have replaced. Otherwise,
  /// those that a lookup used as their compaction ended would stay until the next one, which may be days away.
  ///
  /// Counter-example to making it search the directory with `rocksdb_enable_file_deletions`: after a failed change of the
  /// manifest, RocksDB 7.8 would remove the valid one.
  func removeReplaced(after change: () -> Void) {
    let options = rocksdb_readoptions_create()
    defer { rocksdb_readoptions_destroy(options) }
    rocksdb_readoptions_set_background_purge_on_iterator_cleanup(options, 1)
    // Unlike a lookup, an iterator tidies up if it is the last user of a former set of files.
    let iterator = rocksdb_create_iterator(handle, options)
    change()
    rocksdb_iter_destroy(iterator)
  }

  /// Has the library rewrite the files of the last level that keep data for views which have ended. It looks for them only
  /// at the end of a view. Counter-example to waiting for one: a node stops during a check, and an hour after its next
  /// start, it rewrites all its data, although it is idle.
  func freeUnviewed() { rocksdb_release_snapshot(handle, rocksdb_create_snapshot(handle)) }

  /// Compacts a range, or everything for nil. If that fails, the library refuses the next write with the reason.
  func compact(_ range: (lower: Bytes, upper: Bytes)?) {
    let options = rocksdb_compactoptions_create()
    defer { rocksdb_compactoptions_destroy(options) }
    rocksdb_compactoptions_set_exclusive_manual_compaction(options, 0)
    // This is `kForceOptimized`, which includes the last level. Counter-example to leaving that out: the library has merged
    // the removals into it while a check could still see the data, and no file above it is left to merge.
    rocksdb_compactoptions_set_bottommost_level_compaction(options, 3)
    guard let (lower, upper) = range else {
      return rocksdb_compact_range_opt(handle, options, nil, 0, nil, 0)
    }
    (lower + upper).withUnsafeBytes { bounds in
      let (start, end) = (bounds.characters, bounds.characters?.advanced(by: lower.count))
      rocksdb_compact_range_opt(handle, options, start, lower.count, end, upper.count)
    }
  }
}
#endif
