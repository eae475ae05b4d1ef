import RaftCore
import RaftStateMachine
import RaftStore

/// A key's value, with the time at which it was read.
public struct KeyFinding: Hashable, Sendable {
  /// The value; nil if the key is absent.
  package var value: StoredValue?
  /// The time of the log.
  package var time: UInt64

  /// The milliseconds until the key expires; nil if it doesn't.
  package var lifetime: UInt64? { value?.expiry.map { $0 - min($0, time) } }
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
  /// The ASCII characters at which keys are grouped, from the position ``prefixLength`` on. The page lists each group once, by
  /// its prefix, and skips its keys.
  package var delimiters: Bytes = []
  package var prefixLength = 0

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
  /// The prefixes of the groups in the page, each with its delimiter.
  package var prefixes: [Bytes] = []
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

  /// The number of groups that a read on the loop may skip. Each is a seek, which may wait for the disk.
  private static var briefPrefixesMax: Int { 32 }

  /// What a page has used of its limits.
  private struct Spent {
    var bytes = 0
    var expired = 0
    var units = 0
  }

  /// Reads the keys that a query asks for.
  ///
  /// - Complexity: O(log n + keys in the page), and O(log n) for each prefix.
  static func read(_ query: PageQuery, from store: Keyspace, noting reading: inout ReadOnlyQueryState)
    -> KeyPage
  {
    var page = KeyPage(index: store.revision)
    var (lower, spent) = (Bytes?.some(query.lower), Spent())
    while let start = lower, query.upper.map(start.lexicographicallyPrecedes) ?? true {
      guard !reading.isBrief || page.prefixes.count <= briefPrefixesMax else {
        reading.hasMetLongValue = true
        break
      }
      lower = page.extend(from: start, for: query, store, &reading, &spent)
    }
    return page
  }

  /// Adds keys until the page ends, or up to the next group. In that case, it returns the first key after the group.
  private mutating func extend(
    from lower: Bytes, for query: PageQuery, _ store: Keyspace, _ reading: inout ReadOnlyQueryState,
    _ spent: inout Spent
  ) -> Bytes? {
    let range = KeyLayout.range(of: query.namespace)
    var afterGroup: Bytes?
    store.backend.scan(
      from: range.lower + lower, to: query.upper.map { range.lower + $0 } ?? range.upper,
      upTo: query.hasValues ? Keyspace.eagerBytesMax : StoredValue.headRange.count
    ) { stored, record in
      let key = Bytes(stored[range.lower.count...])
      guard items.count + prefixes.count < query.limit, spent.bytes < query.bytesMax,
        spent.expired < Self.expiredMax, spent.units < WorkMeter.unitsMax
      else {
        next = key
        return false
      }
      guard let header = StoredValue.Header(record.bytes), !header.isExpired(at: store.time) else {
        spent.expired += 1
        return true
      }
      reading.note(header, of: record.bytes)
      if let prefix = query.group(of: key) {
        prefixes.append(prefix)
        (spent.bytes, afterGroup) = (spent.bytes + prefix.count, prefix.afterAllWithPrefix)
        return false
      }
      var whole = record.bytes
      let size = PagedValueHead(record: whole)?.count ?? record.total
      if query.hasValues, size > Keyspace.eagerBytesMax {
        reading.hasMetLongValue = reading.isBrief
        guard !reading.isBrief, ValueJSONRenderer.makeRoom(for: size, beside: spent.bytes, in: store.backend)
        else {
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
        value = ValueJSONRenderer.shown(
          value, namespace: query.namespace, key: key, units: &spent.units, store)
      }
      spent.bytes += key.count + max(value.payload.count, record.total / Self.unwantedShare)
      items.append(.init(key: key, value: value))
      return true
    }
    return afterGroup
  }

  /// Returns the page with only the keys that a user may read and that match a pattern, and the groups that may have such keys.
  package func filtered(for permissions: UserPermissions?, matching text: Bytes?) throws(CommandError) -> Self
  {
    var (page, meter) = (self, WorkMeter.forPermissions)
    let pattern = text.map { GlobPattern($0) }
    page.items = []
    for item in items {
      guard try pattern?.matches(item.key, charging: &meter) != false else { continue }
      do throws(PermissionDenial) {
        try permissions?.checkKey(item.key, .read, &meter)
        page.items.append(item)
      } catch {
        if error == .tooMuchWork { throw .tooMuchWork }
      }
    }
    page.prefixes.removeAll { permissions?.mayReadKeys(withPrefix: $0) == false }
    return page
  }
}

extension PageQuery {
  /// Returns the prefix of a key's group; nil if it is in none.
  fileprivate func group(of key: Bytes) -> Bytes? {
    guard !delimiters.isEmpty else { return nil }
    return key.dropFirst(prefixLength).firstIndex(where: delimiters.contains).map { Bytes(key[...$0]) }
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
