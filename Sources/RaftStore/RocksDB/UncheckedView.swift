#if RocksDB
import RaftCore

/// The current contents of a database, whose scans bypass the cache. After a damaged block, they may miss pairs or find
/// former ones without an error; see ``CheckedScan``.
struct UncheckedView: OrderedView {
  let database: RocksDatabase

  func get(_ key: Bytes) throws(StoreError) -> Bytes? { try database.get(key) }

  func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes) -> Bool) throws(StoreError) {
    try scan(from: lower, to: upper, upTo: .max) { visit($0, $1.bytes) }
  }

  func scan(
    from lower: Bytes, to upper: Bytes?, upTo length: Int, _ visit: (Bytes, ValuePart) -> Bool
  ) throws(StoreError) {
    let cursor = RocksCursor(database, at: nil, before: upper, fillsCache: false)
    cursor.seek(lower)
    while let key = cursor.key, visit(key, cursor.value(upTo: length)) { cursor.advance() }
    try cursor.check()
  }
}
#endif
