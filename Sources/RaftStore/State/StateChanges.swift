import RaftCore

/// Changes to a state that its device does not hold yet. A nil value stands for a removed key.
///
/// Keys are found by hash, because nearly all operations on a state look up or set a single key. The keys are
/// sorted only when a scan needs them in order.
struct StateChanges: Sendable {
  private struct Pair {
    /// The key on the device; empty if the pair is unused.
    var key: Bytes = []
    var value: Bytes?
    var hash: UInt32 = 0
    /// Whether the key is known to be absent without this change.
    var isNew = false
    /// Whether the position is in ``unordered``. If not, a used pair is in ``order``.
    var isUnordered = false
  }

  private var pairs: [Pair] = []
  private var index = KeyIndex()
  /// The positions of unused pairs.
  private var unused: [Int] = []
  /// The positions of the pairs by key, and those that have been used since the keys were last sorted.
  private var order = OrderedTree<Int>()
  private var unordered: [Int] = []
  /// Ranges that were removed as a whole, before the changes to their keys in ``pairs``. They contain no
  /// tombstones.
  private(set) var removed = KeyRanges()
  /// The approximate memory used by the changes, in bytes.
  private(set) var bytes = 0

  /// The size of a pair without its bytes: two arrays and its positions.
  private static let pairBytes = 144

  var isEmpty: Bool { index.count == 0 && removed.isEmpty }

  @inline(__always)
  private func place(of key: StateKey) -> Int? { index.place(key.hash) { key.matches(pairs[$0].key) } }

  /// Records a change, replacing an earlier one to the same key.
  ///
  /// - Parameter isNew: Whether the key is certain to have no value now.
  mutating func set(_ value: Bytes?, for key: StateKey, isNew: Bool = false) {
    guard case .none = update(value, for: key) else { return }
    if case .none = value, hides(key) { return }
    insert(value, for: key, isNew: isNew)
  }

  /// Replaces the change to a key, and returns it. If there is none, does nothing and returns nil.
  ///
  /// Removing a new key leaves no trace. Counter-example to recording that removal: every element that passes
  /// through a queue takes memory, is written to the device as a tombstone, and slows down later scans.
  mutating func update(_ value: Bytes?, for key: StateKey) -> Bytes?? {
    guard let place = place(of: key) else { return nil }
    let former = exchange(&pairs[place].value, with: value)
    bytes += (value?.count ?? 0) - (former?.count ?? 0)
    if case .none = value, pairs[place].isNew || hides(key) {
      if !pairs[place].isUnordered { order.remove(pairs[place].key) }
      forget(place)
    }
    return .some(former)
  }

  /// Records the first change to a key.
  mutating func insert(_ value: Bytes?, for key: StateKey, isNew: Bool) {
    let place = unused.popLast() ?? pairs.count
    if place == pairs.count { pairs.append(Pair()) }
    if !pairs[place].isUnordered { unordered.append(place) }
    pairs[place] = Pair(key: key.stored, value: value, hash: key.hash, isNew: isNew, isUnordered: true)
    bytes += size(of: place)
    index.insert(place, key.hash)
  }

  /// Drops a change that isn't in ``order``.
  private mutating func forget(_ place: Int) {
    bytes -= size(of: place)
    index.remove(place, pairs[place].hash)
    (pairs[place].key, pairs[place].value) = ([], nil)
    unused.append(place)
  }

  private func size(of place: Int) -> Int {
    pairs[place].key.count + (pairs[place].value?.count ?? 0) + Self.pairBytes
  }

  /// Records the removal of all keys with `lower <= key < upper`.
  ///
  /// - Complexity: O(log n + changes to these keys since the last time). The number of keys on the device
  ///   does not matter.
  mutating func remove(from lower: Bytes, to upper: Bytes) {
    arrange()
    var places: [Int] = []
    order.scan(from: lower, to: upper) { key, place in
      places.append(place)
      // The tree frees its keys only gradually.
      bytes += key.count
      return true
    }
    order.remove(from: lower, to: upper)
    for place in places { forget(place) }
    removed.insert(from: lower, to: upper)
    bytes += lower.count + upper.count + Self.pairBytes
  }

  /// Replaces the tombstones with `lower <= key < upper` with one removed range. Each older key in that range
  /// must have a change here, so that the state stays the same.
  mutating func mergeTombstones(from lower: Bytes, to upper: Bytes) {
    arrange()
    while let gap = removed.firstGap(from: lower, to: upper) {
      let end = gap.upper ?? upper
      var tombstones: [Int] = []
      order.scan(from: gap.lower, to: end) { _, place in
        if case .none = pairs[place].value { tombstones.append(place) }
        return true
      }
      for place in tombstones {
        order.remove(pairs[place].key)
        forget(place)
      }
      removed.insert(from: gap.lower, to: end)
      bytes += gap.lower.count + end.count + Self.pairBytes
    }
  }

  /// The change to `key`, or nil if there is none. The inner value is nil if the key was removed.
  subscript(key: StateKey) -> Bytes?? {
    @inline(__always) get {
      if let place = place(of: key) { return .some(pairs[place].value) }
      return hides(key) ? .some(nil) : nil
    }
  }

  /// Returns whether a removed range contains the key.
  @inline(__always)
  func hides(_ key: StateKey) -> Bool { !removed.isEmpty && removed.containsKey { key.precedes($0) } }

  /// All changes as one batch.
  var batch: WriteBatch {
    var batch = WriteBatch()
    for range in removed.all { batch.deleteRange(from: range.lower, to: range.upper) }
    for pair in pairs where !pair.key.isEmpty {
      if let value = pair.value { batch.put(value, for: pair.key) } else { batch.delete(pair.key) }
    }
    return batch
  }

  /// Sorts the keys, as required before ``scan(from:to:_:)``.
  mutating func arrange() {
    for place in exchange(&unordered, with: []) {
      pairs[place].isUnordered = false
      if !pairs[place].key.isEmpty { order.insert(place, for: pairs[place].key) }
    }
  }

  /// Visits the changes to keys with `lower <= key < upper` in ascending order, until `visit` returns false.
  /// Call ``arrange()`` first.
  func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes?) -> Bool) {
    precondition(unordered.isEmpty, "changes are arranged before they are gone through")
    order.scan(from: lower, to: upper) { key, place in visit(key, pairs[place].value) }
  }
}
