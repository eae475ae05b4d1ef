import RaftCore
import RaftSystem

/// A B+tree of bytes with value semantics. Copies share their pages, and a change copies only the path from the
/// root to the changed leaf. A snapshot of a million pairs is therefore just one pointer, and causes no pause.
struct OrderedTree: Sendable {
  private(set) var root = TreePage()

  /// The number of pairs.
  ///
  /// - Complexity: O(n).
  var count: Int { withExtendedLifetime(root) { root.content.pairCount } }

  /// The approximate memory used by the pairs. It depends only on their lengths.
  var bytes: Int { root.weight }

  /// Returns what `body` makes of the value of a key, or nil if there is none.
  @inline(__always)
  func withValue<Result>(of key: UnsafeRawBufferPointer, _ body: (LentBytes) -> Result) -> Result? {
    defer { root.keepAlive() }
    var page = root.content
    while !page.isLeaf { page = page.child(at: page.childPosition(of: key)) }
    let (position, isFound) = page.position(of: key)
    return isFound ? body(page.value(at: position)) : nil
  }

  /// Visits the pairs with `lower <= key < upper` in ascending order, until `visit` returns false.
  func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, LentBytes) -> Bool) {
    // This copy keeps the pages as they are, whatever `visit` does.
    let root = root
    defer { root.keepAlive() }
    var key: Bytes = []
    lower.withUnsafeBytes { lower in
      (upper ?? []).withUnsafeBytes { end in
        _ = root.content.scan(from: lower, to: upper == nil ? nil : end, &key, visit)
      }
    }
  }

  /// Sets the value of a key if `accepts` returns true for the former one. Returns whether it did.
  @discardableResult
  mutating func put(
    _ value: LentBytes, for key: UnsafeRawBufferPointer, if accepts: (LentBytes?) -> Bool = { _ in true }
  ) -> Bool {
    defer { mendRoot() }
    return root.put(value, for: key, if: accepts)
  }

  /// Removes a key if it exists.
  mutating func remove(_ key: UnsafeRawBufferPointer) {
    root.remove(key: key)
    mendRoot()
  }

  /// Removes all keys with `lower <= key < upper`.
  ///
  /// - Complexity: O(log n). Another thread does the work of freeing the memory.
  mutating func remove(from lower: Bytes, to upper: Bytes) {
    guard compare(lower, upper) < 0 else { return }
    var discarded: [TreePage] = []
    lower.withUnsafeBytes { lower in
      upper.withUnsafeBytes { root.remove(from: lower, to: $0, into: &discarded) }
    }
    mendRoot()
    // Counter-example to freeing them here: a million long values take a tenth of a second. Counter-example to
    // freeing a few with each later change: a node that is idle after `FLUSHALL` keeps them forever.
    if !discarded.isEmpty { SystemMemory.releaseLater(discarded) }
  }

  @inline(__always)
  private mutating func mendRoot() {
    while root.content.isOverfull {
      root = TreePage(above: root)
      root.splitChild(at: 0)
    }
    while root.content.count == 0, !root.content.isLeaf { root = root.child(at: 0) }
    root.keepAlive()
  }
}

extension PageContent {
  private static var countMax: Int { 128 }
  private static var sizeMax: Int { 8_192 }

  var isOverfull: Bool { count > Self.countMax || size > Self.sizeMax }
  var isUnderfull: Bool { count < Self.countMax / 4 && size < Self.sizeMax / 4 }

  /// The position that divides an overfull page evenly, with a key before it and one after it.
  fileprivate var middle: Int {
    func load(at position: Int) -> Int {
      max(size(at: position, prefixCount: prefix.count), Self.sizeMax / Self.countMax)
    }
    var (position, rest) = (1, (0..<count).reduce(0) { $0 + load(at: $1) } / 2 - load(at: 0))
    while rest > 0, position < count - 2 { (position, rest) = (position + 1, rest - load(at: position)) }
    return position
  }

  fileprivate var pairCount: Int { isLeaf ? count : (0...count).reduce(0) { $0 + child(at: $1).pairCount } }

  /// Visits pairs, with `key` as the array for their keys. Nil is no bound. Returns whether to continue.
  fileprivate func scan(
    from lower: UnsafeRawBufferPointer?, to upper: UnsafeRawBufferPointer?, _ key: inout Bytes,
    _ visit: (Bytes, LentBytes) -> Bool
  ) -> Bool {
    var (next, end) = positions(from: lower, to: upper)
    if isLeaf {
      while next < end {
        copyKey(at: next, to: &key)
        guard visit(key, value(at: next)) else { return false }
        next += 1
      }
      return true
    }
    var lower = lower
    while next <= end {
      guard child(at: next).scan(from: lower, to: next == end ? upper : nil, &key, visit) else {
        return false
      }
      (next, lower) = (next + 1, nil)
    }
    return true
  }

  /// Returns the positions of two bounds among the pairs of a leaf, or among the children of a branch.
  fileprivate func positions(from lower: UnsafeRawBufferPointer?, to upper: UnsafeRawBufferPointer?) -> (
    Int, Int
  ) {
    func place(_ key: UnsafeRawBufferPointer) -> Int {
      isLeaf ? position(of: key).position : childPosition(of: key)
    }
    return (lower.map(place) ?? 0, upper.map(place) ?? count)
  }
}

// A change may leave a page too full or too empty. Its parent then mends it.
extension TreePage {
  fileprivate mutating func put(
    _ value: LentBytes, for key: UnsafeRawBufferPointer, if accepts: (LentBytes?) -> Bool
  ) -> Bool {
    guard content.isLeaf else {
      let position = content.childPosition(of: key)
      defer { mendChild(at: position) }
      return changeChild(at: position) { $0.put(value, for: key, if: accepts) }
    }
    let (position, isFound) = content.position(of: key)
    guard accepts(isFound ? content.value(at: position) : nil) else { return false }
    if isFound {
      replace(at: position, with: value, for: LentBytes(key))
    } else {
      insert(value, for: LentBytes(key), at: position)
    }
    return true
  }

  fileprivate mutating func remove(key: UnsafeRawBufferPointer) {
    guard content.isLeaf else {
      let position = content.childPosition(of: key)
      changeChild(at: position) { $0.remove(key: key) }
      return mendChild(at: position)
    }
    let (position, isFound) = content.position(of: key)
    if isFound { remove(position..<position + 1) }
  }

  /// Cuts off the children between the two bounds, and continues in the children that hold a bound.
  fileprivate mutating func remove(
    from lower: UnsafeRawBufferPointer?, to upper: UnsafeRawBufferPointer?, into discarded: inout [TreePage]
  ) {
    let (first, last) = content.positions(from: lower, to: upper)
    guard !content.isLeaf else { return remove(first..<last) }
    changeChild(at: first) { $0.remove(from: lower, to: first == last ? upper : nil, into: &discarded) }
    if first < last {
      changeChild(at: last) { $0.remove(from: nil, to: upper, into: &discarded) }
      discarded += (first + 1..<last).map { child(at: $0) }
      replaceChildren(first + 1..<last, with: [])
      remove(first..<last - 1)
      mendChild(at: first + 1)
    }
    mendChild(at: min(first, content.count))
  }

  @inline(__always)
  private mutating func mendChild(at position: Int) {
    let child = content.child(at: position)
    if child.isUnderfull { mergeChild(at: position) } else if child.isOverfull { splitChild(at: position) }
  }

  /// Merges a child with its neighbors until it is full enough, or the only one.
  private mutating func mergeChild(at position: Int) {
    var position = position
    while content.count > 0, content.child(at: position).isUnderfull {
      position = min(position, content.count - 1)
      var merged = child(at: position)
      let seam = merged.content.count
      merged.append(child(at: position + 1), from: content.key(at: position))
      // An only child had no neighbor to merge with. Counter-example to leaving it: removed ranges leave ever
      // more empty leaves, which scans must pass.
      if !merged.content.isLeaf {
        merged.mendChild(at: seam + 1)
        merged.mendChild(at: min(seam, merged.content.count))
      }
      replaceChildren(position..<position + 2, with: [merged])
      remove(position..<position + 1)
    }
    splitChild(at: position)
  }

  /// Splits a child until no part of it is too full.
  fileprivate mutating func splitChild(at position: Int) {
    guard content.child(at: position).isOverfull else { return }
    let full = child(at: position)
    let (middle, isLeaf) = (full.content.middle, full.content.isLeaf)
    var bound = full.content.key(at: middle)
    if isLeaf {
      // The shortest bound that is greater than the key before it.
      let shared = full.content.key(at: middle - 1).withUnsafeBytes { bound.withUnsafeBytes($0.sharedCount) }
      if shared + 1 < bound.count { bound = Bytes(bound[...shared]) }
    }
    let halves = [0..<middle, (isLeaf ? middle : middle + 1)..<full.content.count].map { full.page(with: $0) }
    insert(LentBytes([]), for: LentBytes(bound), at: position)
    replaceChildren(position..<position + 1, with: halves)
    splitChild(at: position + 1)
    splitChild(at: position)
  }
}
