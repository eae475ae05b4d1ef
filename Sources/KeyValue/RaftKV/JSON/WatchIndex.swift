import RaftCore

/// An index of all clients' watches by their filters. Finding the watches that match a change takes time
/// proportional to the length of the key and the number of matches, however many other watches there are.
struct WatchIndex: Sendable {
  /// A watch of a client.
  struct Entry: Hashable, Sendable {
    /// The client's number on the node.
    var client: UInt64
    /// The watch's number on the client.
    var watch: UInt64
  }

  /// The watches by the hash of their filters. If two filters have the same hash, the only cost is an
  /// unnecessary query. The hash has a new seed in each process, so clients can't choose keys that collide.
  private var entries: [Int: [Entry]] = [:]
  /// The number of prefixes of each length.
  private var prefixCounts: [Int: Int] = [:]
  /// The lengths of the prefixes, in ascending order.
  private var prefixLengths: [Int] = []

  mutating func insert(_ entry: Entry, for filter: KeyFilter) {
    entries[Self.hash(filter), default: []].append(entry)
    guard filter.isPrefix else { return }
    prefixCounts[filter.key.count, default: 0] += 1
    if prefixCounts[filter.key.count] == 1 { prefixLengths = prefixCounts.keys.sorted() }
  }

  mutating func remove(_ entry: Entry, for filter: KeyFilter) {
    let hash = Self.hash(filter)
    guard let position = entries[hash]?.firstIndex(of: entry) else { return }
    entries[hash]?.remove(at: position)
    if entries[hash]?.isEmpty ?? false { entries[hash] = nil }
    guard filter.isPrefix, let count = prefixCounts[filter.key.count] else { return }
    prefixCounts[filter.key.count] = count > 1 ? count - 1 : nil
    if count == 1 { prefixLengths = prefixCounts.keys.sorted() }
  }

  /// Returns the watches for a key and for all of its prefixes.
  func entries(for key: Bytes, in namespace: Bytes) -> [Entry] {
    var found: [Entry] = []
    // The key is hashed once, and its prefixes on the way.
    var hasher = Self.hasher(for: namespace)
    var hashed = 0
    for length in prefixLengths {
      guard length <= key.count else { break }
      for byte in key[hashed..<length] { hasher.combine(byte) }
      hashed = length
      if let entries = entries[Self.finish(hasher, isPrefix: true)] { found += entries }
    }
    for byte in key[hashed...] { hasher.combine(byte) }
    if let entries = entries[Self.finish(hasher, isPrefix: false)] { found += entries }
    return found
  }

  private static func hash(_ filter: KeyFilter) -> Int {
    var hasher = hasher(for: filter.namespace)
    for byte in filter.key { hasher.combine(byte) }
    return finish(hasher, isPrefix: filter.isPrefix)
  }

  private static func hasher(for namespace: Bytes) -> Hasher {
    var hasher = Hasher()
    hasher.combine(namespace)
    return hasher
  }

  private static func finish(_ hasher: Hasher, isPrefix: Bool) -> Int {
    var hasher = hasher
    hasher.combine(isPrefix)
    return hasher.finalize()
  }
}
