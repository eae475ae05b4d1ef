import RaftCore

/// Statistics that a replica keeps about its data, so that it can report them at once. No command depends on
/// them.
struct KeyspaceCounts: Hashable, Sendable {
  /// The size of all keys and values in bytes, as stored.
  private(set) var bytes = 0
  /// The number of all keys.
  fileprivate(set) var keys = 0
  /// The number of keys with an expiry in each numbered database.
  private(set) var expiring = [Int](repeating: 0, count: CommandTable.databases)
  /// The number of keys that have expired since the node started.
  var expired: UInt64 = 0
  /// The number of changes to keys since the node started.
  var changes: UInt64 = 0

  /// Counts a new key and its value.
  mutating func add(_ stored: Bytes, _ valueBytes: Int, expires: Bool, in namespace: Bytes) {
    bytes &+= stored.count + valueBytes
    keys &+= 1
    if expires { change(namespace, by: 1) }
  }

  /// Subtracts a key and its value.
  mutating func remove(_ stored: Bytes, _ valueBytes: Int, expires: Bool, in namespace: Bytes) {
    bytes &-= stored.count + valueBytes
    keys &-= 1
    if expires { change(namespace, by: -1) }
  }

  /// Counts a change in the size of a collection's member.
  mutating func change(bytes change: Int) { bytes &+= change }

  /// Subtracts all keys of a namespace. If their size is unknown, because they were removed without reading
  /// them, each counts as an average key.
  mutating func clear(_ namespace: Bytes, keys count: Int, bytes cleared: Int?) {
    bytes &-= cleared ?? bytes / max(keys, 1) * min(count, keys)
    keys &-= count
    if let database = CommandTable.database(of: namespace) { expiring[database] = 0 }
  }

  /// Subtracts all keys.
  mutating func clear() {
    let (expired, changes) = (expired, changes)
    self = KeyspaceCounts()
    (self.expired, self.changes) = (expired, changes)
  }

  private mutating func change(_ namespace: Bytes, by change: Int) {
    if let database = CommandTable.database(of: namespace) { expiring[database] &+= change }
  }
}

// MARK: - In the store of a node

extension KeyspaceCounts {
  /// Replaces `numbers` with the statistics to store alongside the data at `time`, and reuses its memory.
  func write(into numbers: inout [Int], at time: UInt64) {
    if !numbers.dropFirst(3).elementsEqual(expiring) { numbers = [0, 0, 0] + expiring }
    (numbers[0], numbers[1], numbers[2]) = (Int(truncatingIfNeeded: time), bytes, keys)
  }

  /// Reads the output of ``write(into:at:)``. Returns nil if the data has changed since then.
  ///
  /// Counter-example: an older version, which stores no statistics, runs for a day on data from this version.
  /// Without the time check, the next start would use the previous day's statistics.
  init?(_ numbers: [Int], at time: UInt64) {
    guard numbers.count == 3 + CommandTable.databases, numbers[0] == Int(truncatingIfNeeded: time) else {
      return nil
    }
    (bytes, keys) = (numbers[1], numbers[2])
    expiring = Array(numbers[3...])
  }
}

extension CommandTable {
  /// Returns the database number of a namespace, or nil if it has none.
  static func database(of namespace: Bytes) -> Int? {
    guard namespace.count <= 7 else { return nil }
    return (0..<databases).first { namespaces[$0] == namespace }
  }

  private static let namespaces = (0..<databases).map { namespace(ofDatabase: $0) }
}

extension Keyspace {
  /// Counts a pair that was restored directly into the backend.
  mutating func count(restored key: Bytes, _ value: Bytes) {
    if KeyLayout.isMember(key) { counts.change(bytes: key.count + value.count) }
    guard KeyLayout.isUserData(key) else { return }
    let expires = StoredValue.Header(value)?.expiry != nil
    counts.add(key, value.count, expires: expires, in: expires ? KeyLayout.split(key)?.namespace ?? [] : [])
  }

  /// Counts data stored by an older version. The expiry counts are exact, and `bytes` is the store's
  /// estimate.
  mutating func recount(bytes: Int) {
    var counts = KeyspaceCounts()
    let range = KeyLayout.expiries
    backend.scan(from: range.lower, to: range.upper) { key, _ in
      guard let stored = KeyLayout.splitExpiryKey(key)?.stored, let name = KeyLayout.split(stored) else {
        return true
      }
      counts.add([], 0, expires: true, in: name.namespace)
      return true
    }
    counts.add([], bytes, expires: false, in: [])
    counts.keys = namespaces.reduce(0) { $0 + count(namespace: $1) }
    self.counts = counts
  }
}

// MARK: - Reporting

/// Statistics that a node has without scanning its data.
public struct KeyspaceFigures: Hashable, Sendable {
  /// A numbered database.
  public struct Database: Hashable, Sendable {
    /// The number.
    public var number: Int
    /// The number of keys, including expired ones that are not removed yet.
    public var keys: Int
    /// The number of keys with an expiry.
    public var expiring: Int
  }

  /// The databases that have keys.
  public var databases: [Database] = []
  /// The number of keys that have expired since the node started.
  public var expired: UInt64 = 0
  /// The number of changes to keys since the node started.
  public var changes: UInt64 = 0
  /// The number of keys in all namespaces, including expired ones that are not removed yet.
  public var keys = 0
}

extension Keyspace {
  var figures: KeyspaceFigures {
    let databases = (0..<CommandTable.databases).compactMap { number -> KeyspaceFigures.Database? in
      let keys = CommandTable.namespace(ofDatabase: number).map { count(namespace: $0) } ?? 0
      return keys == 0 ? nil : .init(number: number, keys: keys, expiring: counts.expiring[number])
    }
    return KeyspaceFigures(
      databases: databases, expired: counts.expired, changes: counts.changes, keys: counts.keys)
  }
}
