import RaftCore
import RaftStore

extension KeyValueMachine {
  /// The size up to which an answer is short, and the size that a listed key or a member is assumed to add.
  private static var shortAnswerBytes: Int { 128 << 10 }
  private static var itemBytes: Int { 64 }

  /// Returns whether the answer to a JSON client's query is likely to be short. It reads no long value and no member.
  package func expectsShortAnswer(to query: KeyValueQuery) -> Bool {
    var bytes = 0
    switch query {
    case .get(let namespace, let key), .lookup(let namespace, let key):
      bytes = estimatedBytes(at: KeyLayout.storedKey(namespace: namespace, key: key))
    case .page(let page):
      if let upper = page.upper, !page.lower.lexicographicallyPrecedes(upper) { break }
      let range = KeyLayout.range(of: page.namespace)
      var keys: [Bytes] = []
      keyspace.backend.scan(
        from: range.lower + page.lower, to: page.upper.map { range.lower + $0 } ?? range.upper, upTo: 0
      ) { stored, record in
        keys.append(stored)
        bytes += stored.count + Self.itemBytes + record.total / KeyPage.unwantedShare
        return keys.count < page.limit && bytes <= Self.shortAnswerBytes
      }
      for key in keys where page.hasValues && bytes <= Self.shortAnswerBytes {
        bytes += estimatedBytes(at: key)
      }
    case .namespacePage(_, let limit): return limit <= Self.shortAnswerBytes / Self.itemBytes
    case .position: break
    default: return false
    }
    return bytes <= Self.shortAnswerBytes
  }

  private func estimatedBytes(at stored: Bytes) -> Int {
    var (bytes, isCollection) = (0, false)
    keyspace.backend.lend(stored, upTo: StoredValue.headRange.count) { head, total in
      (bytes, isCollection) = (total, StoredValue.Header(borrowed: head)?.kind.isCollection == true)
    }
    guard isCollection else { return bytes }
    keyspace.backend.lend(stored) { record, _ in
      let collection = StoredValue(encoded: record.array).flatMap {
        StoredCollection($0, namespace: [], key: [])
      }
      bytes += min(collection?.count ?? 0, Self.shortAnswerBytes) * Self.itemBytes
    }
    return bytes
  }
}
