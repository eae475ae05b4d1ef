#if RocksDB
import RaftCRocksDB
import RaftCore

extension RocksDatabase {
  /// The database at one instant.
  ///
  /// `@unchecked Sendable` because all threads may use the library's handles.
  final class View: OrderedView, @unchecked Sendable {
    private let database: RocksDatabase
    private let instant: OpaquePointer
    let reading: OpaquePointer
    private let loadsChunks: Bool

    /// - Parameter loadsChunks: Whether to read a ``ChunkedValue``. If not, such a value is an error.
    init(_ database: RocksDatabase, loadsChunks: Bool = true) {
      self.database = database
      self.loadsChunks = loadsChunks
      instant = rocksdb_create_snapshot(database.handle)
      reading = rocksdb_readoptions_create()
      rocksdb_readoptions_set_snapshot(reading, instant)
    }

    deinit {
      rocksdb_readoptions_destroy(reading)
      rocksdb_release_snapshot(database.handle, instant)
    }

    func get(_ key: Bytes) throws(StoreError) -> Bytes? { try part(0..<Int.max, of: key)?.bytes }

    func part(_ range: Range<Int>, of key: Bytes) throws(StoreError) -> ValuePart? {
      try database.part(range, of: key, manner: reading, loadsChunks: loadsChunks)
    }

    func scan(
      from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes) -> Bool
    ) throws(StoreError) {
      try scan(from: lower, to: upper, upTo: .max) { visit($0, $1.bytes) }
    }

    func scan(
      from lower: Bytes, to upper: Bytes?, upTo length: Int, _ visit: (Bytes, ValuePart) -> Bool
    ) throws(StoreError) {
      try ErrorCheckedScan(database: database, instant: instant, upper: upper, loadsChunks: loadsChunks)
        .run(from: lower, upTo: length, visit)
    }

    /// Returns the key at which the last pairs of a range reach a number or a size; nil if they never do.
    func startOfLast(_ count: Int, bytes: Int, from lower: Bytes, to upper: Bytes) throws(StoreError)
      -> Bytes?
    {
      let cursor = RocksCursor(database, at: instant, before: upper)
      var (count, bytes) = (count, bytes)
      cursor.seekToLast()
      while let key = cursor.key, lower.lexicographicallyPrecedes(key), key.lexicographicallyPrecedes(upper) {
        (count, bytes) = (count - 1, bytes - cursor.pairBytes)
        if count <= 0 || bytes <= 0 { return key }
        cursor.retreat()
      }
      try cursor.check()
      return nil
    }
  }
}
#endif
