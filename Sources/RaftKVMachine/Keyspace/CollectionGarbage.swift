import RaftCore
import RaftStore

/// The removed collections whose members still exist.
///
/// A key in ``StoredTable/garbage`` has the number of the collection (8 bytes, big-endian) and the namespace. The value
/// is empty, or has one byte if it applies to all collections of the namespace up to that number.
struct CollectionGarbage: Sendable {
  /// Whether there may be any. It only avoids scans.
  private var mayExist = true
  /// Whether reclaiming has work left, as far as this node has seen. No result of an entry depends on it.
  private(set) var isPending = false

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

  /// Marks the members of a collection for removal.
  mutating func add(_ id: UInt64, of namespace: Bytes, in backend: inout NodeBackend) {
    backend.put([], for: Self.key(of: id, in: namespace))
    mayExist = true
    isPending = true
  }

  /// Marks all members in a namespace for removal. Later collections have higher numbers, and aren't
  /// affected.
  mutating func addAll(of namespace: Bytes, in backend: inout NodeBackend) {
    let latest = backend.number(at: StoredTable.latestCollection.prefix)
    guard latest > 0 else { return }
    backend.put([1], for: Self.key(of: latest, in: namespace))
    mayExist = true
    isPending = true
  }

  /// Returns the first records of the table.
  private func marks(limit: Int, in backend: NodeBackend) -> [(key: Bytes, isAllBefore: Bool)] {
    var found: [(key: Bytes, isAllBefore: Bool)] = []
    backend.scan(from: StoredTable.garbage.prefix, to: StoredTable.garbage.end) { key, value in
      found.append((key, !value.isEmpty))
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
  mutating func reclaim(limit: Int, in backend: inout NodeBackend, _ counts: inout KeyspaceCounts) -> (
    members: Int, bytes: Int
  ) {
    var removed = (members: 0, bytes: 0)
    guard mayExist else { return removed }
    // Finding the members of a collection takes as long as removing several of them.
    let marks = marks(limit: limit / 4, in: backend)
    if marks.isEmpty { mayExist = false }
    var left = limit
    for mark in marks {
      guard let (id, namespace) = Self.split(mark.key) else { break }
      let lower = StoredCollection.prefix(of: mark.isAllBefore ? 0 : id, in: namespace)
      let upper = StoredCollection.prefix(of: id, in: namespace).afterAllWithPrefix
      var (keys, bytes) = ([Bytes](), 0)
      backend.scan(from: lower, to: upper, upTo: 0) { key, value in
        keys.append(key)
        bytes += key.count + value.total
        // A database loads each value that the scan passes, so a long one counts as many members.
        left -= 1 + (key.count + value.total) / 4_096
        return left > 0
      }
      // Only an unfinished collection is scanned again.
      if left > 0 {
        for key in keys { backend.delete(key) }
      } else {
        backend.delete(first: keys, from: lower)
      }
      counts.change(bytes: -bytes)
      removed = (removed.members + keys.count, removed.bytes + bytes)
      guard left > 0 else { break }
      backend.delete(mark.key)
    }
    isPending = left <= 0 || marks.count >= max(limit / 4, 1)
    return removed
  }
}
