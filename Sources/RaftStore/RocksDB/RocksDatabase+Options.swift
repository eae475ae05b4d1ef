import RaftSystem

extension RocksDatabase {
  /// The settings that differ between databases.
  package struct Options {
    /// Whether there is a write-ahead log. Without one, only a flush makes changes durable.
    var hasLog: Bool
    var cacheBytes: Int
    var writeBufferBytes: Int
    /// Whether the database is opened without changing it. Data that exists only in the log is read into
    /// memory.
    var isReadOnly = false
    /// Whether opening a table file reads its whole filter and index, which then take the place of data in the cache.
    var loadsFilters = false
    /// See ``VolumeOptions/flushBytes``.
    package var flushBytes = 0
    /// The size of the write buffer for which one more new file may wait for a compaction.
    var bufferBytesPerFile = 4 << 20
    /// The size of a ``KeyBloomFilter`` that every flush builds, for tests with little data; nil to build one when it pays.
    package var eagerFilterBytes: Int?
    /// The length from which a value of a state may be a ``ChunkedValue``.
    package var chunkedBytesMin = 2 << 20
    /// The function that measures the disk of a directory, in bytes.
    var space: @Sendable (String) -> (free: UInt64, total: UInt64)? = { PlatformFileOperations.space(at: $0) }
    /// The text that follows each report of damage.
    var remedy =
      ". To replace the damaged data, move this node's directory aside, start the "
      + "node with an empty one, and run `raftnode member replace` with its address "
      + "as both the old and the new one. If it is the only member, restore a backup"

    /// The share of ``cacheBytes`` for single records. Most of a small cache is for blocks, because every other read
    /// needs the indexes and filters among them.
    var recordBytes: Int {
      hasLog || isReadOnly ? 0 : max(cacheBytes / 8, cacheBytes - max(cacheBytes / 4, 32 << 20))
    }

    package init(hasLog: Bool, cacheBytes: Int, writeBufferBytes: Int) {
      self.hasLog = hasLog
      self.cacheBytes = cacheBytes
      self.writeBufferBytes = writeBufferBytes
    }
  }

  /// Opens a database whose files are never copied.
  package convenience init(
    at path: String, _ settings: Options, holding folder: (any Sendable)? = nil
  ) throws(StoreError) {
    try self.init(at: path, settings, holding: folder, nil)
  }
}
