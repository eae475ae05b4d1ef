import RaftCore
import RaftStore

/// Statistics that a replica keeps about its data, so that it can report them at once. No command depends on
/// them.
struct KeyspaceStatistics: Hashable, Sendable {
  /// The size of all keys and values in bytes, as stored.
  private(set) var bytes = 0
  /// The size of the records that are derived from the keys: the ``ExpiryIndex`` and the ``NamespaceKeyCounts``.
  /// Counter-example to leaving them out: an expiry repeats its key, so long keys with tiny values fill the disks at half
  /// of the limit.
  var indexBytes = 0
  /// The number of all keys.
  private(set) var keys = 0
  /// The size of the keys and values in each numbered database, without the members of collections.
  private var databaseBytes = InlineArrayOfFour(repeating: InlineArrayOfFour(repeating: 0))
  /// The same size for all other namespaces together, and their number of keys.
  private var namedBytes = 0
  private var namedKeys = 0
  /// The number of keys with an expiry in each numbered database.
  var expiring: [Int] { (0..<NumberedDatabases.count).map { databaseExpiring[$0 / 4][$0 % 4] } }
  /// The same numbers without an array, because each mark of the undo log copies the statistics.
  private var databaseExpiring = InlineArrayOfFour(repeating: InlineArrayOfFour(repeating: 0))
  /// The number of keys that have expired since the node started.
  var expired: UInt64 = 0
  /// The number of keys that were evicted since the node started.
  var evicted: UInt64 = 0
  /// The number of changes to keys since the node started.
  var changes: UInt64 = 0

  /// The size of the data with its indexes.
  var totalBytes: Int { bytes &+ indexBytes }

  /// The size of all keys and values without the members of collections.
  var valueBytes: Int {
    (0..<NumberedDatabases.count).reduce(namedBytes) { $0 &+ databaseBytes[$1 / 4][$1 % 4] }
  }

  /// Counts a new key and its value.
  mutating func add(_ stored: some ByteString, _ valueBytes: Int, expires: Bool, in namespace: Bytes) {
    change(namespace, keys: 1, bytes: stored.count + valueBytes, expiring: expires ? 1 : 0)
  }

  /// Subtracts a key and its value.
  mutating func remove(_ stored: some ByteString, _ valueBytes: Int, expires: Bool, in namespace: Bytes) {
    change(namespace, keys: -1, bytes: -stored.count - valueBytes, expiring: expires ? -1 : 0)
  }

  /// Counts a change in the size of a collection's member, or of versions. The total may have started as an estimate.
  mutating func change(bytes change: Int) { bytes = max(bytes &+ change, 0) }

  /// Returns the size of a namespace with some number of keys; nil if it shares its count with other namespaces.
  ///
  /// Counter-example to taking their average then: a cache of long values is cleared every day, next to many short keys.
  /// Most of its size stays counted, until the short keys are evicted from a nearly empty node.
  func bytes(of namespace: Bytes, keys count: Int) -> Int? {
    NumberedDatabases.number(of: namespace).map { databaseBytes[$0 / 4][$0 % 4] }
      ?? (count >= namedKeys ? namedBytes : nil)
  }

  /// Subtracts all keys of a namespace, and their size.
  mutating func clear(_ namespace: Bytes, keys count: Int, bytes size: Int) {
    let expiring = NumberedDatabases.number(of: namespace).map { self.expiring[$0] } ?? 0
    change(namespace, keys: -count, bytes: -size, expiring: -expiring)
  }

  /// Subtracts all keys.
  mutating func clear() {
    let before = self
    self = KeyspaceStatistics()
    (expired, evicted, changes) = (before.expired, before.evicted, before.changes)
  }

  /// Counts changes in the keys of a namespace, in their stored size, and in the number of those that expire.
  mutating func change(_ namespace: Bytes, keys: Int, bytes: Int, expiring: Int) {
    guard keys != 0 || bytes != 0 || expiring != 0 else { return }
    self.bytes &+= bytes
    self.keys &+= keys
    guard let database = NumberedDatabases.number(of: namespace) else {
      namedBytes &+= bytes
      namedKeys &+= keys
      return
    }
    databaseBytes[database / 4][database % 4] &+= bytes
    if expiring != 0 { databaseExpiring[database / 4][database % 4] &+= expiring }
  }
}

// MARK: - In the store of a node

extension KeyspaceStatistics {
  private static let numberCount = 5 + 2 * NumberedDatabases.count

  /// Replaces `numbers` with the statistics to store alongside the data at `time`, and reuses its memory.
  func write(into numbers: inout [Int], at time: UInt64) {
    if numbers.count != Self.numberCount { numbers = [Int](repeating: 0, count: Self.numberCount) }
    numbers.withUnsafeMutableBufferPointer { numbers in
      (numbers[0], numbers[1], numbers[2]) = (Int(truncatingIfNeeded: time), bytes, keys)
      (numbers[3], numbers[4]) = (namedBytes, namedKeys)
      for row in 0..<4 {
        let (expiring, bytes) = (databaseExpiring[row], databaseBytes[row])
        for column in 0..<4 {
          let place = 5 + 2 * (4 * row + column)
          (numbers[place], numbers[place + 1]) = (expiring[column], bytes[column])
        }
      }
    }
  }

  /// Reads the output of ``write(into:at:)``. Returns nil if the data has changed since then.
  ///
  /// Counter-example: an older version, which stores no statistics, runs for a day on data from this version.
  /// Without the time check, the next start would use the previous day's statistics.
  init?(_ numbers: [Int], at time: UInt64) {
    guard numbers.count == Self.numberCount, numbers[0] == Int(truncatingIfNeeded: time) else {
      return nil
    }
    (bytes, keys, namedBytes, namedKeys) = (numbers[1], numbers[2], numbers[3], numbers[4])
    for database in 0..<NumberedDatabases.count {
      databaseExpiring[database / 4][database % 4] = numbers[5 + 2 * database]
      databaseBytes[database / 4][database % 4] = numbers[6 + 2 * database]
    }
  }
}

extension KeyspaceStatistics {
  /// Counts a pair that was restored directly into the backend.
  mutating func count(restored key: Bytes, _ value: Bytes) {
    count(key, head: value, valueBytes: value.count)
  }

  private mutating func count(_ key: Bytes, head: Bytes, valueBytes: Int) {
    let table = StoredTable(of: key)
    if table == .members || table == .versions && VersionLayout.isCounted(key) {
      change(bytes: key.count + valueBytes)
    }
    if table == .keyCounts { indexBytes &+= key.count + valueBytes }
    guard table == .values else { return }
    if ExpiryIndex.time(of: head) != nil { indexBytes &+= ExpiryIndex.recordBytes(of: key) }
    let expires = StoredValue.Header(head)?.expiry != nil
    add(key, valueBytes, expires: expires, in: KeyLayout.splitNamespace(key)?.namespace ?? [])
  }

  /// Returns the ``indexBytes`` by reading the indexes. Up to version 0.5, they weren't counted.
  static func measureIndexes(in backend: NodeBackend) -> Int {
    var bytes = 0
    backend.scan(from: ExpiryIndex.start, to: StoredTable.keyCounts.end, upTo: 0) { key, value in
      bytes += key.count + value.total
      return true
    }
    return bytes
  }

  /// Mends the size of the namespaces without a number. Up to version 0.4, clearing one of them could leave its size
  /// counted for good.
  ///
  /// A start must be quick. If they are large, they are therefore only read if both the files and a sample suggest that
  /// half of their counted size isn't there.
  mutating func recountNamed(in backend: NodeBackend, fileBytes: Int) {
    guard namedKeys != 0 || namedBytes != 0, namedKeys <= 20_000 || bytes > 2 * fileBytes else { return }
    var found = Self.measureNamed(in: backend, budget: Self.startBudget)
    if found.keys < namedKeys {
      guard bytes > 2 * fileBytes, namedBytes / namedKeys > 2 * found.bytes / max(found.keys, 1) else {
        return
      }
      found = Self.measureNamed(in: backend, budget: .max)
    }
    change(bytes: found.bytes - namedBytes)
    namedBytes = found.bytes
  }

  private static func measureNamed(in backend: NodeBackend, budget: Int) -> (keys: Int, bytes: Int) {
    var (found, budget) = ((keys: 0, bytes: 0), budget)
    let names = NamespaceKeyCounts.names(limit: budget / recordCost, in: backend)
    for namespace in names where budget > 0 && NumberedDatabases.number(of: namespace) == nil {
      let part = measure(namespace, in: backend, &budget)
      found = (found.keys + part.keys, found.bytes + part.bytes)
    }
    return found
  }

  /// The part of a scan's budget that each key takes beyond its bytes.
  private static let recordCost = 256
  /// The budget of a scan that delays a node's start.
  private static let startBudget = 64 << 20

  /// Returns the number and size of the first keys of a namespace, as many as a budget of bytes covers.
  private static func measure(_ namespace: Bytes, in backend: NodeBackend, _ budget: inout Int) -> (
    keys: Int, bytes: Int
  ) {
    let range = KeyLayout.range(of: namespace)
    var found = (keys: 0, bytes: 0)
    backend.scan(from: range.lower, to: range.upper, upTo: 0) { stored, value in
      found = (found.keys + 1, found.bytes + stored.count + value.total)
      budget -= stored.count + value.total + recordCost
      return budget > 0
    }
    return found
  }

  /// Returns the size of a namespace by reading it. Applying must be bounded, so beyond 512 MiB or two million keys, the
  /// other keys count as the average of those.
  func measure(_ namespace: Bytes, keys count: Int, in backend: NodeBackend) -> Int {
    var budget = 512 << 20
    let found = Self.measure(namespace, in: backend, &budget)
    return min(
      found.bytes + max(count - found.keys, 0) * (found.bytes / max(found.keys, 1)), max(namedBytes, 0))
  }

  /// Counts data that was stored without its counts. Returns nil if reading it would delay the start.
  ///
  /// Counter-example to estimating always: a node restarts before its first command, and counts the size of its files as
  /// data for good.
  init?(reading backend: NodeBackend) {
    var (counts, budget) = (KeyspaceStatistics(), Self.startBudget)
    for table in [StoredTable.values, .keyCounts, .members, .versions] {
      backend.scan(from: table.prefix, to: table.end, upTo: StoredValue.headRange.count) { stored, value in
        counts.count(stored, head: value.bytes, valueBytes: value.total)
        budget -= stored.count + value.total + Self.recordCost
        return budget > 0
      }
    }
    guard budget > 0 else { return nil }
    if backend.size(of: ExpiryIndexCleanupCursor.key) != nil {
      counts.indexBytes = Self.measureIndexes(in: backend)
    }
    self = counts
  }

  /// Counts data stored by an older version. The expiry counts are exact, and `bytes` is the store's
  /// estimate.
  init(estimating backend: NodeBackend, bytes: Int) {
    var counts = KeyspaceStatistics()
    counts.indexBytes = Self.measureIndexes(in: backend)
    let bytes = max(bytes - counts.indexBytes, 0)
    ExpiryIndex.scan(backend) { _, stored in
      if let name = KeyLayout.split(stored) { counts.change(name.namespace, keys: 0, bytes: 0, expiring: 1) }
      return true
    }
    let all = NamespaceKeyCounts.names(limit: .max, in: backend).map {
      (namespace: $0, keys: NamespaceKeyCounts.count(of: $0, in: backend))
    }
    let average = bytes / max(all.reduce(0) { $0 + $1.keys }, 1)
    for (namespace, keys) in all { counts.change(namespace, keys: keys, bytes: keys * average, expiring: 0) }
    counts.change(bytes: bytes - counts.bytes)
    self = counts
  }
}

// MARK: - Reporting

/// Statistics that a node has without scanning its data.
public struct KeyspaceFigures: Hashable, Sendable {
  /// A numbered database.
  package struct Database: Hashable, Sendable {
    /// The number.
    package var number: Int
    /// The number of keys, including expired ones that are not removed yet.
    package var keys: Int
    /// The number of keys with an expiry.
    package var expiring: Int
  }

  /// The databases that have keys.
  package var databases: [Database] = []
  /// The number of keys that have expired since the node started.
  package var expired: UInt64 = 0
  /// The number of changes to keys since the node started.
  package var changes: UInt64 = 0
  /// The number of keys in all namespaces, including expired ones that are not removed yet.
  package var keys = 0
  /// The number of keys that were evicted since the node started.
  package var evicted: UInt64 = 0
  /// The settings of the cluster.
  package var settings = ClusterSettings()
  /// The namespaces with settings, and some others whose size is known.
  package var namespaces: [NamespaceRecord] = []
  package var activity = NamespaceEventCounters()
  /// The number of keys in each namespace that has an owner.
  package var ownedKeys: [Bytes: Int] = [:]
  /// The size of all data, counted as that of a namespace is.
  package var bytes = 0
  package var claims = NamespaceClaims()

  /// The figures of a node that has no data yet.
  package static var unknown: Self { Self() }

  /// Returns the record of a namespace, if it has one.
  package func record(of namespace: Bytes) -> NamespaceRecord? { namespaces.first { $0.name == namespace } }
}
