import RaftCore
import RaftStore

/// The replicated queue and count of each namespace's ``GarbageItem``s. They need feature level 11.
///
/// A key in ``StoredTable/garbageQueues`` starts with the namespace, as in ``KeyLayout``. If that is all, its value is the number
/// of items (8 bytes, little-endian). Otherwise, the number of an item follows (8 bytes, big-endian). The table's prefix alone
/// has the key with which the next tick begins.
struct GarbageQueues: Sendable {
  /// False only if the table is empty. It only avoids lookups.
  private(set) var mayExist = true

  private static var table: StoredTable { .garbageQueues }

  private static func range(of namespace: Bytes) -> (lower: Bytes, upper: Bytes) {
    KeyLayout.range(of: namespace, in: table)
  }

  private static func key(of item: GarbageItem) -> Bytes {
    var key = range(of: item.namespace).lower
    key.append(bigEndian: item.id)
    return key
  }

  /// Whether a pair of the table from an untrusted source has all of its parts.
  static func isReadable(_ key: Bytes, _ value: Bytes) -> Bool {
    guard key != table.prefix else { return StoredTable(of: value) == table }
    guard let rest = KeyLayout.splitNamespace(key)?.rest else { return false }
    return rest.count == 8 || rest.isEmpty && value.count == 8
  }

  // MARK: - Reading

  private static func firstKey(from lower: Bytes, in backend: NodeBackend) -> Bytes? {
    var first: Bytes?
    backend.scan(from: lower, to: table.end, upTo: 0) { key, _ in
      first = key
      return false
    }
    return first
  }

  func exists(in backend: NodeBackend) -> Bool {
    mayExist && Self.firstKey(from: Self.table.prefix, in: backend) != nil
  }

  /// Finds out whether the table is empty. Don't call it while changes can be undone, which may bring items back.
  mutating func refresh(from backend: NodeBackend) {
    mayExist = Self.firstKey(from: Self.table.prefix, in: backend) != nil
  }

  /// Returns the number of a namespace's items.
  func count(of namespace: Bytes, in backend: NodeBackend) -> UInt64 {
    mayExist ? backend.number(at: Self.range(of: namespace).lower) : 0
  }

  /// Returns whether its queue has an item with the same number.
  func contains(_ item: GarbageItem, in backend: NodeBackend) -> Bool {
    backend.size(of: Self.key(of: item)) != nil
  }

  /// Returns the first items of a namespace, or those after one.
  func items(of namespace: Bytes, after previous: GarbageItem? = nil, limit: Int, in backend: NodeBackend)
    -> [GarbageItem]
  {
    let range = Self.range(of: namespace)
    var found: [GarbageItem] = []
    backend.scan(from: (previous.map(Self.key) ?? range.lower) + [0], to: range.upper) { key, value in
      found.append(GarbageItem(id: key.bigEndian(at: key.count - 8), namespace: namespace, value: value))
      return found.count < limit
    }
    return found
  }

  /// Returns whether a namespace has garbage that counts toward its size.
  ///
  /// - Parameter withSweeps: Whether a sweep of stale scores counts. It can't run during a command, and may free little.
  func hasCollections(of namespace: Bytes, withSweeps: Bool = true, in backend: NodeBackend) -> Bool {
    count(of: namespace, in: backend) > 0
      && items(of: namespace, limit: 1, in: backend).contains {
        $0.id != GarbageItem.flushedExpiries && (withSweeps || StaleScoreSweep(encoded: $0.value) == nil)
      }
  }

  // MARK: - Changing

  /// Adds an item, or replaces the one with its number.
  mutating func put(_ item: GarbageItem, in backend: inout NodeBackend) {
    mayExist = true
    guard backend.replace(item.value, for: Self.key(of: item)) == nil else { return }
    backend.put(
      number: count(of: item.namespace, in: backend) &+ 1, for: Self.range(of: item.namespace).lower)
  }

  func remove(_ item: GarbageItem, from backend: inout NodeBackend) {
    backend.delete(Self.key(of: item))
    let (count, key) = (count(of: item.namespace, in: backend), Self.range(of: item.namespace).lower)
    if count > 1 { backend.put(number: count - 1, for: key) } else { backend.delete(key) }
  }

  /// Removes the count of a namespace without items, which only a forged snapshot has.
  func dropCount(of namespace: Bytes, from backend: inout NodeBackend) {
    backend.delete(Self.range(of: namespace).lower)
  }

  // MARK: - The turns of ticks

  /// Returns the namespace with garbage that follows another one, or else the one whose turn it is.
  func namespace(after previous: Bytes?, in backend: NodeBackend) -> Bytes? {
    let start = Self.table.prefix + [0]
    let lower = previous.map { Self.range(of: $0).upper } ?? backend.get(Self.table.prefix) ?? start
    let key = Self.firstKey(from: lower, in: backend) ?? Self.firstKey(from: start, in: backend)
    return key.flatMap { KeyLayout.splitNamespace($0)?.namespace }
  }

  /// Lets the next tick begin after a namespace. Otherwise, one with endless garbage would keep all later ones waiting.
  func endTurn(of namespace: Bytes?, in backend: inout NodeBackend) {
    let next = namespace.flatMap { Self.firstKey(from: Self.range(of: $0).upper, in: backend) }
    guard next != backend.get(Self.table.prefix) else { return }
    if let next { backend.put(next, for: Self.table.prefix) } else { backend.delete(Self.table.prefix) }
  }
}
