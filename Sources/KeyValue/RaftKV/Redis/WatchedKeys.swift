import RaftCore

/// The keys that a client watches, without duplicates.
struct WatchedKeys: Sendable {
  /// The keys, each with the version in which the client first saw it.
  private(set) var keys: [WatchedKey] = []
  /// The same keys without their versions. Searching the list for each new key would take quadratic time.
  private var names: Set<WatchedKey> = []
  /// The memory use in bytes.
  private(set) var bytes = 0

  var count: Int { keys.count }

  mutating func removeAll() { self = WatchedKeys() }

  /// Adds keys. If a key is already watched, it keeps its first version.
  mutating func add(_ seen: [WatchedKey]) {
    for key in seen {
      let name = WatchedKey(namespace: key.namespace, key: key.key, version: 0)
      guard names.insert(name).inserted else { continue }
      keys.append(key)
      bytes += key.key.count + key.namespace.count + Self.overheadBytes
    }
  }

  /// The memory that a key takes in addition to its bytes. It covers two entries of 24 bytes, a slot in the
  /// set, and the headers of its arrays.
  private static let overheadBytes = 160
}
