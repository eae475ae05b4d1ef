import RaftCore
import RaftStore

/// The stored keys of blocks that this replica has found recently. With them, a lookup replaces a scan, which
/// costs several times as much.
///
/// A hint may be out of date, and other replicas have other hints. It only counts once the block's record
/// confirms it.
struct BlockHints: Sendable {
  private static let countMax = 8_192
  private static let keyBytesMax = 256

  /// The keys, in order.
  private var keys: [Bytes] = []

  /// Returns the first key of the same table that isn't less than `sought`.
  func key(for sought: Bytes, tableBytes: Int) -> Bytes? {
    let position = position(of: sought)
    guard position < keys.count, keys[position].count > tableBytes,
      keys[position][..<tableBytes] == sought[..<tableBytes]
    else { return nil }
    return keys[position]
  }

  /// Records the block that a scan from `sought` has found, and forgets those that it has shown to be gone.
  mutating func note(_ key: Bytes, for sought: Bytes) {
    guard key.count <= Self.keyBytesMax else { return }
    if keys.count >= Self.countMax { keys = [] }
    keys.replaceSubrange(position(of: sought)..<position(of: key + [0]), with: CollectionOfOne(key))
  }

  private func position(of key: Bytes) -> Int {
    var (low, high) = (0, keys.count)
    while low < high {
      let middle = (low + high) / 2
      if compare(keys[middle], key) < 0 { low = middle + 1 } else { high = middle }
    }
    return low
  }
}
