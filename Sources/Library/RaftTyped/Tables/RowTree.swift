/// A row of any type, or an object that only has an identity. It is `@unchecked Sendable` because it never changes.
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
///
/// It is `@unchecked Sendable` because no node changes while it is shared.
struct RowTree: @unchecked Sendable {
  /// It is nil until there is an entry.
  private var root: RowNode?
  /// The number of entries, including those of removed rows.
  private(set) var count = 0

  /// Returns the value of a key's entry; nil if there is no entry.
  func find(_ key: RowKey) -> TableObject?? {
    guard var node = root else { return .none }
    while !node.isLeaf { node = node.child(node.position(of: key)) }
    let position = node.position(of: key)
    return position >= 0 && node.entries[position].key == key ? .some(node.entries[position].row) : .none
  }

  mutating func put(_ entry: RowEntry) {
    // Many tables stay small.
    if !isKnownUniquelyReferenced(&root) || root?.hasRoom != true {
      root = root?.copy() ?? .make(isLeaf: true, capacity: 4)
    }
    guard let node = root, node.put(entry, isLast: true) else { return }
    count += 1
    guard node.count > RowNode.entriesMax else { return }
    let above = RowNode.make(isLeaf: false)
    above.insert(.init(key: .lowest, object: node), at: 0)
    above.split(node, at: 0, isAppending: false)
    root = above
  }

  mutating func remove(_ key: RowKey) {
    if !isKnownUniquelyReferenced(&root) { root = root?.copy() }
    guard let node = root, node.remove(key) else { return }
    count -= 1
    if !node.isLeaf, node.count == 1 { root = node.child(0) }
  }

  /// A position among the entries of a tree, which later changes don't affect.
  struct Cursor: @unchecked Sendable {
    private let tree: RowTree
    private var leaf: RowNode?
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
    var current: RowEntry? {
      guard let leaf, position >= 0, position < leaf.count else { return nil }
      return RowEntry(key: leaf.entries[position].key, value: leaf.entries[position].row)
    }

    mutating func advance() {
      position += isDescending ? -1 : 1
      guard position == (isDescending ? -1 : leaf?.count), let following else { return }
      if isDescending { seek(below: following) } else { seek(following) }
      leaf?.prefetchObjects()
    }

    private mutating func seek(below key: RowKey?) {
      func count(in node: RowNode) -> Int {
        guard let key else { return node.count }
        let place = node.position(of: key)
        return place >= 0 && node.entries[place].key == key ? place : place + 1
      }
      guard var node = tree.root else { return }
      following = nil
      while !node.isLeaf {
        let place = max(count(in: node) - 1, 0)
        if place > 0 { following = node.entries[place].key }
        node = node.child(place)
      }
      (leaf, position) = (node, count(in: node))
      advance()
    }

    private mutating func seek(_ key: RowKey) {
      guard var node = tree.root else { return }
      following = nil
      while !node.isLeaf {
        let place = node.position(of: key)
        if place + 1 < node.count { following = node.entries[place + 1].key }
        node = node.child(place)
      }
      (leaf, position) = (node, node.position(of: key))
      if position < 0 || node.entries[position].key != key { advance() }
    }
  }
}

// The steps of a change in one node, which nobody else shares.
extension RowNode {
  private static var entriesMin: Int { 8 }

  /// Returns whether the key is new. `isLast` says whether this is the last node of its level.
  fileprivate func put(_ entry: RowEntry, isLast: Bool) -> Bool {
    let last = count - 1
    let position = isLast && last >= 0 && entries[last].key < entry.key ? last : position(of: entry.key)
    guard isLeaf else {
      let (child, isLast) = (ownedChild(position), isLast && position == last)
      guard child.put(entry, isLast: isLast) else { return false }
      if child.count > Self.entriesMax {
        split(
          child, at: position, isAppending: isLast && child.isLeaf && child.entries.last?.key == entry.key)
      }
      return true
    }
    if position >= 0, entries[position].key == entry.key {
      entries[position].object = entry.value
      return false
    }
    insert(Entry(key: entry.key, object: entry.value), at: position + 1)
    return true
  }

  /// Splits a child that is too full. Ascending keys leave full leaves behind.
  fileprivate func split(_ full: RowNode, at position: Int, isAppending: Bool) {
    let right = Self.make(isLeaf: full.isLeaf)
    full.move((isAppending ? Self.entriesMax : full.count / 2)..<full.count, to: right, at: 0)
    insert(Entry(key: right.entries[0].key, object: right), at: position + 1)
  }

  /// Returns whether the key was there.
  fileprivate func remove(_ key: RowKey) -> Bool {
    let position = position(of: key)
    guard !isLeaf else {
      guard position >= 0, entries[position].key == key else { return false }
      remove(at: position)
      return true
    }
    guard ownedChild(position).remove(key) else { return false }
    if ownedChild(position).count < Self.entriesMin { balance(min(position, count - 2)) }
    return true
  }

  /// Merges a child with the next one, or divides their entries evenly if they are too many.
  private func balance(_ position: Int) {
    let (left, right) = (ownedChild(position), ownedChild(position + 1))
    let total = left.count + right.count
    guard total > Self.entriesMax else {
      right.move(0..<right.count, to: left, at: left.count)
      return remove(at: position + 1)
    }
    if left.count < total / 2 {
      right.move(0..<total / 2 - left.count, to: left, at: left.count)
    } else {
      left.move(total / 2..<left.count, to: right, at: 0)
    }
    entries[position + 1].key = right.entries[0].key
  }
}
