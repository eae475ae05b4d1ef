#if RocksDB
import RaftCore
import RaftSystem

extension RocksDatabase: CachingDevice {
  /// The time without a processor from which a read counts as having waited.
  private static var waitNanoseconds: UInt64 { 80_000 }

  package var cacheShares: (written: Int, records: Int) { (writeBufferBytes / 2 * 3, recordBytes) }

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
