import RaftCore

/// A store of a ``Volume``. Depending on the volume's format, it is a RocksDB database, or plain files.
public struct RocksBackend: OrderedStore {
  private enum DatabaseLogOrSnapshots {
    case database(RocksDatabase)
    case log(VolumeLog)
    case snapshots(VolumeSnapshots)
  }

  private let storage: DatabaseLogOrSnapshots
  private var copies = 0

  init(_ database: RocksDatabase) { storage = .database(database) }

  package init(_ log: VolumeLog) { storage = .log(log) }

  package init(_ snapshots: VolumeSnapshots) { storage = .snapshots(snapshots) }

  /// Returns the value of `key`, or nil if there is none.
  public func get(_ key: Bytes) throws(StoreError) -> Bytes? {
    switch storage {
    case .database(let database): try database.get(key)
    case .log(let log): try log.read { pairs throws(StoreError) in try pairs.get(key) }
    case .snapshots(let snapshots): try snapshots.use { store throws(StoreError) in try store.get(key) }
    }
  }

  /// Applies all changes in the batch.
  public mutating func apply(_ batch: WriteBatch) throws(StoreError) { try write(batch, isSynced: false) }

  /// Visits the pairs with `lower <= key < upper` in ascending order.
  public func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes) -> Bool) throws(StoreError) {
    switch storage {
    case .database(let database): try database.scan(from: lower, to: upper, visit)
    case .log(let log):
      try log.read { pairs throws(StoreError) in try pairs.scan(from: lower, to: upper, visit) }
    case .snapshots(let snapshots):
      try snapshots.use { store throws(StoreError) in try store.scan(from: lower, to: upper, visit) }
    }
  }

  /// Applies all changes in the batch. Returns once they are on the device, after one write to the log and
  /// one sync.
  public mutating func commit(_ batch: WriteBatch) throws(StoreError) { try write(batch, isSynced: true) }

  /// Returns once the write-ahead log is on the device.
  public mutating func sync() throws(StoreError) {
    switch storage {
    case .database(let database): try database.syncLog()
    case .log(let log): try log.sync()
    case .snapshots(let snapshots): try snapshots.use { store throws(StoreError) in try store.sync() }
    }
  }

  /// Returns once everything is on the device, even without a write-ahead log.
  public mutating func flush() throws(StoreError) {
    switch storage {
    case .database(let database): try database.flush()
    case .log(let log): try log.sync()
    case .snapshots(let snapshots): try snapshots.use { store throws(StoreError) in try store.flush() }
    }
  }

  /// Creates a directory next to the database with everything applied so far.
  ///
  /// - Throws: ``StoreError``, also for a log or snapshots, because a node must never start from a copy of them.
  public mutating func checkpoint() throws(StoreError) -> String {
    guard case .database(let database) = storage else {
      throw .failed("checkpoints are not supported for a node's log and snapshots")
    }
    copies += 1
    let folder = "\(database.path)-copy-\(copies)"
    try database.checkpoint(to: folder)
    return folder
  }

  /// See ``DurableStore/eraseRemovedData(round:olderThan:)``.
  func eraseRemovedData(round: UInt64) throws(StoreError) -> Bool {
    switch storage {
    case .database(let database): database.eraseRemovedData(round: round)
    case .log(let log): try log.eraseRemovedData(round: round)
    // Each snapshot is a file, which goes with it.
    case .snapshots: true
    }
  }

  private func write(_ batch: WriteBatch, isSynced: Bool) throws(StoreError) {
    switch storage {
    case .database(let database):
      try database.write(batch, isSynced: isSynced)
      // No flush follows the removal of a snapshot, such as the copy for a backup.
      database.noteRemovals(in: batch)
      database.reclaimSpace()
    case .log(let log): try log.write(batch, isSynced: isSynced)
    case .snapshots(let snapshots):
      try snapshots.use { store throws(StoreError) in try isSynced ? store.commit(batch) : store.apply(batch)
      }
    }
  }
}
