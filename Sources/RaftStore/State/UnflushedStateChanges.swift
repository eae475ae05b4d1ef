import RaftCore

/// Changes to a state that its device does not hold yet. A nil value stands for a removed key.
///
/// Keys are found by hash, because nearly all operations on a state look up or set a single key. The keys are
/// sorted only when a scan or the device needs them in order.
struct UnflushedStateChanges: Sendable {
  private struct Pair {
    /// The key on the device.
    var key = KeyValueArena.Location()
    var value = KeyValueArena.Location()
    var hash: UInt32 = 0
    var isUsed = false
    var hasValue = false
    /// Whether the key is known to be absent without this change.
    var isNew = false
    /// Whether the position is in ``unordered``. If not, a used pair is in ``order``.
    var isUnordered = false
  }

  private var pairs: [Pair] = []
  private var arena = KeyValueArena()
  private var index = KeyPositionHashTable()
  /// The positions of unused pairs.
  private var unused: [Int32] = []
  /// The positions of the pairs by key, and those that have been used since the keys were last sorted.
  private var order = OrderedTree()
  private var unordered: [Int32] = []
  /// Ranges that were removed as a whole, before the changes to their keys in ``pairs``. They contain no
  /// tombstones.
  private(set) var removed = KeyRanges()
  private var removedBytes = 0

  /// The size of a pair and its positions, and that of a range, both without their bytes.
  private static var pairBytes: Int { 56 }
  private static var rangeBytes: Int { 144 }
  /// The number of keys that may wait to be sorted. Counter-example to no limit: a large buffer holds a million short keys,
  /// and the first scan holds up all clients while it sorts them.
  private static var unorderedMax: Int { 1 << 17 }

  /// The approximate memory used by the changes, in bytes.
  var bytes: Int { arena.bytes + count * Self.pairBytes + order.bytes + removedBytes }

  /// Visits the lengths of each key that has a value, and of that value.
  @inline(__always)
  func forEachSize(_ visit: (_ keyBytes: Int, _ valueBytes: Int) -> Void) {
    for pair in pairs where pair.hasValue { visit(arena.count(at: pair.key), arena.count(at: pair.value)) }
  }

  /// The number of changes to single keys.
  var count: Int { index.count }

  var isEmpty: Bool { count == 0 && removed.isEmpty }

  // MARK: - Reading

  /// Returns the position of the change to a key, or nil if there is none.
  @inline(__always)
  func place(of key: BorrowedStateKey) -> Int? {
    index.place(key.hash) { arena.withMemory(at: pairs[$0].key) { key.compare(with: $0) == 0 } }
  }

  @inline(__always)
  func withValue<Result>(at place: Int, _ body: (BorrowedKeyOrValue?) -> Result) -> Result {
    let pair = pairs[place]
    return pair.hasValue ? arena.withBytes(at: pair.value) { body($0) } : body(nil)
  }

  /// Copies the stored key of a change, for a scan.
  func copyKey(at place: Int, into key: inout Bytes) {
    arena.withBytes(at: pairs[place].key) { $0.copy(into: &key) }
  }

  /// Copies the first bytes of its value. Returns false if the key is removed.
  func copyValue(at place: Int, upTo length: Int, to part: inout ValuePart) -> Bool {
    withValue(at: place) { $0?.copy(upTo: length, to: &part) != nil }
  }

  /// Returns what `body` makes of the change to a key, or nil if there is none.
  @inline(__always)
  func withChange<Result>(to key: BorrowedStateKey, _ body: (BorrowedKeyOrValue?) -> Result) -> Result? {
    if let place = place(of: key) { return .some(withValue(at: place, body)) }
    return hides(key) ? .some(body(nil)) : .none
  }

  /// Lends the value of a key to `body`. Returns false if the key is removed, and nil if it has no change.
  ///
  /// It is `mutating` so that Swift doesn't copy the changes, with all their references, for the time of `body`.
  @inline(never)
  mutating func lendValue(of key: BorrowedStateKey, to body: (UnsafeRawBufferPointer) -> Void) -> Bool? {
    withChange(to: key) { $0?.withPrefetchedMemory(body) != nil }
  }

  /// Returns whether a removed range contains the key.
  @inline(__always)
  func hides(_ key: BorrowedStateKey) -> Bool {
    !removed.isEmpty && removed.containsKey { $0.withUnsafeBytes(key.compare) < 0 }
  }

  /// Returns whether a key has a change, or lies in a removed range.
  func affects(stored: Bytes) -> Bool {
    stored.withUnsafeBytes { stored in
      guard !stored.isEmpty else { return false }
      let key = BorrowedStateKey(stored: stored, hash: BorrowedStateKey.hash(ofStored: stored))
      return place(of: key) != nil || hides(key)
    }
  }

  /// Brings the changes to some keys into the processor's cache, and leaves the hashes of the other keys. A lookup waits
  /// for the memory three times: for its slot, its pair and its bytes. Here, all keys share these three waits.
  mutating func warm(_ hashes: inout [UInt32]) {
    for hash in hashes { index.prefetch(hash) }
    for hash in hashes { if let place = index.likelyPlace(hash) { pairs.prefetch(at: place) } }
    var left = 0
    for position in hashes.indices {
      if let place = index.likelyPlace(hashes[position]) {
        arena.prefetch(at: pairs[place].key)
      } else {
        (hashes[left], left) = (hashes[position], left + 1)
      }
    }
    hashes.removeLast(hashes.count - left)
  }

  // MARK: - Changing

  /// Records a change, replacing an earlier one to the same key.
  ///
  /// - Parameter isNew: Whether the key is certain to have no value now.
  mutating func set(_ value: BorrowedKeyOrValue?, for key: BorrowedStateKey, isNew: Bool = false) {
    if let place = place(of: key) { return update(value, at: place, for: key) }
    if value != nil || !hides(key) { insert(value, for: key, isNew: isNew) }
  }

  /// Replaces the change to a key if `accepts` returns true for its value. Returns whether it did, or nil if the key
  /// has no change of its own.
  @inline(never)
  mutating func replace(
    with value: BorrowedKeyOrValue?, for key: BorrowedStateKey, if accepts: (UnsafeRawBufferPointer?) -> Bool
  ) -> Bool? {
    guard let place = place(of: key) else { return nil }
    let pair = pairs[place]
    guard pair.hasValue ? arena.withMemory(at: pair.value, { accepts($0) }) : accepts(nil) else {
      return false
    }
    update(value, at: place, for: key)
    return true
  }

  /// Replaces the change to a key.
  ///
  /// Removing a new key leaves no trace. Counter-example to recording that removal: every element that passes
  /// through a queue takes memory, is written to the device as a tombstone, and slows down later scans.
  mutating func update(_ value: BorrowedKeyOrValue?, at place: Int, for key: BorrowedStateKey) {
    let pair = pairs[place]
    if let value {
      pairs[place].value = pair.hasValue ? arena.replace(at: pair.value, with: value) : arena.add(value)
      pairs[place].hasValue = true
    } else if pair.isNew || hides(key) {
      if !pair.isUnordered { removeFromOrder(place) }
      forget(place)
    } else if pair.hasValue {
      arena.remove(at: pair.value)
      pairs[place].hasValue = false
    }
    if isWasteful { repack() }
  }

  /// Records the first change to a key.
  mutating func insert(_ value: BorrowedKeyOrValue?, for key: BorrowedStateKey, isNew: Bool) {
    if unordered.count >= Self.unorderedMax { arrange(leaving: Self.unorderedMax - 256) }
    let place = unused.popLast().map { Int($0) } ?? pairs.count
    if place == pairs.count { pairs.append(Pair()) }
    if !pairs[place].isUnordered { unordered.append(Int32(place)) }
    var pair = Pair(key: arena.add(key), hash: key.hash, isUsed: true, isNew: isNew, isUnordered: true)
    if let value { (pair.value, pair.hasValue) = (arena.add(value), true) }
    pairs[place] = pair
    index.insert(place, key.hash)
  }

  /// Drops the change to a key, if there is one.
  mutating func dropChange(to key: BorrowedStateKey) {
    guard let place = place(of: key) else { return }
    if !pairs[place].isUnordered { removeFromOrder(place) }
    forget(place)
  }

  private mutating func removeFromOrder(_ place: Int) {
    let arena = arena
    arena.withMemory(at: pairs[place].key) { order.remove($0) }
  }

  /// Drops a change that isn't in ``order``.
  private mutating func forget(_ place: Int) {
    index.remove(place, pairs[place].hash)
    arena.remove(at: pairs[place].key)
    if pairs[place].hasValue { arena.remove(at: pairs[place].value) }
    (pairs[place].isUsed, pairs[place].hasValue) = (false, false)
    unused.append(Int32(place))
  }

  /// Whether so much of the arena is wasted that the changes since the last ``repack()`` pay for another.
  private var isWasteful: Bool { arena.wasted > (128 << 10) + arena.bytes / 2 + 8 * pairs.count }

  private mutating func repack() {
    let former = exchange(&arena, with: KeyValueArena())
    for place in pairs.indices where pairs[place].isUsed {
      let pair = pairs[place]
      pairs[place].key = former.withBytes(at: pair.key) { arena.add($0) }
      if pair.hasValue { pairs[place].value = former.withBytes(at: pair.value) { arena.add($0) } }
    }
  }

  /// Records the removal of all keys with `lower <= key < upper`.
  ///
  /// - Complexity: O(log n + changes to these keys since the last time). The number of keys on the device
  ///   does not matter.
  mutating func remove(from lower: Bytes, to upper: Bytes) {
    for place in places(from: lower, to: upper) { forget(place) }
    order.remove(from: lower, to: upper)
    markRemoved(from: lower, to: upper)
  }

  /// Replaces the tombstones with `lower <= key < upper` with one removed range. Each older key in that range
  /// must have a change here, so that the state stays the same.
  mutating func mergeTombstones(from lower: Bytes, to upper: Bytes) {
    while let gap = removed.firstGap(from: lower, to: upper) {
      let end = gap.upper ?? upper
      for place in places(from: gap.lower, to: end) where !pairs[place].hasValue {
        removeFromOrder(place)
        forget(place)
      }
      markRemoved(from: gap.lower, to: end)
    }
  }

  private mutating func markRemoved(from lower: Bytes, to upper: Bytes) {
    removed.insert(from: lower, to: upper)
    removedBytes += lower.count + upper.count + Self.rangeBytes
    if isWasteful { repack() }
  }

  // MARK: - In order

  /// Sorts the keys, as required before ``scan(from:to:_:)``.
  mutating func arrange() { if !unordered.isEmpty { arrange(leaving: 0) } }

  private mutating func arrange(leaving left: Int) {
    let arena = arena
    for place in unordered[left...].lazy.map({ Int($0) }) {
      pairs[place].isUnordered = false
      guard pairs[place].isUsed else { continue }
      arena.withMemory(at: pairs[place].key) { key in
        withUnsafeBytes(of: UInt32(place)) { _ = order.put(BorrowedKeyOrValue($0), for: key) }
      }
    }
    unordered.removeLast(unordered.count - left)
  }

  private static func place(in value: BorrowedKeyOrValue) -> Int {
    Int(value.withMemory { $0.loadUnaligned(as: UInt32.self) })
  }

  private mutating func places(from lower: Bytes, to upper: Bytes) -> [Int] {
    arrange()
    var places: [Int] = []
    order.scan(from: lower, to: upper) { _, place in
      places.append(Self.place(in: place))
      return true
    }
    return places
  }

  /// Visits the keys with `lower <= key < upper` and the positions of their changes in ascending order, until
  /// `visit` returns false. Call ``arrange()`` first.
  func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Int) -> Bool) {
    precondition(unordered.isEmpty, "changes are arranged before they are gone through")
    order.scan(from: lower, to: upper) { visit($0, Self.place(in: $1)) }
  }

  /// Visits all changes to single keys in ascending order.
  func forEachInOrder(_ visit: (_ key: UnsafeRawBufferPointer, _ value: BorrowedKeyOrValue?) -> Void) {
    var sorted: [(word: UInt64, place: Int)] = []
    sorted.reserveCapacity(count)
    for place in pairs.indices where pairs[place].isUsed { sorted.append((0, place)) }
    sort(&sorted, sorted.indices, from: 0)
    for next in sorted.indices {
      prefetch(after: next, in: sorted)
      let place = sorted[next].place
      arena.withMemory(at: pairs[place].key) { key in withValue(at: place) { visit(key, $0) } }
    }
  }

  /// Starts to fetch the pairs and bytes that a loop will soon reach. In the order of their keys, they are scattered.
  private func prefetch(after position: Int, in items: [(word: UInt64, place: Int)]) {
    guard position + 16 < items.count else { return }
    pairs.prefetch(at: items[position + 16].place)
    arena.prefetch(at: pairs[items[position + 8].place].key)
  }

  /// Sorts pairs whose keys agree before `offset`, by eight bytes at a time. Comparing whole keys instead would
  /// mostly wait for memory.
  private func sort(_ items: inout [(word: UInt64, place: Int)], _ range: Range<Int>, from offset: Int) {
    guard range.count > 4, offset < 128 else {
      return items[range].sort { one, other in
        arena.withMemory(at: pairs[one.place].key) { key in
          arena.withMemory(at: pairs[other.place].key) { compare(memory: key, $0) < 0 }
        }
      }
    }
    for next in range {
      prefetch(after: next, in: items)
      items[next].word = arena.withMemory(at: pairs[items[next].place].key) { $0.sortingWord(at: offset) }
    }
    items.withUnsafeMutableBufferPointer {
      var part = UnsafeMutableBufferPointer(rebasing: $0[range])
      part.sort { $0.word < $1.word }
    }
    var start = range.lowerBound
    for end in range.lowerBound + 1...range.upperBound
    where end == range.upperBound || items[end].word != items[start].word {
      if end - start > 1 { sort(&items, start..<end, from: offset + 8) }
      start = end
    }
  }

  // MARK: - As a cache

  /// Visits changes to single keys, in no particular order. `select` gets the hashes of the next few, and returns a bit
  /// for each, from the lowest on, that says whether to visit it.
  func forEachChange(
    selecting select: ([UInt32]) -> UInt64, _ visit: (BorrowedStateKey, BorrowedKeyOrValue?) -> Void
  ) {
    var selected: UInt64 = 0
    for place in pairs.indices {
      if place % 32 == 0 { selected = select(pairs[place...].prefix(32).map(\.hash)) }
      guard pairs[place].isUsed, selected &>> (place % 32) & 1 == 1 else { continue }
      arena.withMemory(at: pairs[place].key) { stored in
        withValue(at: place) { visit(BorrowedStateKey(stored: stored, hash: pairs[place].hash), $0) }
      }
    }
  }

  @inline(__always)
  func forEachHashWithValue(_ visit: (UInt32) -> Void) {
    for pair in pairs where pair.hasValue { visit(pair.hash) }
  }

  /// Returns these changes, together with the newest values of `older` that they leave valid, as far as those fit
  /// into `bytesMax`. The other valid ones move to `overflow`. The result serves only for looking up keys.
  ///
  /// The removals of `older` are left out, so that deleted data soon takes no memory.
  func cache(above older: UnflushedStateChanges, bytesMax: Int, overflow: RecordCache? = nil)
    -> UnflushedStateChanges
  {
    if isEmpty, older.removed.isEmpty, older.pairs.allSatisfy({ $0.hasValue }) { return older }
    var cache = isEmpty ? UnflushedStateChanges() : self
    let bytesMax = isEmpty ? older.bytes : bytesMax
    cache.order = OrderedTree()
    // If another key has the same hash, the cache only lacks a value that it could have kept.
    for pair in older.pairs where pair.hasValue && index.likelyPlace(pair.hash) == nil {
      older.arena.withMemory(at: pair.key) { stored in
        let key = BorrowedStateKey(stored: stored, hash: pair.hash)
        older.arena.withBytes(at: pair.value) { value in
          guard !hides(key) else { return }
          guard cache.bytes + stored.count + value.count + Self.pairBytes <= bytesMax else {
            if let overflow { overflow.add(value, for: key, asOf: overflow.edition) }
            return
          }
          // Nothing scans a cache, so it must never start to sort.
          cache.unordered.removeAll(keepingCapacity: true)
          cache.insert(value, for: key, isNew: false)
        }
      }
    }
    cache.unordered = []
    return cache
  }
}
