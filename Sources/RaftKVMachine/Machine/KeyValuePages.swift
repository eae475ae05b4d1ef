import RaftCore
import RaftStateMachine
import RaftStore

/// A key's value, with the time at which it was read.
public struct KeyFinding: Hashable, Sendable {
  /// The value; nil if the key is absent.
  package var value: StoredValue?
  /// The time of the log.
  package var time: UInt64
}

/// A request for a page of keys, in the order of their bytes.
public struct PageQuery: Hashable, Sendable {
  package var namespace: Bytes
  /// The first key of the range.
  package var lower: Bytes
  /// The end of the range, exclusive; nil for no end.
  package var upper: Bytes?
  /// The maximum number of keys in the page.
  package var limit: Int
  /// The size limit in bytes. Once the keys and values reach it, the page ends.
  package var bytesMax: Int
  /// Whether the page includes values.
  package var hasValues: Bool

  /// Creates a request for keys.
  package init(
    namespace: Bytes, from lower: Bytes, to upper: Bytes?, limit: Int, bytesMax: Int, hasValues: Bool = true
  ) {
    self.namespace = namespace
    self.lower = lower
    self.upper = upper
    self.limit = limit
    self.bytesMax = bytesMax
    self.hasValues = hasValues
  }
}

/// A page of keys, in the order of their bytes.
public struct KeyPage: Hashable, Sendable {
  /// A key and its value.
  package struct Item: Hashable, Sendable {
    package var key: Bytes
    /// The value; without its payload if the request didn't ask for values.
    package var value: StoredValue
  }

  /// The keys in the page.
  package var items: [Item] = []
  /// The first key after the page; nil at the end of the range.
  package var next: Bytes?
  /// The revision of the data.
  package var index: UInt64
}

/// A page of namespaces, in the order of their bytes.
public struct NamespacePage: Hashable, Sendable {
  /// The names in the page.
  package var names: [Bytes] = []
  /// The first name after the page; nil at the end.
  package var next: Bytes?
}

extension KeyPage {
  /// The share of its size that an omitted value still counts for, because the store may have to read it
  /// anyway.
  static var unwantedShare: Int { 16 }

  /// The number of expired keys that a page skips before it ends early.
  private static var expiredMax: Int { 1_000 }

  /// Reads the keys that a query asks for.
  ///
  /// - Complexity: O(log n + keys in the page).
  static func read(_ query: PageQuery, from store: Keyspace, noting reading: inout ReadOnlyQueryState)
    -> KeyPage
  {
    var page = KeyPage(index: store.revision)
    if let upper = query.upper, !query.lower.lexicographicallyPrecedes(upper) { return page }
    let range = KeyLayout.range(of: query.namespace)
    var (bytes, expired, units) = (0, 0, 0)
    store.backend.scan(
      from: range.lower + query.lower, to: query.upper.map { range.lower + $0 } ?? range.upper,
      upTo: query.hasValues ? Keyspace.eagerBytesMax : StoredValue.headRange.count
    ) { stored, record in
      let key = Bytes(stored[range.lower.count...])
      guard page.items.count < query.limit, bytes < query.bytesMax, expired < Self.expiredMax,
        units < WorkMeter.unitsMax
      else {
        page.next = key
        return false
      }
      guard let header = StoredValue.Header(record.bytes), !header.isExpired(at: store.time) else {
        expired += 1
        return true
      }
      reading.note(header, of: record.bytes)
      var whole = record.bytes
      let size = PagedValueHead(record: whole)?.count ?? record.total
      if query.hasValues, size > Keyspace.eagerBytesMax {
        reading.hasMetLongValue = reading.isBrief
        guard !reading.isBrief, ValueJSONRenderer.makeRoom(for: size, beside: bytes, in: store.backend) else {
          return false
        }
        whole = store.backend.get(stored) ?? whole
      }
      var value = StoredValue(
        kind: header.kind, payload: query.hasValues ? Bytes(whole[header.length...]) : [],
        expiry: header.expiry, version: header.version)
      if query.hasValues, let paged = PagedValueHead(record: record.bytes) {
        value = paged.value(in: query.namespace, store.backend)
      } else if query.hasValues, header.kind.isCollection {
        value = ValueJSONRenderer.shown(value, namespace: query.namespace, key: key, units: &units, store)
      }
      bytes += key.count + max(value.payload.count, record.total / Self.unwantedShare)
      page.items.append(.init(key: key, value: value))
      return true
    }
    return page
  }
}

extension NamespacePage {
  /// Reads up to `limit` namespaces that have keys, starting from `lower`.
  static func read(from lower: Bytes, limit: Int, in backend: NodeBackend) -> NamespacePage {
    let names = NamespaceKeyCounts.names(from: lower, limit: min(limit, .max - 1) + 1, in: backend)
    return names.count > limit
      ? NamespacePage(names: names.dropLast(), next: names.last) : NamespacePage(names: names)
  }
}
