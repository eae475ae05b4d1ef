import RaftCore
import RaftStore

/// The garbage of entries below feature level 11: one list for all namespaces, in the order of the collections.
///
/// A key in ``StoredTable/garbage`` has the number of a ``GarbageItem`` (8 bytes, big-endian) and its namespace.
struct LegacyGarbageList: Sendable {
  /// Whether there may be any. It only avoids scans.
  private(set) var mayExist = true
  /// Whether reclaiming has work left, as far as this node has seen. No result of an entry depends on it.
  private(set) var isPending = false
  /// The same for some namespaces, each with the last of its collections in the order of reclaiming.
  private(set) var owners: [(namespace: Bytes, id: UInt64)] = []

  private static func key(of id: UInt64, in namespace: Bytes) -> Bytes {
    var key = StoredTable.garbage.prefix
    key.append(bigEndian: id)
    return key + namespace
  }

  /// Returns the item in a pair of the table, or nil if its key is too short.
  static func item(_ key: Bytes, _ value: Bytes) -> GarbageItem? {
    let start = StoredTable.prefixBytes
    guard key.count >= start + 8 else { return nil }
    return GarbageItem(id: key.bigEndian(at: start), namespace: Bytes(key[(start + 8)...]), value: value)
  }

  mutating func add(_ item: GarbageItem, in backend: inout NodeBackend) {
    backend.put(item.value, for: Self.key(of: item.id, in: item.namespace))
    (mayExist, isPending) = (true, true)
    guard let known = owners.firstIndex(where: { $0.namespace == item.namespace }) else {
      if owners.count < 64 { owners.append((item.namespace, item.id)) }
      return
    }
    owners[known].id = max(owners[known].id, item.id)
  }

  private func items(limit: Int, in backend: NodeBackend) -> [GarbageItem] {
    var found: [GarbageItem] = []
    backend.scan(from: StoredTable.garbage.prefix, to: StoredTable.garbage.end) { key, value in
      if let item = Self.item(key, value) { found.append(item) }
      return found.count < limit
    }
    return found
  }

  func exists(in backend: NodeBackend) -> Bool { mayExist && !items(limit: 1, in: backend).isEmpty }

  /// Removes the first items from the list, and returns them.
  mutating func take(limit: Int, from backend: inout NodeBackend) -> [GarbageItem] {
    let taken = items(limit: limit, in: backend)
    for item in taken { backend.delete(Self.key(of: item.id, in: item.namespace)) }
    (mayExist, isPending, owners) = (taken.count == limit, taken.count == limit, [])
    return taken
  }

  /// Removes up to `limit` members of removed collections, and returns the spent budget.
  @discardableResult
  mutating func reclaim(
    limit: Int, in backend: inout NodeBackend, _ counts: inout KeyspaceStatistics,
    _ namespaces: inout NamespaceTable
  ) -> GarbageBudget {
    var work = GarbageBudget(steps: limit)
    guard mayExist else { return work }
    // Finding the members of a collection takes as long as removing several of them.
    let items = items(limit: limit / 4, in: backend)
    if items.isEmpty { mayExist = false }
    for item in items where !work.isSpent { reclaim(item, &work, in: &backend, &counts, &namespaces) }
    isPending = work.isSpent || items.count >= max(limit / 4, 1)
    if !isPending, !owners.isEmpty { owners = [] }
    return work
  }

  /// Removes the members of the collection that a namespace has evicted last, and returns whether all are gone.
  mutating func reclaimLastVictim(
    at slot: Int, membersLeft: inout Int, in backend: inout NodeBackend, _ counts: inout KeyspaceStatistics,
    _ namespaces: inout NamespaceTable
  ) -> Bool {
    while case let id = namespaces.records[slot].lastVictim, id != 0 {
      guard membersLeft > 0 else { return false }
      var work = GarbageBudget(steps: 1_000)
      let name = namespaces.records[slot].name
      if let value = backend.get(Self.key(of: id, in: name)) {
        reclaim(GarbageItem(id: id, namespace: name, value: value), &work, in: &backend, &counts, &namespaces)
      }
      membersLeft -= work.isSpent ? 1_000 : max(work.records, 4)
      if !work.isSpent { namespaces.set(lastVictim: 0, at: slot) }
    }
    return true
  }

  private mutating func reclaim(
    _ item: GarbageItem, _ work: inout GarbageBudget, in backend: inout NodeBackend,
    _ counts: inout KeyspaceStatistics, _ namespaces: inout NamespaceTable
  ) {
    var rest = item
    let key = Self.key(of: item.id, in: item.namespace)
    if rest.remove(within: &work, in: &backend, &counts, &namespaces) {
      backend.delete(key)
      owners.removeAll { $0.id == item.id && $0.namespace == item.namespace }
    } else if rest.value != item.value {
      backend.put(rest.value, for: key)
    }
  }
}
