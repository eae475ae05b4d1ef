import RaftCore
import RaftSystem

/// An ordered in-memory store with value semantics. A copy costs nothing and serves as a checkpoint.
public struct MemoryBackend: OrderedStore {
  private var tree = OrderedTree()

  /// The approximate memory used by the pairs, including their share of the tree.
  public var bytes: Int { tree.bytes }

  /// Creates an empty store.
  public init() {}

  /// The number of pairs.
  ///
  /// - Complexity: O(n).
  public var count: Int { tree.count }

  /// Returns the value of `key`, or nil if there is none.
  ///
  /// - Complexity: O(log n).
  public func get(_ key: Bytes) -> Bytes? { key.withUnsafeBytes { tree.withValue(of: $0) { $0.bytes } } }

  /// Returns the bytes in `range` of the value of `key`, or nil if there is none.
  ///
  /// - Complexity: O(log n + bytes in the range).
  public func part(_ range: Range<Int>, of key: Bytes) -> ValuePart? {
    key.withUnsafeBytes { tree.withValue(of: $0) { $0.part(range) } }
  }

  /// Sets the value of `key`.
  ///
  /// - Complexity: O(log n).
  public mutating func put(_ value: Bytes, for key: Bytes) {
    key.withUnsafeBytes { _ = tree.put(BorrowedKeyOrValue(value), for: $0) }
  }

  /// Sets the value of `key`. Returns the bytes in `range` of the previous value, or nil if there was none.
  ///
  /// - Complexity: O(log n + bytes in the range).
  public mutating func exchange(_ value: Bytes, for key: Bytes, returning range: Range<Int>) -> ValuePart? {
    var former: ValuePart?
    key.withUnsafeBytes { key in
      _ = tree.put(BorrowedKeyOrValue(value), for: key) {
        former = $0?.part(range)
        return true
      }
    }
    return former
  }

  /// The number of keys that ``warm(_:_:)`` takes at once.
  @inlinable package static var warmedMax: Int { 16 }

  /// Makes the next lookups of some keys faster. `write` writes the key with a number, if it fits.
  package func warm(_ numbers: Range<Int>, _ write: (Int, inout ByteArrayBuilder) -> Void) {
    tree.warm(numbers, write)
  }

  /// Lends the whole value of `key` to `body`, unless there is none. It tries `path` first, and then updates it.
  package func withValue(
    of key: UnsafeRawBufferPointer, along path: inout OrderedTreeSearchHint,
    _ body: (UnsafeRawBufferPointer) -> Void
  ) {
    _ = tree.withValue(of: key, along: &path) { $0.withPrefetchedMemory(body) }
  }

  /// Sets or removes the value of `key` if `accepts` returns true for its whole former value, which is nil if there is
  /// none. Returns whether it did.
  package mutating func put(
    _ value: UnsafeRawBufferPointer?, for key: UnsafeRawBufferPointer, along path: OrderedTreeSearchHint,
    if accepts: (_ former: UnsafeRawBufferPointer?) -> Bool
  ) -> Bool {
    tree.put(value.map { BorrowedKeyOrValue($0) }, for: key, along: path) {
      $0?.withMemory { accepts($0) } ?? accepts(nil)
    }
  }

  /// Removes `key` if it exists.
  ///
  /// - Complexity: O(log n).
  public mutating func delete(_ key: Bytes) { key.withUnsafeBytes { tree.remove($0) } }

  /// Removes all keys with `lower <= key < upper`. Another thread frees their memory.
  ///
  /// - Complexity: O(log n).
  public mutating func delete(from lower: Bytes, to upper: Bytes) { tree.remove(from: lower, to: upper) }

  /// Applies all changes in the batch.
  public mutating func apply(_ batch: WriteBatch) {
    for operation in batch.operations {
      switch operation {
      case .put(let key, let value): put(value, for: key)
      case .delete(let key): delete(key)
      case .deleteRange(let lower, let upper): delete(from: lower, to: upper)
      }
    }
  }

  /// Visits the pairs with `lower <= key < upper` in ascending order, until `visit` returns false.
  ///
  /// - Complexity: O(log n + pairs visited).
  public func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes) -> Bool) {
    scan(from: lower, to: upper, upTo: .max) { visit($0, $1.bytes) }
  }

  /// Visits pairs like `scan(from:to:_:)`, but with at most the first `length` bytes of each value.
  public func scan(
    from lower: Bytes, to upper: Bytes?, upTo length: Int, _ visit: (Bytes, ValuePart) -> Bool
  ) {
    var part = ValuePart(0..<0, of: [])
    tree.scan(from: lower, to: upper) { key, value in
      value.copy(upTo: length, to: &part)
      return visit(key, part)
    }
  }

  /// Does nothing, because memory has no stable storage behind it.
  public mutating func sync() {}

  /// Does nothing, because memory has no stable storage behind it.
  public mutating func flush() {}

  /// Returns a copy that later changes do not affect.
  ///
  /// - Complexity: O(1). Later changes copy the parts they affect, one path at a time.
  public mutating func checkpoint() -> MemoryBackend { self }
}
