import RaftCore
import RaftStore

/// Finds the block that contains a place. It remembers the keys of recent blocks as hints. With them, a lookup replaces
/// a scan, which costs several times as much.
///
/// Other replicas have other hints, so the caller can't tell whether one was used, and charges by the result alone.
/// Counter-example to charging on each of the two ways: one way lacks a charge. A follower restarts and loses its hints,
/// and is then the only replica that rejects a command.
struct LegacyRankBlockFinder: Sendable {
  private static let countMax = 8_192
  private static let keyBytesMax = 256

  /// The keys, in order. They may be out of date.
  private var keys: [Bytes] = []

  /// Returns the first block that doesn't end before a place.
  mutating func block(of place: Bytes, in set: StoredCollection, _ backend: borrowing NodeBackend)
    -> LegacyRankBlock?
  {
    let sought = set.stored(.blocks, place).array
    let usesHints = set.kind == .sortedSet
    if usesHints, let key = hint(for: sought, tableBytes: set.restOffset), let value = backend.get(key),
      let block = LegacyRankBlock(key: key, value: value, in: set), block.starts(before: place)
    {
      return block
    }
    var found: LegacyRankBlock?
    backend.scan(from: sought, to: set.stored(.blocks).array.afterAllWithPrefix) { key, value in
      found = LegacyRankBlock(key: key, value: value, in: set)
      return false
    }
    if usesHints, let found { note(found.key, for: sought) }
    return found
  }

  /// Returns the first key of the same table that isn't less than `sought`.
  private func hint(for sought: Bytes, tableBytes: Int) -> Bytes? {
    let position = position(of: sought)
    guard position < keys.count, keys[position].count > tableBytes,
      keys[position][..<tableBytes] == sought[..<tableBytes]
    else { return nil }
    return keys[position]
  }

  /// Records the block that a scan from `sought` has found, and forgets those that it has shown to be gone.
  private mutating func note(_ key: Bytes, for sought: Bytes) {
    guard key.count <= Self.keyBytesMax else { return }
    if keys.count >= Self.countMax { keys = [] }
    keys.replaceSubrange(position(of: sought)..<position(of: key + [0]), with: CollectionOfOne(key))
  }

  private func position(of key: Bytes) -> Int {
    keys.indices.partitionPoint { compare(keys[$0], key) >= 0 }
  }
}
