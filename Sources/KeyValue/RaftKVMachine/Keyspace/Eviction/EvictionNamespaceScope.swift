import RaftCore

/// The keys among which a search looks for victims. They all have one policy.
enum EvictionNamespaceScope: Equatable, Sendable {
  /// The keys of all namespaces except some, which are in the order of their bytes.
  case all(except: [Bytes])
  case namespace(Bytes)

  /// The name of its only namespace, if it has just one.
  var name: Bytes? { if case .namespace(let name) = self { name } else { nil } }

  /// The range of stored keys that holds its values.
  var range: (lower: Bytes, upper: Bytes) {
    name.map(KeyLayout.range) ?? (StoredTable.values.prefix, StoredTable.values.end)
  }

  func contains(_ namespace: Bytes) -> Bool {
    guard case .all(let excluded) = self else { return namespace == name }
    let place = excluded.indices.partitionPoint {
      !LexicographicMemberOrder.precedes(excluded[$0], namespace)
    }
    return place == excluded.count || excluded[place] != namespace
  }

  /// Returns the number of its keys, and of those that are known to have an expiry.
  func keyCounts(in store: borrowing Keyspace) -> (all: Int, expiring: Int) {
    switch self {
    case .namespace(let name):
      return (store.count(namespace: name), store.namespaces[name]?.usage.expiring ?? 0)
    case .all(let excluded):
      var counts = (all: store.counts.keys, expiring: store.counts.expiring.reduce(0, &+))
      for name in excluded {
        counts.all -= store.count(namespace: name)
        if let number = NumberedDatabases.number(of: name) {
          counts.expiring -= store.counts.expiring[number]
        }
      }
      return counts
    }
  }

  /// Returns the size of its data.
  func bytes(in store: borrowing Keyspace) -> Int {
    switch self {
    case .namespace(let name): return store.namespaces[name]?.usage.bytes ?? 0
    case .all(let excluded):
      var bytes = store.counts.totalBytes &+ store.namespaces.codeBytes
      for name in excluded { bytes &-= store.namespaces[name]?.usage.bytes ?? 0 }
      return bytes
    }
  }

  /// Returns the size that evicting a key frees on average, in bytes.
  func averageKeyBytes(in store: borrowing Keyspace) -> Int {
    let bytes = self == .all(except: []) ? store.counts.bytes : bytes(in: store)
    return max(bytes, 0) / max(keyCounts(in: store).all, 1) + EvictionBatch.overheadBytes
  }
}
