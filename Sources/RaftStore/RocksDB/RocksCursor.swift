#if RocksDB
import RaftCRocksDB
import RaftCore

/// An iterator of RocksDB. It sees the same contents wherever it's moved.
final class RocksCursor {
  private let database: RocksDatabase
  private let options: OpaquePointer
  private let iterator: OpaquePointer
  private let hasInstant: Bool
  /// The bytes of the upper bound, which must live as long as the iterator.
  private let bound: UnsafeMutablePointer<CChar>?

  /// Creates a cursor without a position.
  ///
  /// - Parameters:
  ///   - instant: The snapshot to read, or nil for the current contents.
  ///   - upper: The exclusive upper bound, or nil for none.
  ///   - isRaw: Whether to pass through removed ranges as if they still existed.
  ///   - fillsCache: Whether the blocks that it reads enter the cache.
  ///   - skipsMax: The number of tombstones and former values beyond which a move fails.
  init(
    _ database: RocksDatabase, at instant: OpaquePointer?, before upper: Bytes?, isRaw: Bool = false,
    fillsCache: Bool = true, skipsMax: UInt64? = nil
  ) {
    self.database = database
    hasInstant = instant != nil
    options = rocksdb_readoptions_create()
    if let instant { rocksdb_readoptions_set_snapshot(options, instant) }
    if let upper {
      let bytes = UnsafeMutablePointer<CChar>.allocate(capacity: upper.count + 1)
      UnsafeMutableRawBufferPointer(start: bytes, count: upper.count).copyBytes(from: upper)
      rocksdb_readoptions_set_iterate_upper_bound(options, bytes, upper.count)
      bound = bytes
    } else {
      bound = nil
    }
    if isRaw { rocksdb_readoptions_set_ignore_range_deletions(options, 1) }
    if !fillsCache { rocksdb_readoptions_set_fill_cache(options, 0) }
    if let skipsMax { rocksdb_readoptions_set_max_skippable_internal_keys(options, skipsMax) }
    iterator = rocksdb_create_iterator(database.handle, options)
  }

  deinit {
    rocksdb_iter_destroy(iterator)
    rocksdb_readoptions_destroy(options)
    bound?.deallocate()
  }

  /// Whether the cursor is at a pair.
  var isValid: Bool { rocksdb_iter_valid(iterator) != 0 }

  /// The current key, or nil at the end.
  var key: Bytes? { isValid ? withKey { Bytes($0) } : nil }

  /// Lends the current key. The cursor must be at a pair.
  func withKey<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
    var count = 0
    let start = rocksdb_iter_key(iterator, &count)
    return body(UnsafeRawBufferPointer(start: start, count: count))
  }

  /// The size of the current key and value. The cursor must be at a pair.
  var pairBytes: Int {
    let record = record
    return withKey { $0.count } + (ChunkedValue(stub: record)?.count ?? record.count)
  }

  /// The current record, which is valid until the cursor moves.
  private var record: UnsafeRawBufferPointer {
    var count = 0
    let start = rocksdb_iter_value(iterator, &count)
    return UnsafeRawBufferPointer(start: start, count: count)
  }

  /// Returns the first bytes of the current value. The cursor must be at a pair.
  func value(upTo length: Int, loadsChunks: Bool = true) throws(StoreError) -> ValuePart {
    // The iterator owns the record.
    defer { withExtendedLifetime(self) {} }
    let record = record
    // The index repeats the stubs.
    guard let chunked = ChunkedValue(stub: record), let key, key.first != ChunkedValue.indexMark else {
      return ValuePart(0..<length, of: record)
    }
    guard loadsChunks else { throw RocksDatabase.tooLongToPrefetch }
    return try database.part(0..<length, of: key, chunked, manner: hasInstant ? options : nil)
      ?? ValuePart(0..<length, of: record)
  }

  /// Copies the current key and those bytes to arrays that a scan uses again and again. Returns false at the end.
  func copy(key: inout Bytes, value part: inout ValuePart, upTo length: Int, loadsChunks: Bool = true)
    throws(StoreError) -> Bool
  {
    guard isValid else { return false }
    defer { withExtendedLifetime(self) {} }
    withKey { BorrowedKeyOrValue($0).copy(into: &key) }
    let record = record
    if case .some = ChunkedValue(stub: record) {
      part = try value(upTo: length, loadsChunks: loadsChunks)
    } else {
      BorrowedKeyOrValue(record).copy(upTo: length, to: &part)
    }
    return true
  }

  /// Moves to the first pair whose key is not less than `key`.
  func seek(_ key: Bytes) {
    key.withUnsafeBytes {
      rocksdb_iter_seek(iterator, $0.baseAddress?.assumingMemoryBound(to: CChar.self), $0.count)
    }
  }

  /// Moves to the next pair. The cursor must be at a pair.
  func advance() { rocksdb_iter_next(iterator) }

  /// Moves to the last pair below the upper bound.
  func seekToLast() { rocksdb_iter_seek_to_last(iterator) }

  /// Moves to the previous pair. The cursor must be at a pair.
  func retreat() { rocksdb_iter_prev(iterator) }

  /// Throws the error that has ended the iteration, if the library reports one.
  func check() throws(StoreError) {
    var fault: UnsafeMutablePointer<CChar>?
    rocksdb_iter_get_error(iterator, &fault)
    try database.check(fault, "scanning")
  }
}
#endif
