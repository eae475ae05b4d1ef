import RaftCore

/// An ordered in-memory store with value semantics. A copy costs nothing and serves as a checkpoint.
public struct MemoryBackend: OrderedStore {
  private var tree = OrderedTree<Bytes>()
  /// The memory used by the pairs: their arrays, as rounded by the allocator, and their slots in the tree.
  public private(set) var bytes = 0

  /// Creates an empty store.
  public init() {}

  /// The number of pairs.
  ///
  /// - Complexity: O(n).
  public var count: Int { tree.count }

  /// Returns the value of `key`, or nil if there is none.
  ///
  /// - Complexity: O(log n).
  public func get(_ key: Bytes) -> Bytes? { tree[key] }

  /// Returns the bytes in `range` of the value of `key`, or nil if there is none.
  ///
  /// - Complexity: O(log n + bytes in the range).
  public func part(_ range: Range<Int>, of key: Bytes) -> ValuePart? {
    tree[key].map { ValuePart(range, of: $0) }
  }

  /// Sets the value of `key`.
  ///
  /// - Complexity: O(log n).
  public mutating func put(_ value: Bytes, for key: Bytes) { _ = exchange(value, for: key, returning: 0..<0) }

  /// Sets the value of `key`. Returns the bytes in `range` of the previous value, or nil if there was none.
  ///
  /// - Complexity: O(log n + bytes in the range).
  public mutating func exchange(_ value: Bytes, for key: Bytes, returning range: Range<Int>) -> ValuePart? {
    let former = tree.insert(value, for: key)
    bytes += former.map { Self.memory(of: value) - Self.memory(of: $0) } ?? Self.memory(of: key, value)
    return former.map { ValuePart(range, of: $0) }
  }

  /// Lends the whole value of `key` to `body`. Returns false if there is none.
  package func withValue(of key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer) -> Void) -> Bool {
    get(Bytes(key))?.withUnsafeBytes(body) != nil
  }

  /// Sets the value of `key` if `accepts` returns true for its whole former value, which is nil if there is none.
  /// Returns whether it did.
  package mutating func put(
    _ value: UnsafeRawBufferPointer, for key: UnsafeRawBufferPointer,
    if accepts: (_ former: UnsafeRawBufferPointer?) -> Bool
  ) -> Bool {
    let key = Bytes(key)
    guard get(key)?.withUnsafeBytes({ accepts($0) }) ?? accepts(nil) else { return false }
    put(Bytes(value), for: key)
    return true
  }

  /// Removes `key` if it exists.
  ///
  /// - Complexity: O(log n).
  public mutating func delete(_ key: Bytes) {
    guard let former = tree.remove(key) else { return }
    bytes -= Self.memory(of: key, former)
  }

  /// A pair's share of its tree node: two references and a number in arrays that are two-thirds full, and
  /// the array headers.
  private static let placeBytes = 56

  /// Returns the memory used by an array. That is its bytes, a header of 32 bytes and 8 for the allocator, in
  /// steps of 16.
  private static func memory(of array: Bytes) -> Int { array.isEmpty ? 0 : (array.count + 55) & ~15 }

  private static func memory(of key: Bytes, _ value: Bytes) -> Int {
    memory(of: key) + memory(of: value) + placeBytes
  }

  /// Removes all keys with `lower <= key < upper`. Another thread frees their memory.
  ///
  /// - Complexity: O(log n) if few pairs remain. Otherwise, the removed pairs are visited to count their
  ///   bytes.
  public mutating func delete(from lower: Bytes, to upper: Bytes) {
    let former = tree
    tree.remove(from: lower, to: upper)
    var (left, leftBytes) = (10_000, 0)
    tree.scan(from: [], to: nil) { key, value in
      left -= 1
      leftBytes += Self.memory(of: key, value)
      return left > 0
    }
    guard left == 0 else {
      bytes = leftBytes
      return
    }
    former.scan(from: lower, to: upper) { key, value in
      bytes -= Self.memory(of: key, value)
      return true
    }
  }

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
    tree.scan(from: lower, to: upper, visit)
  }

  /// Visits pairs like `scan(from:to:_:)`, but with at most the first `length` bytes of each value.
  public func scan(
    from lower: Bytes, to upper: Bytes?, upTo length: Int, _ visit: (Bytes, ValuePart) -> Bool
  ) {
    tree.scan(from: lower, to: upper) { visit($0, ValuePart(0..<length, of: $1)) }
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
