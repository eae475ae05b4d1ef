#if RocksDB
import RaftCore
import RaftSystem

extension RocksDatabase {
  /// The number of lookups of absent keys between two flushes from which a filter is worth building.
  static var missesMin: Int { 4_096 }
  /// The time after which a step ends, because it delays its flush.
  private static var stepNanoseconds: UInt64 { 200_000_000 }

  /// Builds a filter for about as long as some lookups of absent keys have taken.
  func build(_ filter: inout KeyBloomFilter, afterMisses misses: Int) {
    let misses = eagerFilterBytes == nil ? misses : Self.missesMin
    guard misses >= Self.missesMin else { return }
    let keys = compactor.files.number("estimate-num-keys")
    filter.build(keys: keys, bytesMax: eagerFilterBytes ?? filterBytes) { start, visit throws(StoreError) in
      // Only a raw cursor reports all damage; see `ErrorCheckedScan`. The removed keys that it passes do no harm.
      let cursor = RocksCursor(self, at: nil, before: nil, isRaw: true, fillsCache: false, skipsMax: 50_000)
      let end = SystemClock.nanoseconds(CLOCK_MONOTONIC) + Self.stepNanoseconds
      var visits = 4 * misses
      cursor.seek(start)
      while visits > 0, cursor.isValid {
        cursor.withKey(visit)
        visits -= 1 + cursor.pairBytes / 1_024
        cursor.advance()
        if SystemClock.nanoseconds(CLOCK_MONOTONIC) > end { break }
      }
      try cursor.check()
      return cursor.key
    }
  }
}
#endif
