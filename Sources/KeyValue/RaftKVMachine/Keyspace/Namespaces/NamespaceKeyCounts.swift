import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// The number of keys in each namespace, including expired ones that are not removed yet. It's derived from the
/// values.
///
/// A key in ``StoredTable/keyCounts`` is the unmodified namespace, and the value is a number greater than 0 (8 bytes,
/// little-endian).
enum NamespaceKeyCounts {
  static func key(of namespace: Bytes) -> Bytes { StoredTable.keyCounts.prefix + namespace }

  /// Returns the number of keys in a namespace.
  static func count(of namespace: Bytes, in backend: NodeBackend) -> Int {
    Int(truncatingIfNeeded: backend.number(at: key(of: namespace)))
  }

  static func set(_ count: Int, of namespace: Bytes, in backend: inout NodeBackend) {
    key(of: namespace).lend { set(count, at: $0, in: &backend) }
  }

  /// Returns the size of a namespace's record.
  static func recordBytes(of namespace: Bytes) -> Int { StoredTable.prefixBytes + namespace.count + 8 }

  /// Changes the number of keys, and returns the new one.
  @discardableResult
  static func add(
    _ change: Int, to namespace: Bytes, in backend: inout NodeBackend, _ counts: inout KeyspaceStatistics
  ) -> Int {
    var count = change
    StoredTable.keyCounts.lendKey(upTo: namespace.count) {
      $0.append(string: namespace)
    } to: { key in
      backend.seek(key) { if $1 == 8 { count += Int(truncatingIfNeeded: $0.littleEndian(at: 0)) } }
      set(count, at: key, in: &backend)
      if count == change { counts.indexBytes &+= recordBytes(of: namespace) }
      if count <= 0 { counts.indexBytes &-= recordBytes(of: namespace) }
    }
    return count
  }

  private static func set(_ count: Int, at key: BorrowedBytes, in backend: inout NodeBackend) {
    if count > 0 { backend.put(number: UInt64(count), for: key) } else { backend.delete(borrowed: key) }
  }

  /// Returns up to `limit` namespaces that have keys, in the order of their bytes, starting from `lower`.
  static func names(from lower: Bytes = [], limit: Int, in backend: NodeBackend) -> [Bytes] {
    var found: [Bytes] = []
    backend.scan(from: key(of: lower), to: StoredTable.keyCounts.end) { key, _ in
      found.append(Bytes(key.dropFirst(StoredTable.prefixBytes)))
      return found.count < limit
    }
    return found
  }
}
