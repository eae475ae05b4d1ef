import RaftCore
import RaftSystem

/// A B+tree of bytes with value semantics. Copies share their pages, and a change copies only the path from the
/// root to the changed leaf. A snapshot of a million pairs is therefore just one pointer, and causes no pause.
struct OrderedTree: Sendable {
  private(set) var root = InMemoryTreePage()

  /// The number of pairs.
  ///
  /// - Complexity: O(n).
  var count: Int { withExtendedLifetime(root) { root.content.pairCount } }

  /// The approximate memory used by the pairs. It depends only on their lengths.
  var bytes: Int { root.weight }

  /// Returns what `body` makes of the value of a key, or nil if there is none.
  @inline(__always)
  func withValue<Result>(of key: UnsafeRawBufferPointer, _ body: (BorrowedKeyOrValue) -> Result) -> Result? {
    var path = OrderedTreeSearchHint()
    return withValue(of: key, along: &path, body)
  }

  /// Does the same, but tries `path` first. Afterwards, `path` leads to the place where the key belongs.
  @inline(__always)
  func withValue<Result>(
    of key: UnsafeRawBufferPointer, along path: inout OrderedTreeSearchHint,
    _ body: (BorrowedKeyOrValue) -> Result
  ) -> Result? {
    defer { root.keepAlive() }
    guard let (leaf, position) = root.content.find(key, along: &path) else { return nil }
    return body(leaf.value(at: position))
  }

  /// Visits the pairs with `lower <= key < upper` in ascending order, until `visit` returns false.
  func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, BorrowedKeyOrValue) -> Bool) {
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

  /// Sets or removes the value of a key if `accepts` returns true for the former one. Returns whether it did.
  @discardableResult @inline(__always)
  mutating func put(
    _ value: BorrowedKeyOrValue?, for key: UnsafeRawBufferPointer,
    along path: OrderedTreeSearchHint = OrderedTreeSearchHint(),
    if accepts: (BorrowedKeyOrValue?) -> Bool = { _ in true }
  ) -> Bool {
    var path = path
    let found = root.content.find(key, along: &path)
    let isAccepted = if let found { accepts(found.leaf.value(at: found.position)) } else { accepts(nil) }
    let formerCount = found.flatMap { $0.leaf.shortValueCount(at: $0.position) }
    root.keepAlive()
    guard isAccepted else { return false }
    if let value, value.count == formerCount {
      value.withMemory { root.overwrite(with: $0, for: key, along: path) }
    } else if value != nil || found != nil {
      root.put(value, for: key, along: path, isFound: found != nil)
      mendRoot()
    }
    return true
  }

  /// Removes a key if it exists.
  mutating func remove(_ key: UnsafeRawBufferPointer) { put(nil, for: key) }

  /// Removes all keys with `lower <= key < upper`.
  ///
  /// - Complexity: O(log n). Another thread does the work of freeing the memory.
  mutating func remove(from lower: Bytes, to upper: Bytes) {
    guard compare(lower, upper) < 0 else { return }
    var discarded: [InMemoryTreePage] = []
    lower.withUnsafeBytes { lower in
      upper.withUnsafeBytes { root.remove(from: lower, to: $0, into: &discarded) }
    }
    mendRoot()
    // Counter-example to freeing them here: a million long values take a tenth of a second. Counter-example to
    // freeing a few with each later change: a node that is idle after `FLUSHALL` keeps them forever.
    if !discarded.isEmpty { SystemAllocator.releaseLater(discarded) }
  }

  private mutating func mendRoot() {
    while root.content.isOverfull {
      root = InMemoryTreePage(above: root)
      root.splitChild(at: 0)
    }
    while root.content.count == 0, !root.content.isLeaf { root = root.child(at: 0) }
    root.keepAlive()
  }
}

extension InMemoryTreePageView {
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

  /// Returns the place of a key, or nil if it's absent. If `path` doesn't lead there, a search replaces it.
  @inline(__always)
  fileprivate func find(_ key: UnsafeRawBufferPointer, along path: inout OrderedTreeSearchHint) -> (
    leaf: InMemoryTreePageView, position: Int
  )? {
    var (page, rest, depth) = (self, path, 0)
    while let position = rest.first, position <= page.count {
      if page.isLeaf {
        guard page.has(key, at: position) else { break }
        return (page, position)
      }
      (page, rest) = (page.child(at: position), rest.rest)
    }
    (page, path) = (self, OrderedTreeSearchHint())
    while true {
      let (position, isFound) = page.position(of: key)
      guard !page.isLeaf else {
        path.append(position, at: depth)
        return isFound ? (page, position) : nil
      }
      let child = isFound ? position &+ 1 : position
      path.append(child, at: depth)
      (page, depth) = (page.child(at: child), depth &+ 1)
    }
  }

  /// Returns the position of a key among the pairs of a leaf, or among the children of a branch.
  func place(of key: UnsafeRawBufferPointer) -> Int {
    isLeaf ? position(of: key).position : childPosition(of: key)
  }

  /// Visits pairs, with `key` as the array for their keys. Nil is no bound. Returns whether to continue.
  fileprivate func scan(
    from lower: UnsafeRawBufferPointer?, to upper: UnsafeRawBufferPointer?, _ key: inout Bytes,
    _ visit: (Bytes, BorrowedKeyOrValue) -> Bool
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
    (lower.map(place) ?? 0, upper.map(place) ?? count)
  }
}

// A change may leave a page too full or too empty. Its parent then mends it.
extension InMemoryTreePage {
  /// Adds, replaces or removes the pair at the end of a path that was just found.
  fileprivate mutating func put(
    _ value: BorrowedKeyOrValue?, for key: UnsafeRawBufferPointer, along path: OrderedTreeSearchHint,
    isFound: Bool
  ) {
    let position = path.first ?? content.place(of: key)
    guard content.isLeaf else {
      changeChild(at: position) { $0.put(value, for: key, along: path.rest, isFound: isFound) }
      return mendChild(at: position)
    }
    guard let value else { return remove(position..<position + 1) }
    guard isFound else { return insert(value, for: BorrowedKeyOrValue(key), at: position) }
    replace(at: position, with: value, for: BorrowedKeyOrValue(key))
  }

  /// Cuts off the children between the two bounds, and continues in the children that hold a bound.
  fileprivate mutating func remove(
    from lower: UnsafeRawBufferPointer?, to upper: UnsafeRawBufferPointer?,
    into discarded: inout [InMemoryTreePage]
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
    insert(BorrowedKeyOrValue([]), for: BorrowedKeyOrValue(bound), at: position)
    replaceChildren(position..<position + 1, with: halves)
    splitChild(at: position + 1)
    splitChild(at: position)
  }
}
