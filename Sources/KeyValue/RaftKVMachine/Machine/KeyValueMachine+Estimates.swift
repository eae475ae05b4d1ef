import RaftCore
import RaftStore

extension KeyValueMachine {
  /// Returns whether a JSON client's query reads so little that many such queries may run together.
  package func expectsShortAnswer(to query: KeyValueQuery) -> Bool {
    var allowance = QueryReadSizePrecheck(bytes: 128 << 10)
    return allowance.covers(query, in: keyspace)
  }

  /// Runs a read in the log, within a limit, although the node has found it short. Otherwise,
  /// another client makes the value huge, and every replica reads it a hundred times while all writes wait.
  mutating func perform(_ read: LoggedReadQuery, with userPermissions: UserPermissions?) -> KeyValueOutcome {
    var allowance = QueryReadSizePrecheck(
      bytes: keyspace.rules.hasBackpressure ? read.bytesMax : LoggedReadQuery.plainBytesMax)
    guard allowance.covers(read.query, in: keyspace) else { return .changed }
    isReadingInLog = true
    defer { isReadingInLog = false }
    return LoggedReadQuery.outcome(of: answer(read.query, checking: userPermissions))
  }
}

/// A limit on the records that a query would read. It adds up their sizes, and stops at the first one that doesn't fit.
private struct QueryReadSizePrecheck {
  /// The size that each record counts for beyond its bytes, which limits their number.
  private static let recordBytes = 64

  var bytes: Int

  private mutating func take(_ size: Int) -> Bool {
    bytes -= size + Self.recordBytes
    return bytes >= 0
  }

  mutating func covers(_ query: KeyValueQuery, in keyspace: borrowing Keyspace) -> Bool {
    switch query {
    case .get(let namespace, let key), .lookup(let namespace, let key):
      covers(valueAt: KeyLayout.storedKey(namespace: namespace, key: key), in: namespace, keyspace.backend)
    case .page(let page): covers(page, at: keyspace.time, keyspace.backend)
    case .namespacePage(_, let limit): limit <= bytes / Self.recordBytes
    case .position: true
    default: false
    }
  }

  private mutating func covers(_ page: PageQuery, at time: UInt64, _ backend: NodeBackend) -> Bool {
    if let upper = page.upper, !page.lower.lexicographicallyPrecedes(upper) { return true }
    let range = KeyLayout.range(of: page.namespace)
    var keys: [Bytes] = []
    backend.scan(
      from: range.lower + page.lower, to: page.upper.map { range.lower + $0 } ?? range.upper,
      upTo: StoredValue.headRange.count
    ) { stored, record in
      if StoredValue.Header(record.bytes)?.isExpired(at: time) == false { keys.append(stored) }
      // A page also reads the record after its last one.
      return take(stored.count + record.total / KeyPage.unwantedShare) && keys.count <= page.limit
    }
    guard bytes >= 0, page.hasValues else { return bytes >= 0 }
    return keys.prefix(page.limit).allSatisfy { covers(valueAt: $0, in: page.namespace, backend) }
  }

  private mutating func covers(valueAt stored: Bytes, in namespace: Bytes, _ backend: NodeBackend) -> Bool {
    var (size, isCollection) = (0, false)
    backend.lend(stored, upTo: StoredValue.headRange.count) { head, total in
      let header = StoredValue.Header(borrowed: head)
      (size, isCollection) = (total, header?.kind.isCollection == true)
      if header?.isPaged == true { size += PagedValueHead(record: head.array)?.count ?? 0 }
    }
    guard take(size), isCollection else { return bytes >= 0 }
    var value: StoredValue?
    backend.lend(stored) { record, _ in value = StoredValue(encoded: record.array) }
    guard let value, let collection = StoredCollection(value, namespace: namespace, key: Bytes()),
      collection.id != 0
    else { return true }
    guard collection.count <= bytes / Self.recordBytes else { return false }
    let prefix = StoredCollection.prefix(of: collection.id, in: namespace)
    backend.scan(from: prefix, to: prefix.afterAllWithPrefix, upTo: 0) { take($0.count + $1.total) }
    return bytes >= 0
  }
}
