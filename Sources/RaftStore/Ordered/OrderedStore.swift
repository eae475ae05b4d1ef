import RaftCore

/// The small protocol that all storage is built on. It stores bytes by key, sorted by the keys' bytes, and
/// changes them in batches.
///
/// A batch is atomic. After a crash, either all of it is there or none of it. Batches become durable in the
/// order in which they were applied, at the latest when ``sync()`` or ``flush()`` returns.
public protocol OrderedStore: OrderedView {
  /// The type of a checkpoint, which is a value for an in-memory store and a directory for one on disk.
  associatedtype Checkpoint: Sendable

  /// Applies all changes in the batch atomically.
  mutating func apply(_ batch: WriteBatch) throws(StoreError)

  /// Returns once everything applied so far is on stable storage, in the write-ahead log if there is one.
  mutating func sync() throws(StoreError)

  /// Returns once everything applied so far is on stable storage and no longer needs a write-ahead log.
  mutating func flush() throws(StoreError)

  /// Applies all changes in the batch atomically. Returns once they and all earlier changes are on stable
  /// storage.
  mutating func commit(_ batch: WriteBatch) throws(StoreError)

  /// Returns the current state, which later changes do not affect.
  mutating func checkpoint() throws(StoreError) -> Checkpoint
}

extension OrderedStore {
  /// Applies the batch and syncs.
  public mutating func commit(_ batch: WriteBatch) throws(StoreError) {
    try apply(batch)
    try sync()
  }
}

/// Changes that are applied atomically and in order.
public struct WriteBatch: Hashable, Sendable {
  /// A single change.
  public enum Operation: Hashable, Sendable {
    /// Sets the value of a key.
    case put(key: Bytes, value: Bytes)
    /// Removes a key if it exists.
    case delete(key: Bytes)
    /// Removes all keys with `lower <= key < upper`.
    case deleteRange(lower: Bytes, upper: Bytes)
  }

  /// The changes, in the order in which they are applied.
  public private(set) var operations: [Operation] = []

  /// Creates an empty batch.
  public init() {}

  /// Sets the value of `key`.
  public mutating func put(_ value: Bytes, for key: Bytes) { operations.append(.put(key: key, value: value)) }

  /// Removes `key` if it exists.
  public mutating func delete(_ key: Bytes) { operations.append(.delete(key: key)) }

  /// Removes all keys with `lower <= key < upper`.
  public mutating func deleteRange(from lower: Bytes, to upper: Bytes) {
    operations.append(.deleteRange(lower: lower, upper: upper))
  }

  /// Removes all changes but keeps the allocated memory.
  public mutating func removeAll() { operations.removeAll(keepingCapacity: true) }
}
