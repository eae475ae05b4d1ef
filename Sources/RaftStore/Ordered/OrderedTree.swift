import RaftCore
import RaftSystem

/// A B-tree with bytes as keys and value semantics. Copies share their nodes, and a change copies only the
/// path from the root to the changed node. A snapshot of a million pairs is therefore just one pointer, and
/// causes no pause.
struct OrderedTree<Value: Sendable>: Sendable {
  /// The maximum number of pairs in a node. Any node except the root has at least half as many, or at least
  /// one where a range was removed.
  static var pairsMax: Int { 32 }
  private static var pairsMin: Int { pairsMax / 2 }

  /// `@unchecked Sendable` because a node changes only while exactly one tree refers to it, which is checked
  /// first. No caller's code runs during a change, so accesses need no checks for overlap.
  final class Node: @unchecked Sendable {
    @exclusivity(unchecked) var keys: NodeKeys
    @exclusivity(unchecked) var values: [Value]
    /// The child nodes. Empty in a leaf, otherwise one more than the keys.
    @exclusivity(unchecked) var children: [Node]

    init(keys: NodeKeys = NodeKeys(), values: [Value] = [], children: [Node] = []) {
      self.keys = keys
      self.values = values
      self.children = children
    }

    var isLeaf: Bool { children.isEmpty }

    func copy() -> Node { Node(keys: keys, values: values, children: children) }

    func replaceValue(at position: Int, by value: Value) -> Value {
      let former = values[position]
      values[position] = value
      return former
    }
  }

  private(set) var root = Node()

  /// The number of pairs.
  ///
  /// - Complexity: O(n).
  var count: Int { Self.count(root) }

  private static func count(_ node: Node) -> Int {
    node.children.reduce(node.keys.count) { $0 + count($1) }
  }

  subscript(key: Bytes) -> Value? {
    var node = root
    while true {
      let (position, isFound) = node.keys.position(of: key)
      if isFound { return node.values[position] }
      guard !node.isLeaf else { return nil }
      node = node.children[position]
    }
  }

  func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Value) -> Bool) {
    _ = Self.scan(root, from: lower, to: upper, visit)
  }

  private static func scan(
    _ node: Node, from lower: Bytes?, to upper: Bytes?, _ visit: (Bytes, Value) -> Bool
  ) -> Bool {
    var (position, isFound) = lower.map { node.keys.position(of: $0) } ?? (0, false)
    // There may be more matching pairs to the left of the first matching key, unless that key equals the
    // bound.
    var bound = isFound ? nil : lower
    var skipsChild = isFound
    while true {
      if !node.isLeaf, !skipsChild {
        guard scan(node.children[position], from: bound, to: upper, visit) else { return false }
      }
      (bound, skipsChild) = (nil, false)
      guard position < node.keys.count else { return true }
      if let upper, compare(node.keys[position], upper) >= 0 { return false }
      guard visit(node.keys[position], node.values[position]) else { return false }
      position += 1
    }
  }

  // MARK: - Changing

  /// Sets the value of a key. Returns the previous value, or nil if the key is new.
  @discardableResult
  mutating func insert(_ value: Value, for key: Bytes) -> Value? {
    makeUnique(&root)
    if root.keys.count == Self.pairsMax {
      root = Node(children: [root])
      Self.splitChild(at: 0, of: root)
    }
    var node = root
    while true {
      var (position, isFound) = node.keys.position(of: key)
      if isFound { return node.replaceValue(at: position, by: value) }
      guard !node.isLeaf else {
        node.keys.insert(key, at: position)
        node.values.insert(value, at: position)
        return nil
      }
      makeUnique(&node.children[position])
      if node.children[position].keys.count == Self.pairsMax {
        Self.splitChild(at: position, of: node)
        let order = compare(node.keys[position], key)
        if order == 0 { return node.replaceValue(at: position, by: value) }
        if order < 0 { position += 1 }
      }
      node = node.children[position]
    }
  }

  /// Splits a full child into two around its middle pair. No other tree may refer to the child.
  private static func splitChild(at position: Int, of parent: Node) {
    let child = parent.children[position]
    let middle = pairsMax / 2
    let right = Node(
      keys: NodeKeys(child.keys[(middle + 1)...]), values: Array(child.values[(middle + 1)...]),
      children: child.isLeaf ? [] : Array(child.children[(middle + 1)...]))
    parent.keys.insert(child.keys[middle], at: position)
    parent.values.insert(child.values[middle], at: position)
    parent.children.insert(right, at: position + 1)
    child.keys.removeLast(child.keys.count - middle)
    child.values.removeLast(child.values.count - middle)
    if !child.isLeaf { child.children.removeLast(child.children.count - middle - 1) }
  }

  /// Removes a key. Returns its value, or nil if there was none.
  @discardableResult
  mutating func remove(_ key: Bytes) -> Value? {
    makeUnique(&root)
    guard let former = Self.remove(key, from: root) else { return nil }
    if root.keys.isEmpty, !root.isLeaf { root = root.children[0] }
    return former
  }

  /// Removes a key below `node`, and repairs children that became too small. No other tree may refer to
  /// `node`.
  private static func remove(_ key: Bytes, from node: Node) -> Value? {
    let (position, isFound) = node.keys.position(of: key)
    if node.isLeaf {
      guard isFound else { return nil }
      node.keys.remove(at: position)
      return node.values.remove(at: position)
    }
    makeUnique(&node.children[position])
    let former: Value
    if isFound {
      former = node.values[position]
      (node.keys[position], node.values[position]) = removeLast(from: node.children[position])
    } else {
      guard let found = remove(key, from: node.children[position]) else { return nil }
      former = found
    }
    mendChild(at: position, of: node)
    return former
  }

  /// Removes and returns the last pair below `node`.
  private static func removeLast(from node: Node) -> (Bytes, Value) {
    guard !node.isLeaf else { return (node.keys.removeLast(), node.values.removeLast()) }
    let position = node.children.count - 1
    makeUnique(&node.children[position])
    let pair = removeLast(from: node.children[position])
    mendChild(at: position, of: node)
    return pair
  }

  /// Brings a child with too few pairs up to the minimum. It takes a pair from a neighbor that can spare one,
  /// or merges the child with a neighbor.
  private static func mendChild(at position: Int, of parent: Node) {
    guard parent.children[position].keys.count < pairsMin else { return }
    if position > 0, parent.children[position - 1].keys.count > pairsMin {
      moveFromLeft(to: position, of: parent)
    } else if position + 1 < parent.children.count, parent.children[position + 1].keys.count > pairsMin {
      moveFromRight(to: position, of: parent)
    } else {
      merge(at: position > 0 ? position - 1 : position, of: parent)
    }
  }

  private static func moveFromLeft(to position: Int, of parent: Node) {
    makeUnique(&parent.children[position - 1])
    let (left, child) = (parent.children[position - 1], parent.children[position])
    child.keys.insert(parent.keys[position - 1], at: 0)
    child.values.insert(parent.values[position - 1], at: 0)
    parent.keys[position - 1] = left.keys.removeLast()
    parent.values[position - 1] = left.values.removeLast()
    if !left.isLeaf { child.children.insert(left.children.removeLast(), at: 0) }
  }

  private static func moveFromRight(to position: Int, of parent: Node) {
    makeUnique(&parent.children[position + 1])
    let (child, right) = (parent.children[position], parent.children[position + 1])
    child.keys.append(parent.keys[position])
    child.values.append(parent.values[position])
    parent.keys[position] = right.keys.removeFirst()
    parent.values[position] = right.values.removeFirst()
    if !right.isLeaf { child.children.append(right.children.removeFirst()) }
  }

  /// Merges the child at `position` with the next one and the pair between them.
  private static func merge(at position: Int, of parent: Node) {
    makeUnique(&parent.children[position])
    let left = parent.children[position]
    let right = parent.children.remove(at: position + 1)
    left.keys.append(parent.keys.remove(at: position))
    left.values.append(parent.values.remove(at: position))
    left.keys += right.keys
    left.values += right.values
    left.children += right.children
  }
}

// MARK: - Removing ranges

extension OrderedTree {
  /// Removes all keys with `lower <= key < upper`. It first removes whole subtrees, then the few remaining
  /// pairs that connected them.
  ///
  /// - Complexity: O(log n). Another thread does the work of freeing the memory.
  mutating func remove(from lower: Bytes, to upper: Bytes) {
    guard compare(lower, upper) < 0 else { return }
    makeUnique(&root)
    var discarded: [Node] = []
    Self.prune(root, from: lower, to: upper, into: &discarded)
    // Counter-example to freeing them here: a million pairs take a tenth of a second. Counter-example to freeing
    // a few with each later change: a node that is idle after `FLUSHALL` keeps them forever.
    if !discarded.isEmpty { SystemMemory.releaseLater(discarded) }
    var rest: [Bytes] = []
    scan(from: lower, to: upper) { key, _ in
      rest.append(key)
      return true
    }
    for key in rest { remove(key) }
  }

  /// Cuts off the subtrees between the first and last key of a range, in every node that has several of them.
  /// The first key stays, because the other operations rely on every node having at least one key.
  private static func prune(
    _ node: Node, from lower: Bytes?, to upper: Bytes?, into discarded: inout [Node]
  ) {
    let first = lower.map { node.keys.position(of: $0).position } ?? 0
    let end = upper.map { node.keys.position(of: $0).position } ?? node.keys.count
    if end - first > 1 {
      node.keys.removeSubrange(first + 1..<end)
      node.values.removeSubrange(first + 1..<end)
      if !node.isLeaf {
        discarded += node.children[first + 1..<end]
        node.children.removeSubrange(first + 1..<end)
      }
    }
    guard !node.isLeaf else { return }
    makeUnique(&node.children[first])
    guard end > first else { return prune(node.children[first], from: lower, to: upper, into: &discarded) }
    prune(node.children[first], from: lower, to: nil, into: &discarded)
    makeUnique(&node.children[first + 1])
    prune(node.children[first + 1], from: nil, to: upper, into: &discarded)
  }
}

/// Replaces a node with a copy if another tree also refers to it.
private func makeUnique<Value>(_ node: inout OrderedTree<Value>.Node) {
  if !isKnownUniquelyReferenced(&node) { node = node.copy() }
}

/// Compares byte strings as unsigned bytes, with a prefix before any longer string. Returns a negative
/// number, 0 or a positive number.
package func compare(_ left: Bytes, _ right: Bytes) -> Int {
  let order = left.withUnsafeBytes { left in
    right.withUnsafeBytes { right in
      guard let first = left.baseAddress, let second = right.baseAddress else { return 0 }
      return Int(memcmp(first, second, min(left.count, right.count)))
    }
  }
  return order == 0 ? left.count - right.count : order
}
