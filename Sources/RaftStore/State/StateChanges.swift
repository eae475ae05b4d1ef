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
  /// Ranges that were removed as a whole, before the changes to their keys in ``pairs``.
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
    if case .none = update(value, for: key) { insert(value, for: key, isNew: isNew) }
  }

  /// Replaces the change to a key, and returns it. If there is none, does nothing and returns nil.
  ///
  /// Removing a new key leaves no trace. Counter-example to recording that removal: every element that passes
  /// through a queue takes memory, is written to the device as a tombstone, and slows down later scans.
  mutating func update(_ value: Bytes?, for key: StateKey) -> Bytes?? {
    guard let place = place(of: key) else { return nil }
    let former = exchange(&pairs[place].value, with: value)
    bytes += (value?.count ?? 0) - (former?.count ?? 0)
    if case .none = value, pairs[place].isNew {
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

  /// The change to `key`, or nil if there is none. The inner value is nil if the key was removed.
  subscript(key: StateKey) -> Bytes?? {
    @inline(__always) get {
      if let place = place(of: key) { return .some(pairs[place].value) }
      return hides(key) ? .some(nil) : nil
    }
  }

  /// Returns whether a removed range contains the key.
  @inline(__always)
  func hides(_ key: StateKey) -> Bool { !removed.isEmpty && removed.contains(key.stored) }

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

/// Visits the combined contents of several layers of changes and the device below them.
struct LayeredScan {
  /// Reads a layer a few changes at a time, so that a scan that ends early costs little.
  private struct Cursor {
    private let all: StateChanges
    private let upper: Bytes?
    /// The ranges removed by newer layers.
    private let hidden: KeyRanges
    private var from: Bytes
    private var isOver = false
    private var changes: [(key: Bytes, value: Bytes?)] = []
    private var position = 0
    private var portion = 2

    init(_ changes: StateChanges, from lower: Bytes, to upper: Bytes?, without hidden: KeyRanges) {
      all = changes
      self.upper = upper
      self.hidden = hidden
      from = lower
      fill()
    }

    var current: (key: Bytes, value: Bytes?)? { position < changes.count ? changes[position] : nil }

    mutating func advance() {
      position += 1
      if position == changes.count, !isOver { fill() }
    }

    private mutating func fill() {
      // No key sorts between a key and the same key with a 0 byte appended.
      if let last = changes.last { from = last.key + [0] }
      changes.removeAll(keepingCapacity: true)
      position = 0
      let wanted = portion
      portion = min(2 * portion, 1_024)
      all.scan(from: from, to: upper) { key, value in
        if hidden.contains(key) { return true }
        changes.append((key, value))
        return changes.count < wanted
      }
      isOver = changes.count < wanted
    }
  }

  /// The cursors, newest layer first.
  private var cursors: [Cursor]
  /// The maximum number of bytes visited per value.
  private let length: Int
  private var isGoingOn = true

  /// Visits the pairs with `lower <= key < upper` in ascending order, until `visit` returns false. Passes at
  /// most the first `length` bytes of each value. The `layers` must be arranged, with the newest first.
  static func run(
    _ layers: [StateChanges], over base: any OrderedView, from lower: Bytes, to upper: Bytes?,
    upTo length: Int, _ visit: (Bytes, ValuePart) -> Bool
  ) throws(StoreError) {
    let changed = layers.filter { !$0.isEmpty }
    guard !changed.isEmpty else { return try base.scan(from: lower, to: upper, upTo: length, visit) }
    var cursors: [Cursor] = []
    var removed = KeyRanges()
    for layer in changed {
      cursors.append(Cursor(layer, from: lower, to: upper, without: removed))
      for range in layer.removed.all { removed.insert(from: range.lower, to: range.upper) }
    }
    var scan = LayeredScan(cursors: cursors, length: length)
    for gap in removed.gaps(from: lower, to: upper) where scan.isGoingOn {
      try base.scan(from: gap.lower, to: gap.upper, upTo: length) { key, value in
        scan.visitChanges(before: key, visit)
        guard scan.isGoingOn else { return false }
        if !scan.skip(key, visit) { scan.isGoingOn = visit(key, value) }
        return scan.isGoingOn
      }
    }
    scan.visitChanges(before: nil, visit)
  }

  private init(cursors: [Cursor], length: Int) {
    self.cursors = cursors
    self.length = length
  }

  /// The first change in all layers. If several layers change that key, this is the newest change.
  private var next: (key: Bytes, value: Bytes?)? {
    var first: (key: Bytes, value: Bytes?)?
    for cursor in cursors {
      guard let change = cursor.current else { continue }
      if let key = first?.key, compare(change.key, key) >= 0 { continue }
      first = change
    }
    return first
  }

  private mutating func pass(_ key: Bytes) {
    for position in cursors.indices where cursors[position].current?.key == key {
      cursors[position].advance()
    }
  }

  /// Visits the changes before `key`, or all remaining ones if that is nil.
  private mutating func visitChanges(before key: Bytes?, _ visit: (Bytes, ValuePart) -> Bool) {
    while isGoingOn, let change = next {
      if let key, compare(change.key, key) >= 0 { return }
      pass(change.key)
      if let value = change.value { isGoingOn = visit(change.key, ValuePart(0..<length, of: value)) }
    }
  }

  /// Returns whether a key on the device has changed. If so, visits the change instead.
  private mutating func skip(_ key: Bytes, _ visit: (Bytes, ValuePart) -> Bool) -> Bool {
    guard let change = next, change.key == key else { return false }
    pass(key)
    if let value = change.value { isGoingOn = visit(key, ValuePart(0..<length, of: value)) }
    return true
  }
}
