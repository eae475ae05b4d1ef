import RaftCore
import Synchronization

/// An upper bound on the size of a database's records, which limits how many of them are prefetched at once.
///
/// RocksDB can't tell the size of a record without loading it. Releases before 0.7 stored long values whole and kept no
/// bound, so their files need one scan. Any thread may use this object.
final class PrefetchRecordSizeBound: Sendable {
  private struct Bound {
    var bytes = 64 << 10
    /// The key at which the scan of older files goes on; nil if the bound covers them.
    var unscanned: Bytes? = []
    var storedBytes: Int?
  }

  /// The key of the stored bound (`u64`). It follows the chunks.
  static var key: Bytes { [5] }
  /// The size to expect before the scan has ended, which is the default limit on a value.
  private static var assumedBytes: Int { 64 << 20 }

  private let knowledge = Mutex(Bound())

  var bytes: Int {
    knowledge.withLock { $0.unscanned == nil ? $0.bytes : max($0.bytes, Self.assumedBytes) }
  }

  var unscanned: Bytes? { knowledge.withLock { $0.unscanned } }

  /// Starts from the stored bound. A high one is measured again, because the values that caused it may be gone.
  func load(_ record: Bytes) {
    guard let stored = try? UInt64(decoding: record), stored <= 4 << 20 else { return }
    knowledge.withLock {
      $0 = Bound(bytes: max(Int(stored), 1), unscanned: nil, storedBytes: Int(stored))
    }
  }

  /// Notes a record before it is written. The bound doubles, so that it rarely has to be stored again.
  func note(bytes: Int) { knowledge.withLock { while $0.bytes < bytes { $0.bytes *= 2 } } }

  /// Notes that the scan has reached a key, or the end for nil.
  func didScan(upTo key: Bytes?) { knowledge.withLock { $0.unscanned = key } }

  /// Returns the record to store, if the bound is known and differs from the stored one.
  func takeChange() -> Bytes? {
    knowledge.withLock { knowledge in
      guard knowledge.unscanned == nil, knowledge.storedBytes != knowledge.bytes else { return nil }
      knowledge.storedBytes = knowledge.bytes
      return UInt64(knowledge.bytes).encoded()
    }
  }
}
