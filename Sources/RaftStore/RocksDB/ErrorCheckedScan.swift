#if RocksDB
import RaftCRocksDB
import RaftCore
import Synchronization

/// A scan of a database that fails if a block of a file can't be read.
///
/// Before version 8.5.1, RocksDB loses some read errors in the code that applies removed ranges, and goes on
/// without the rest of that level. Counter-example to trusting its iterator: one bit is flipped in the first
/// block of a level's second file. The scan ends there without an error, and a backup holds half of the data.
///
/// A block that fails never enters the cache. So if a stretch of the scan has read from files, the cursor
/// passes through it again, which is quick. If that needs no file, every block was sound. Otherwise, a raw
/// cursor, whose errors the library does report, reads the stretch. It comes last because it also reads
/// removed data, of which there can be gigabytes between two keys.
struct ErrorCheckedScan {
  let database: RocksDatabase
  /// The snapshot to read, or nil for the current contents.
  let instant: OpaquePointer?
  /// The exclusive upper bound, or nil for none.
  let upper: Bytes?
  /// Whether to read a ``ChunkedValue``. If not, such a value is an error.
  var loadsChunks = true

  /// Visits the pairs from `lower` on, with the first `length` bytes of each value. If it throws, the pairs
  /// visited last may have been wrong.
  func run(from lower: Bytes, upTo length: Int, _ visit: (Bytes, ValuePart) -> Bool) throws(StoreError) {
    var cursor = RocksCursor(database, at: instant, before: upper)
    let reads = RocksThreadReadCounter()
    // The blocks of a stretch must stay in the cache, where they are no longer compressed.
    let stretchBytes = UInt64(min(max(database.cacheBytes / 32, 1), 256 << 10))
    var (next, key, value) = (Optional(lower), Bytes(), ValuePart(0..<0, of: []))
    while let start = next {
      let before = reads.bytes
      var (steps, isWanted) = (0, true)
      // The seek also takes up a level that the library has lost beyond the end of the previous stretch.
      cursor.seek(start)
      // A stretch is several times as long as its seek. Counter-example: each seek loads a block with a value of
      // 64 MiB, which no cache holds. Every stretch has one key, and a scan of 100,000 keys reads terabytes.
      let end = reads.bytes + max(stretchBytes, 4 * (reads.bytes - before))
      while steps == 0 || reads.bytes < end,
        try cursor.copy(key: &key, value: &value, upTo: length, loadsChunks: loadsChunks)
      {
        isWanted = visit(key, value)
        guard isWanted else { break }
        cursor.advance()
        steps += 1
      }
      try cursor.check()
      if reads.bytes != before { try confirm(steps, from: start, with: cursor, reads) }
      next = isWanted ? cursor.key : nil
      // A cursor keeps the files that it began with. Counter-example to using one for a whole snapshot: compactions
      // rewrite the data during a check, and both copies fill the disk.
      if next != nil, instant != nil { cursor = RocksCursor(database, at: instant, before: upper) }
    }
  }

  /// Checks the stretch that the cursor has just passed.
  private func confirm(
    _ steps: Int, from start: Bytes, with cursor: RocksCursor, _ reads: borrowing RocksThreadReadCounter
  ) throws(StoreError) {
    let (end, before, skipped) = (cursor.key, reads.bytes, reads.tombstones)
    // Views are scanned on other threads, whose tombstones the state doesn't see.
    defer {
      if instant == nil {
        database.repeatedTombstones.wrappingAdd(reads.tombstones &- skipped, ordering: .relaxed)
      }
    }
    var repeated = 0
    cursor.seek(start)
    while repeated < steps, cursor.isValid {
      cursor.advance()
      repeated += 1
    }
    try cursor.check()
    if reads.bytes != before {
      try ErrorCheckedScan(database: database, instant: instant, upper: end.map { $0 + [0] } ?? upper)
        .readBlocks(from: start) { false }
    }
    guard repeated == steps, cursor.key == end else {
      throw .failed("scanning \(database.path): two reads of the same files differ; check the disk")
    }
  }

  /// Reads the blocks from `lower` on, including those of removed data.
  ///
  /// - Parameter isBroken: Checked repeatedly. Returns whether to end with an error.
  func readBlocks(from lower: Bytes, unless isBroken: () -> Bool) throws(StoreError) {
    let cursor = RocksCursor(database, at: instant, before: upper, isRaw: true, fillsCache: false)
    var steps = 0
    cursor.seek(lower)
    while cursor.isValid {
      if steps % 64 == 0, isBroken() { throw .failed("the node is stopping") }
      cursor.advance()
      steps += 1
    }
    try cursor.check()
  }
}

extension RocksDatabase {
  /// Returns a function that returns ``skippedTombstones`` on this thread, without setting up a counter for each key of a scan.
  func tombstoneCounter() -> () -> Int {
    let reads = RocksThreadReadCounter()
    return { Int(truncatingIfNeeded: reads.tombstones &- self.repeatedTombstones.load(ordering: .relaxed)) }
  }
}

/// The library's count of what the current thread has read from files.
struct RocksThreadReadCounter: ~Copyable {
  private let counters: OpaquePointer

  init() {
    // Newer versions of the library only count on request.
    rocksdb_set_perf_level(Int32(rocksdb_enable_count))
    counters = rocksdb_perfcontext_create()
  }

  deinit { rocksdb_perfcontext_destroy(counters) }

  /// Runs reads without counting them, which saves a little time for each file that they ask.
  static func leavingOut(_ reads: () -> Void) {
    rocksdb_set_perf_level(Int32(rocksdb_disable))
    reads()
    rocksdb_set_perf_level(Int32(rocksdb_enable_count))
  }

  /// The size of all blocks so far, including those that couldn't be read.
  var bytes: UInt64 { rocksdb_perfcontext_metric(counters, Int32(rocksdb_block_read_byte)) }

  /// The number of tombstones that cursors have passed so far.
  var tombstones: UInt64 {
    rocksdb_perfcontext_metric(counters, Int32(rocksdb_internal_delete_skipped_count))
  }
}
#endif
