#if RocksDB
import RaftCore
import RaftSystem

extension RocksDatabase: CachingDevice {
  /// The time without a processor from which a read counts as having waited.
  private static var waitNanoseconds: UInt64 { 80_000 }

  package var cacheShares: (written: Int, records: Int) {
    (writeBufferBytes / 2 * 3, recordBytes - 2 * filterBytes)
  }

  /// The largest size of a ``KeyFilter``, which each flush copies. A node with a small cache has none, because building
  /// it loads long values too.
  var filterBytes: Int { recordBytes >= 64 << 20 ? min(recordBytes / 32, 32 << 20) : 0 }

  package func load(_ key: Bytes, _ body: (UnsafeRawBufferPointer) -> Void) -> Bool {
    key.withUnsafeBytes { (try? withValue(of: $0, body)) != nil }
  }

  package func source(of read: () -> Void) -> ReadSource {
    let files = FileReads()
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
