#if RocksDB
import RaftCRocksDB
import RaftCore
import RaftSystem

extension RocksDatabase: CachingDevice {
  /// The time without a processor from which a read counts as having waited.
  private static var waitNanoseconds: UInt64 { 80_000 }

  package func peek(_ key: Bytes, _ body: (UnsafeRawBufferPointer) -> Void) -> Bool {
    let (manner, onlyCache) = (rocksdb_readoptions_create(), 1 as Int32)
    defer { rocksdb_readoptions_destroy(manner) }
    rocksdb_readoptions_set_read_tier(manner, onlyCache)
    // The library reports a miss as an error.
    return succeeds(reading: key, manner, body)
  }

  package func load(_ key: Bytes, _ body: (UnsafeRawBufferPointer) -> Void) {
    _ = succeeds(reading: key, nil, body)
  }

  private func succeeds(
    reading key: Bytes, _ manner: OpaquePointer?, _ body: (UnsafeRawBufferPointer) -> Void
  ) -> Bool {
    var isRead = false
    ExitGate.shared.pass {
      isRead = key.withUnsafeBytes { (try? withValue(of: $0, manner: manner, body)) != nil }
    }
    return isRead
  }

  package func waits(during read: () -> Void) -> Bool {
    let used = SystemClock.nanoseconds(CLOCK_THREAD_CPUTIME_ID)
    let begin = SystemClock.nanoseconds(CLOCK_MONOTONIC)
    read()
    let taken = SystemClock.nanoseconds(CLOCK_MONOTONIC) &- begin
    guard taken > Self.waitNanoseconds else { return false }
    return taken - Self.waitNanoseconds > SystemClock.nanoseconds(CLOCK_THREAD_CPUTIME_ID) &- used
  }
}
#endif
