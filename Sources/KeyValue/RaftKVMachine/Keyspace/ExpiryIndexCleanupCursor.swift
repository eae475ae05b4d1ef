import RaftCore

/// The replicated position of the sweep that removes the records of flushed keys from the ``ExpiryIndex``. The index is in the
/// order of time, so a flush can't remove them as one range. It needs feature level 10. One pass serves all flushed namespaces. From
/// level 11, it moves on whenever one of them works off its ``GarbageItem/flushedExpiries``.
///
/// Its record is the first of the index's table, so restoring a snapshot knows in time that it must keep such records. The value has
/// two masks (8 bytes each, little-endian), and the key in the index with which the sweep goes on.
struct ExpiryIndexCleanupCursor {
  static var key: Bytes { StoredTable.expiries.prefix }
  /// The size of the records from which one call reads no more.
  private static var bytesMax: Int { 1 << 20 }

  /// A bit for the hash of each namespace that this pass looks at, and for each that needs another pass. If a flush restarted the
  /// pass instead, frequent ones would keep it from ever reaching the end.
  private var current: UInt64 = 0
  private var next: UInt64 = 0
  private var position = ExpiryIndex.start

  private init() {}

  /// Reads the value of the record. Returns nil if it's invalid.
  init?(_ value: Bytes?) {
    guard let value, value.count > 16, StoredTable(of: value[16...]) == .expiries,
      value.count > 16 + StoredTable.prefixBytes
    else { return nil }
    (current, next, position) = (value.littleEndian(at: 0), value.littleEndian(at: 8), Bytes(value[16...]))
  }

  private func store(in backend: inout NodeBackend) {
    var value: Bytes = []
    for mask in [current, next] { value.append(littleEndian: mask) }
    backend.put(value + position, for: Self.key)
  }

  private static func bit(of namespace: Bytes) -> UInt64 { 1 << (ByteHash.hash(namespace, seed: 0) % 64) }

  /// Notes that the keys of a namespace are gone.
  static func add(_ namespace: Bytes, to store: inout Keyspace) {
    var isEmpty = true
    ExpiryIndex.scan(store.backend) { _, _ in
      isEmpty = false
      return false
    }
    guard !isEmpty else { return }
    var sweep = Self(store.backend.get(key)) ?? Self()
    sweep.current |= bit(of: namespace)
    if sweep.position != ExpiryIndex.start { sweep.next |= bit(of: namespace) }
    sweep.store(in: &store.backend)
    store.expiries.mayBeStale = true
    if store.rules.ownsGarbage {
      store.discard(GarbageItem(id: GarbageItem.flushedExpiries, namespace: namespace))
    }
  }

  /// Returns whether the index may still have records of a namespace's flushed keys.
  static func includes(_ namespace: Bytes, in backend: NodeBackend) -> Bool {
    Self(backend.get(key)).map { ($0.current | $0.next) & bit(of: namespace) != 0 } ?? false
  }

  /// Returns the next stale records in runs without any other between them, and the key with which to go on; nil at the end.
  /// A step reads three records, and looks up half as many keys.
  private func nextRuns(in store: borrowing Keyspace, steps: Int) -> (
    runs: [(lower: Bytes, keys: [Bytes])], rest: Bytes?
  ) {
    var records: [(key: Bytes, expiry: UInt64, stored: Bytes)] = []
    var hasMore = false
    ExpiryIndex.scan(store.backend, from: position) { expiry, stored in
      records.append((ExpiryIndex.key(at: expiry, of: stored), expiry, stored))
      hasMore = records.count >= 3 * steps || stored.count * records.count >= Self.bytesMax
      return !hasMore
    }
    var (runs, lookups) = ([(lower: position, keys: [Bytes]())], 0)
    var latest: (prefix: Bytes, isFlushed: Bool, isEmpty: Bool)?
    for (key, expiry, stored) in records {
      guard lookups < 3 * steps / 2 else { return (runs, key) }
      if latest.map({ stored.starts(with: $0.prefix) }) != true, let name = KeyLayout.splitNamespace(stored) {
        let isFlushed = current & Self.bit(of: name.namespace) != 0
        lookups += isFlushed ? 1 : 0
        let isEmpty = isFlushed && store.count(namespace: name.namespace) == 0
        latest = (Bytes(stored[..<name.rest.startIndex]), isFlushed, isEmpty)
      }
      let needsLookup = latest?.isFlushed == true && latest?.isEmpty == false
      lookups += needsLookup ? 1 : 0
      if needsLookup ? store.backend.summary(of: stored)?.0.due != expiry : latest?.isEmpty == true {
        runs[runs.count - 1].keys.append(key)
      } else if runs[runs.count - 1].keys.isEmpty {
        runs[runs.count - 1].lower = key + [0]
      } else {
        runs.append((key + [0], []))
      }
    }
    // If a pass ended only when it found no further record, steady writes of expiring keys would keep it going for good.
    return (runs, hasMore || !store.rules.ownsGarbage ? records.last.map { $0.key + [0] } : nil)
  }

  static func advance(_ store: inout Keyspace, steps: Int) {
    guard store.expiries.mayBeStale else { return }
    guard var sweep = Self(store.backend.get(key)) else {
      store.expiries.mayBeStale = false
      return
    }
    let (runs, rest) = sweep.nextRuns(in: store, steps: steps)
    for run in runs {
      // One range spares each later search for the next expiry a million tombstones.
      store.backend.delete(first: run.keys, from: run.lower)
      store.counts.indexBytes &-= run.keys.reduce(0) { $0 + $1.count }
    }
    if rest == nil { (sweep.current, sweep.next) = (sweep.next, 0) }
    sweep.position = rest ?? ExpiryIndex.start
    guard sweep.current == 0 else { return sweep.store(in: &store.backend) }
    store.backend.delete(key)
    store.expiries.mayBeStale = false
  }
}
