import RaftSystem

/// A row, or a node of a ``RowTree``. It is `@unchecked Sendable` because only its sole owner changes it.
@usableFromInline
class TableObject: @unchecked Sendable {
  @inlinable init() {}
}

/// One row. Behind a reference, rows of all types share one tree, whose code is therefore not generic.
@usableFromInline
final class RowBox<Row: Sendable>: TableObject, @unchecked Sendable {
  @usableFromInline let row: Row

  @inlinable init(_ row: Row) { self.row = row }
}

/// A row with its key. A nil value stands for a removed row.
struct RowEntry: Sendable {
  var key: RowKey
  var value: TableObject?
}

/// A B+tree of rows with value semantics. Copies share their nodes, and a change copies only its path.
///
/// Counter-example to RaftStore's tree, which holds bytes: each change would decode and encode its row.
struct RowTree: Sendable {
  private static var entriesMax: Int { 32 }
  private static var entriesMin: Int { 8 }

  /// Fetches the values of entries into the processor's cache, all at once. Retaining or releasing them would wait for one after
  /// the other.
  private static func prefetchValues(of entries: ArraySlice<RowEntry>) {
    guard let offset = MemoryLayout<RowEntry>.offset(of: \.value) else { return }
    entries.withUnsafeBytes { bytes in
      for place in stride(from: offset, to: bytes.count, by: MemoryLayout<RowEntry>.stride) {
        guard let value = bytes.load(fromByteOffset: place, as: UnsafeRawPointer?.self) else { continue }
        SystemAllocator.prefetch(value, bytes: 64)
      }
    }
  }

  private final class Node: TableObject, @unchecked Sendable {
    /// In a branch, the values are nodes, and each key is a lower bound for its node.
    var entries: [RowEntry] = []
    let isLeaf: Bool

    init(_ content: ArraySlice<RowEntry>, isLeaf: Bool) {
      self.isLeaf = isLeaf
      if !content.isEmpty { entries.reserveCapacity(RowTree.entriesMax + 1) }
      RowTree.prefetchValues(of: content)
      entries += content
    }

    deinit { RowTree.prefetchValues(of: entries[...]) }

    /// Returns the position of the last entry that isn't above a key, or -1.
    @inline(__always)
    func position(of key: RowKey) -> Int {
      entries.withUnsafeBufferPointer { entries in
        // A search would wait for one cache line after the other.
        if isLeaf, let start = entries.baseAddress {
          SystemAllocator.prefetch(start, bytes: entries.count * MemoryLayout<RowEntry>.stride)
        }
        var (lower, upper) = (0, entries.count)
        while lower < upper {
          let middle = (lower &+ upper) &>> 1
          let high = entries[middle].key.high
          let isBelow = key.high == high ? key < entries[middle].key : key.high < high
          if isBelow { upper = middle } else { lower = middle &+ 1 }
        }
        return lower &- 1
      }
    }

    @inline(__always)
    func child(_ position: Int) -> Node { Self.node(entries[position].value) }

    @inline(__always)
    static func node(_ object: TableObject?) -> Node {
      unsafeDowncast(object.unsafelyUnwrapped, to: Node.self)
    }

    /// Returns the node of a reference, after copying it if others share it.
    @inline(__always)
    static func owned(_ object: inout TableObject?) -> Node {
      if !isKnownUniquelyReferenced(&object) {
        object = Node(node(object).entries[...], isLeaf: node(object).isLeaf)
      }
      return node(object)
    }

    /// Returns whether the key is new. `isLast` says whether this is the last node of its level.
    func put(_ entry: RowEntry, isLast: Bool) -> Bool {
      let last = entries.count - 1
      let position = isLast && last >= 0 && entries[last].key < entry.key ? last : position(of: entry.key)
      guard isLeaf else {
        let (child, isLast) = (Self.owned(&entries[position].value), isLast && position == last)
        guard child.put(entry, isLast: isLast) else { return false }
        split(position, isAppending: isLast && child.isLeaf && child.entries.last?.key == entry.key)
        return true
      }
      if position >= 0, entries[position].key == entry.key {
        entries[position].value = entry.value
        return false
      }
      entries.insert(entry, at: position + 1)
      return true
    }

    /// Splits a child if it is too full. Ascending keys leave full leaves behind.
    func split(_ position: Int, isAppending: Bool) {
      let full = child(position)
      guard full.entries.count > RowTree.entriesMax else { return }
      let middle = isAppending ? RowTree.entriesMax : full.entries.count / 2
      let (left, right) = (full.entries[..<middle], full.entries[middle...])
      entries[position].value = Node(left, isLeaf: full.isLeaf)
      entries.insert(
        RowEntry(key: right[middle].key, value: Node(right, isLeaf: full.isLeaf)), at: position + 1)
    }

    /// Returns whether the key was there.
    func remove(_ key: RowKey) -> Bool {
      let position = position(of: key)
      guard !isLeaf else {
        guard position >= 0, entries[position].key == key else { return false }
        entries.remove(at: position)
        return true
      }
      guard Self.owned(&entries[position].value).remove(key) else { return false }
      guard child(position).entries.count < RowTree.entriesMin else { return true }
      let left = min(position, entries.count - 2)
      let right = Self.node(entries.remove(at: left + 1).value)
      Self.owned(&entries[left].value).entries += right.entries
      split(left, isAppending: false)
      return true
    }
  }

  private var root: TableObject? = Node([], isLeaf: true)
  /// The number of entries, including those of removed rows.
  private(set) var count = 0

  /// Returns the value of a key's entry; nil if there is no entry.
  func find(_ key: RowKey) -> TableObject?? {
    var node = Node.node(root)
    while !node.isLeaf { node = node.child(node.position(of: key)) }
    let position = node.position(of: key)
    return position >= 0 && node.entries[position].key == key ? .some(node.entries[position].value) : .none
  }

  mutating func put(_ entry: RowEntry) {
    let node = Node.owned(&root)
    guard node.put(entry, isLast: true) else { return }
    count += 1
    guard node.entries.count > Self.entriesMax else { return }
    let above = Node([RowEntry(key: .lowest, value: node)], isLeaf: false)
    above.split(0, isAppending: false)
    root = above
  }

  mutating func remove(_ key: RowKey) {
    let node = Node.owned(&root)
    guard node.remove(key) else { return }
    count -= 1
    if !node.isLeaf, node.entries.count == 1 { root = node.child(0) }
  }

  /// A position among the entries of a tree, which later changes don't affect.
  struct Cursor: Sendable {
    private let tree: RowTree
    private var leaf: [RowEntry] = []
    private var position = 0
    /// The bound between this leaf and the next one; nil if this is the last.
    private var following: RowKey?
    private var isDescending = false

    init(_ tree: RowTree, from key: RowKey) {
      self.tree = tree
      seek(key)
    }

    /// Creates a cursor that descends from the last entry below a key. Nil is no bound.
    init(_ tree: RowTree, below key: RowKey?) {
      (self.tree, isDescending) = (tree, true)
      seek(below: key)
    }

    /// The entry; nil at the end.
    var current: RowEntry? { position < leaf.count ? leaf[position] : nil }

    mutating func advance() {
      position += 1
      guard position == leaf.count, let following else { return }
      if isDescending { seek(below: following) } else { seek(following) }
      RowTree.prefetchValues(of: leaf[...])
    }

    private mutating func seek(below key: RowKey?) {
      func count(in node: Node) -> Int {
        guard let key else { return node.entries.count }
        let place = node.position(of: key)
        return place >= 0 && node.entries[place].key == key ? place : place + 1
      }
      var node = Node.node(tree.root)
      following = nil
      while !node.isLeaf {
        let place = max(count(in: node) - 1, 0)
        if place > 0 { following = node.entries[place].key }
        node = node.child(place)
      }
      (leaf, position) = (node.entries[..<count(in: node)].reversed(), -1)
      advance()
    }

    private mutating func seek(_ key: RowKey) {
      var node = Node.node(tree.root)
      following = nil
      while !node.isLeaf {
        let place = node.position(of: key)
        if place + 1 < node.entries.count { following = node.entries[place + 1].key }
        node = node.child(place)
      }
      (leaf, position) = (node.entries, node.position(of: key))
      if position < 0 || leaf[position].key != key { advance() }
    }
  }
}
