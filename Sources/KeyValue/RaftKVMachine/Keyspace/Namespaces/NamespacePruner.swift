import RaftCore

/// Deletes the keys and the code of the moved namespaces, a part in each tick. A new value for a constant needs a new feature level.
///
/// It walks through the tables that have a record for each namespace, in the order of their keys. The last is that of the garbage,
/// where it waits until ticks have removed the members and the expiries.
struct NamespacePruner {
  /// The records that one tick visits or deletes.
  private static var stepsMax: Int { 2_000 }
  /// The cost of clearing a namespace, besides its keys.
  private static var namespaceSteps: Int { 20 }

  let claims: NamespaceClaims

  private enum Part: CaseIterable {
    case keys, renewals, code, garbage

    var range: (lower: Bytes, upper: Bytes) {
      switch self {
      case .keys: (StoredTable.keyCounts.prefix, StoredTable.keyCounts.end)
      case .renewals: OutageProtectedRenewableKeys.range
      case .code: (StoredTable.namespaceCode.prefix, StoredTable.namespaceCode.end)
      case .garbage: (StoredTable.garbageQueues.prefix + [0], StoredTable.garbageQueues.end)
      }
    }

    func namespace(of key: Bytes) -> Bytes? {
      switch self {
      case .keys: Bytes(key.dropFirst(StoredTable.prefixBytes))
      case .renewals: KeyLayout.splitNamespace(OutageProtectedRenewableKeys.storedKey(in: key))?.namespace
      case .code, .garbage: KeyLayout.splitNamespace(key)?.namespace
      }
    }
  }

  /// Returns the key with which to go on, which is never empty; nil at the end.
  func advance(from start: Bytes, in keyspace: inout Keyspace) -> Bytes? {
    var (cursor, steps) = (start, 0)
    for part in Part.allCases where LexicographicMemberOrder.precedes(cursor, part.range.upper) {
      if LexicographicMemberOrder.precedes(cursor, part.range.lower) { cursor = part.range.lower }
      if part == .garbage, keyspace.legacyGarbage.exists(in: keyspace.backend) { return cursor }
      while let key = Self.firstKey(from: cursor, to: part.range.upper, in: keyspace.backend) {
        guard steps < Self.stepsMax else { return cursor }
        steps += 2
        guard let name = part.namespace(of: key) else {
          cursor = key + [0]
          continue
        }
        if claims[name]?.state == .moved {
          guard part != .garbage else { return cursor }
          steps += remove(part, of: name, at: key, from: &keyspace)
        }
        cursor = part == .code || part == .garbage ? Self.end(of: name, at: key) : key + [0]
      }
    }
    return nil
  }

  /// Returns the steps that this took.
  private func remove(_ part: Part, of name: Bytes, at key: Bytes, from keyspace: inout Keyspace) -> Int {
    switch part {
    case .keys:
      let count = keyspace.count(namespace: name)
      keyspace.command = "flushdb"
      keyspace.keepPages(in: name)
      keyspace.empty(name)
      return Self.namespaceSteps + min(count, Self.stepsMax)
    case .code:
      keyspace.removeCode(of: name)
      return Self.namespaceSteps
    case .renewals, .garbage:
      keyspace.backend.delete(key)
      return 1
    }
  }

  private static func end(of name: Bytes, at key: Bytes) -> Bytes {
    StoredTable(of: key).map { KeyLayout.range(of: name, in: $0).upper } ?? key + [0]
  }

  private static func firstKey(from lower: Bytes, to upper: Bytes, in backend: NodeBackend) -> Bytes? {
    var first: Bytes?
    backend.scan(from: lower, to: upper, upTo: 0) { key, _ in
      first = key
      return false
    }
    return first
  }
}
