#if RocksDB
import RaftCore
import RaftSystem

extension RocksDatabase: CacheableStateDevice {
  /// The time without a processor from which a read counts as having waited.
  private static var waitNanoseconds: UInt64 { 80_000 }

  package var cacheShares: (written: Int, records: Int) {
    (writeBufferBytes / 2 * 3, recordBytes - 2 * filterBytes)
  }

  /// The largest size of a ``KeyBloomFilter``, which each flush copies. A node with a small cache has none, because building
  /// it loads long values too.
  var filterBytes: Int { recordBytes >= 64 << 20 ? min(recordBytes / 32, 32 << 20) : 0 }

  /// The memory of the library's cache, write buffers and open files.
  var memoryBytes: Int {
    ["block-cache-usage", "size-all-mem-tables", "estimate-table-readers-mem"].reduce(0) {
      $0 + compactor.files.number($1)
    }
  }

  package func load(_ key: Bytes, _ body: (UnsafeRawBufferPointer) -> Void) -> Bool {
    var isChunked = false
    let isRead =
      (try? lendRecord(of: key, nil) {
        isChunked = ChunkedValue(stub: $0) != nil
        if !isChunked { body($0) }
      }) != nil
    return isRead && !isChunked
  }

  package func viewForPrefetching() throws(StoreError) -> any OrderedView { View(self, loadsChunks: false) }

  /// The threads may take twice the cache's memory, and each holds a record and its compressed form.
  package var concurrentLoadsMax: Int {
    if compactor.longestRecord.unscanned != nil { compactor.scanRecordSizes() }
    return max((cacheBytes + recordBytes) / compactor.longestRecord.bytes, 1)
  }

  package func source(of read: () -> Void) -> SlowestTierRead {
    let files = RocksThreadReadCounter()
    let (before, used) = (files.bytes, SystemClock.nanoseconds(CLOCK_THREAD_CPUTIME_ID))
    let begin = SystemClock.nanoseconds(CLOCK_MONOTONIC)
    read()
    guard files.bytes != before else { return .memory }
    let taken = SystemClock.nanoseconds(CLOCK_MONOTONIC) &- begin
    let busy = SystemClock.nanoseconds(CLOCK_THREAD_CPUTIME_ID) &- used
    return taken > busy &+ Self.waitNanoseconds ? .slowFile : .quickFile
  }
}
#endif
