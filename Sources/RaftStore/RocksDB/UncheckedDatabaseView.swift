#if RocksDB
import RaftCore
import Synchronization

/// The current contents of a database, for one pass. After a damaged block, its scans may miss pairs or find
/// former ones without an error; see ``ErrorCheckedScan``.
final class UncheckedDatabaseView: OrderedView {
  /// The number of scans that bypass the cache. Counter-example to all of them: removed ranges split a pass into 200 scans,
  /// and each seek loads the same block with a long value.
  private static var uncachedMax: Int { 2 }

  private let database: RocksDatabase
  private let scans = Atomic(0)

  init(database: RocksDatabase) { self.database = database }

  func get(_ key: Bytes) throws(StoreError) -> Bytes? { try database.get(key) }

  func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes) -> Bool) throws(StoreError) {
    try scan(from: lower, to: upper, upTo: .max) { visit($0, $1.bytes) }
  }

  func scan(
    from lower: Bytes, to upper: Bytes?, upTo length: Int, _ visit: (Bytes, ValuePart) -> Bool
  ) throws(StoreError) {
    let fillsCache = scans.add(1, ordering: .relaxed).newValue > Self.uncachedMax
    let cursor = RocksCursor(database, at: nil, before: upper, fillsCache: fillsCache)
    cursor.seek(lower)
    var (key, value) = (Bytes(), ValuePart(0..<0, of: []))
    while try cursor.copy(key: &key, value: &value, upTo: length), visit(key, value) { cursor.advance() }
    try cursor.check()
  }
}
#endif
