import RaftCore

/// The keys whose owners keep renewing them. An outage doesn't count towards their lifetime, because nobody can renew a key
/// then. Otherwise, every living service would vanish at the moment at which the cluster recovers.
///
/// While any key can expire, the leader advances the log's time twice a second, so a longer gap in that time is an outage.
///
/// A record in ``StoredTable/settings`` names a key after its hash (8 bytes), and holds the version that is renewable (8 bytes, little-endian). Any other
/// write makes it obsolete. Only commands of feature level 9 add records, and a new value for a constant needs a new level.
struct OutageProtectedRenewableKeys: Sendable {
  static var level: UInt8 { 9 }
  /// The shortest gap that is an outage, in milliseconds.
  static var outageMin: UInt64 { 1_000 }
  /// The part of a gap that still counts. Otherwise, no key would ever expire on a cluster whose ticks are slow.
  private static var countedTime: UInt64 { 250 }
  /// The number of records that are read at once.
  private static var pageCount: Int { 64 }
  /// The size of the keys and values that are rewritten after one outage.
  private static var bytesMax: Int { 16 << 20 }

  private static let prefix = StoredTable.settings.prefix + [0xFC]
  private static let end = StoredTable.settings.prefix + [0xFD]

  /// False only if there are no records. It saves a scan at each command of an idle cluster.
  private var mayHaveRecords = true

  static var range: (lower: Bytes, upper: Bytes) { (prefix, end) }
  static func storedKey(in record: Bytes) -> Bytes { Bytes(record.dropFirst(prefix.count + 8)) }
  static func isRecord(_ key: Bytes) -> Bool { key.starts(with: prefix) }

  private static func record(of stored: Bytes) -> Bytes {
    var record = prefix
    record.append(littleEndian: ByteHash.hash(stored, seed: 0))
    return record + stored
  }

  /// Whether the value of a stored key was put as renewable.
  static func contain(_ stored: Bytes, with header: StoredValue.Header, in backend: borrowing NodeBackend)
    -> Bool
  {
    header.version == backend.number(at: record(of: stored))
  }

  /// Notes that the running command has put a renewable key. It also checks the next two records, so that obsolete ones don't
  /// pile up. The hash makes those a random sample, even if each new name is the highest.
  ///
  /// - Parameter meter: The budget for those checks, which end when it is used up.
  mutating func add(_ key: Bytes, in namespace: Bytes, to store: inout Keyspace, _ meter: inout WorkMeter) {
    let record = Self.record(of: KeyLayout.storedKey(namespace: namespace, key: key))
    store.backend.put(number: store.revision, for: record)
    mayHaveRecords = true
    var next = Self.records(from: record + [0], limit: 2, store)
    if next.count < 2 { next += Self.records(from: Self.prefix, limit: 1, store) }
    for other in next { _ = try? Self.check(other, in: &store, &meter) }
  }

  /// Postpones the expiries by an outage. Call it before the time advances. Versions stay, and watches see no change.
  ///
  /// The work has a fixed budget of its own, and the keys beyond it expire as usual. With the command's budget, the first write
  /// after an outage would fail. With a larger one, this work could delay the next tick enough to look like another outage.
  mutating func outlast(_ outage: UInt64, in store: inout Keyspace) {
    guard mayHaveRecords else { return }
    var page = Self.records(from: Self.prefix, limit: Self.pageCount, store)
    mayHaveRecords = !page.isEmpty
    var meter = WorkMeter()
    var bytes = 0
    while let last = page.last, !meter.hasRefused {
      for record in page {
        guard let (stored, size) = try? Self.check(record, in: &store, &meter), bytes + size <= Self.bytesMax
        else { continue }
        bytes += size
        store.postponeExpiry(of: stored, by: outage - Self.countedTime)
      }
      page = Self.records(from: last + [0], limit: Self.pageCount, store)
    }
  }

  private static func records(from lower: Bytes, limit: Int, _ store: borrowing Keyspace) -> [Bytes] {
    var found: [Bytes] = []
    store.backend.scan(from: lower, to: end) { key, _ in
      found.append(key)
      return found.count < limit
    }
    return found
  }

  /// Returns the stored key that a record names, and its size with its value. If the record is obsolete, it removes that, and
  /// returns nil. The charge includes one change.
  private static func check(_ record: Bytes, in store: inout Keyspace, _ meter: inout WorkMeter)
    throws(CommandError) -> (Bytes, Int)?
  {
    try meter.charge(WorkMeter.visitUnits + WorkMeter.lookupUnits + WorkMeter.changeUnits + record.count)
    let stored = storedKey(in: record)
    let head = StoredTable(of: stored) == .values ? store.backend.head(of: stored) : nil
    // A disk-backed node has loaded the whole value. If that uses up the budget, it ends the next check.
    try? meter.charge(head?.1 ?? 0)
    if let (header, size) = head, header.version == store.backend.number(at: record),
      !header.kind.isCollection
    {
      if header.expiry ?? 0 > store.time { return (stored, stored.count + size) }
      // Without its record, an expired key that isn't removed yet would get versions.
      if store.rules.sparesLeases, header.expiry != nil { return nil }
    }
    store.backend.delete(record)
    return nil
  }
}
