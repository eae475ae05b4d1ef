import RaftCore
import RaftStore

/// The removed collections whose members still exist, and the parts that were cut off trees.
///
/// A key in ``StoredTable/garbage`` has the number of the collection (8 bytes, big-endian) and the namespace. The value
/// is empty, has one byte if it applies to all collections of the namespace up to that number, or has ``DetachedPages``.
struct CollectionGarbageCollector: Sendable {
  /// Whether there may be any. It only avoids scans.
  private var mayExist = true
  /// Whether reclaiming has work left, as far as this node has seen. No result of an entry depends on it.
  private(set) var isPending = false
  /// The same for some namespaces, each with the last of its collections in the order of reclaiming.
  private(set) var owners: [(namespace: Bytes, id: UInt64)] = []

  private static func key(of id: UInt64, in namespace: Bytes) -> Bytes {
    var key = StoredTable.garbage.prefix
    key.append(bigEndian: id)
    return key + namespace
  }

  /// Returns the number and namespace in a key of the table, or nil if it's too short.
  static func split(_ key: Bytes) -> (id: UInt64, namespace: Bytes)? {
    let start = StoredTable.prefixBytes
    guard key.count >= start + 8 else { return nil }
    return (key.bigEndian(at: start), Bytes(key[(start + 8)...]))
  }

  /// Marks the members of a collection for removal, or else some detached pages.
  mutating func add(_ id: UInt64, of namespace: Bytes, detached: Bytes = [], in backend: inout NodeBackend) {
    backend.put(detached, for: Self.key(of: id, in: namespace))
    note(id, of: namespace)
  }

  /// Marks all members in a namespace for removal. Later collections have higher numbers, and aren't
  /// affected.
  mutating func addAll(of namespace: Bytes, in backend: inout NodeBackend) {
    let latest = backend.number(at: StoredTable.latestCollection.prefix)
    guard latest > 0 else { return }
    backend.put([1], for: Self.key(of: latest, in: namespace))
    note(latest, of: namespace)
  }

  /// Returns the first records of the table.
  private func marks(limit: Int, in backend: NodeBackend) -> [(key: Bytes, value: Bytes)] {
    var found: [(key: Bytes, value: Bytes)] = []
    backend.scan(from: StoredTable.garbage.prefix, to: StoredTable.garbage.end) { key, value in
      found.append((key, value))
      return found.count < limit
    }
    return found
  }

  func exists(in backend: NodeBackend) -> Bool { mayExist && !marks(limit: 1, in: backend).isEmpty }

  /// Removes up to `limit` members of removed collections.
  ///
  /// Counter-example to removing them all at once: a client deletes a set of ten million members, and no node
  /// responds for seconds.
  ///
  /// Counter-example to taking one collection at a time: 100,000 sessions expire, and their
  /// hashes use memory for another half an hour.
  ///
  /// - Returns: The number and size of the removed records.
  @discardableResult
  mutating func reclaim(
    limit: Int, in backend: inout NodeBackend, _ counts: inout KeyspaceStatistics,
    _ namespaces: inout NamespaceTable
  ) -> (members: Int, bytes: Int) {
    guard mayExist else { return (0, 0) }
    // Finding the members of a collection takes as long as removing several of them.
    let marks = marks(limit: limit / 4, in: backend)
    if marks.isEmpty { mayExist = false }
    var work = DeletionBudget(left: limit)
    for mark in marks where work.left > 0 { reclaim(mark, &work, in: &backend, &counts, &namespaces) }
    isPending = work.left <= 0 || marks.count >= max(limit / 4, 1)
    if !isPending, !owners.isEmpty { owners = [] }
    return (work.members, work.bytes)
  }

  /// Removes members of one collection, ahead of all others. Returns their number, and whether none is left.
  mutating func reclaim(
    _ id: UInt64, of namespace: Bytes, limit: Int, in backend: inout NodeBackend,
    _ counts: inout KeyspaceStatistics,
    _ namespaces: inout NamespaceTable
  ) -> (members: Int, isDone: Bool) {
    let key = Self.key(of: id, in: namespace)
    guard let value = backend.get(key) else { return (0, true) }
    var work = DeletionBudget(left: limit)
    reclaim((key, value), &work, in: &backend, &counts, &namespaces)
    return (work.members, work.left > 0)
  }

  /// The number of members that may still go, and the number and size of the removed ones.
  private struct DeletionBudget {
    var left: Int
    var members = 0
    var bytes = 0

    /// A database loads each value that it passes, so a long one counts as many members.
    mutating func spend(onRecordOf size: Int) { left -= 1 + size / 4_096 }
  }

  private mutating func reclaim(
    _ mark: (key: Bytes, value: Bytes), _ work: inout DeletionBudget, in backend: inout NodeBackend,
    _ counts: inout KeyspaceStatistics, _ namespaces: inout NamespaceTable
  ) {
    guard let (id, namespace) = Self.split(mark.key) else { return }
    if var detached = DetachedPages(encoded: mark.value) {
      let bytes = reclaim(&detached, in: namespace, &work, in: &backend, &namespaces)
      counts.change(bytes: -bytes)
      guard detached.pages.isEmpty else { return backend.put(detached.encoded, for: mark.key) }
      return finish(id, of: namespace, in: &backend)
    }
    let lower = StoredCollection.prefix(of: mark.value.isEmpty ? id : 0, in: namespace)
    let upper = StoredCollection.prefix(of: id, in: namespace).afterAllWithPrefix
    var (keys, bytes) = ([Bytes](), 0)
    backend.scan(from: lower, to: upper, upTo: 0) { key, value in
      keys.append(key)
      bytes += key.count + value.total
      namespaces.count(NamespaceUsage(memberBytes: -key.count - value.total), at: key)
      work.spend(onRecordOf: key.count + value.total)
      return work.left > 0
    }
    counts.change(bytes: -bytes)
    (work.members, work.bytes) = (work.members + keys.count, work.bytes + bytes)
    // Only an unfinished collection is scanned again.
    guard work.left > 0 else { return backend.delete(first: keys, from: lower) }
    for key in keys { backend.delete(key) }
    finish(id, of: namespace, in: &backend)
  }

  /// Removes pages from the top down, and returns their size. Any may be gone already, together with its collection.
  private func reclaim(
    _ detached: inout DetachedPages, in namespace: Bytes, _ work: inout DeletionBudget,
    in backend: inout NodeBackend,
    _ namespaces: inout NamespaceTable
  ) -> Int {
    let (owner, before) = (
      StoredCollection(.list, id: detached.owner, namespace: namespace, key: Bytes()), work.bytes
    )
    while work.left > 0, let page = detached.pages.popLast() {
      owner.lendStored(page: page.number) { key in
        var size = 0
        backend.lend(key, upTo: page.height == nil ? 0 : TreeRoot.pageBytesMax) { content, total in
          page.addChildren(in: content, to: &detached.pages)
          size = key.count + total
        }
        work.spend(onRecordOf: size)
        guard size > 0 else { return }
        backend.delete(borrowed: key)
        namespaces.count(NamespaceUsage(memberBytes: -size), at: key)
        (work.members, work.bytes) = (work.members + 1, work.bytes + size)
      }
    }
    return work.bytes - before
  }

  private mutating func finish(_ id: UInt64, of namespace: Bytes, in backend: inout NodeBackend) {
    backend.delete(Self.key(of: id, in: namespace))
    owners.removeAll { $0.id == id && $0.namespace == namespace }
  }

  private mutating func note(_ id: UInt64, of namespace: Bytes) {
    (mayExist, isPending) = (true, true)
    guard let known = owners.firstIndex(where: { $0.namespace == namespace }) else {
      if owners.count < 64 { owners.append((namespace, id)) }
      return
    }
    owners[known].id = max(owners[known].id, id)
  }
}
