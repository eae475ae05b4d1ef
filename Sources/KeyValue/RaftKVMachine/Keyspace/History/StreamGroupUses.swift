import RaftCore

/// The revisions at which commands last used the consumer groups of streams. Like the ``ChangeHistory``, it isn't replicated.
struct StreamGroupUses: Sendable {
  /// The size of each of the two generations, and what a stream counts for besides its key.
  private static var bytesMax: Int { 1 << 20 }
  private static var entryBytes: Int { 64 }

  private var recent: [Bytes: UInt64] = [:]
  private var recentBytes = 0
  private var older: [Bytes: UInt64] = [:]
  /// The highest revision in ``older``, and the highest that is forgotten.
  private var olderThrough: UInt64 = 0
  private var forgottenThrough: UInt64 = 0

  mutating func note(_ key: some ByteString, in namespace: Bytes, at revision: UInt64) {
    var stored = Bytes()
    KeyLayout.lend(key, in: namespace) { stored = $0.array }
    guard recent.updateValue(revision, forKey: stored) == nil else { return }
    recentBytes += stored.count + Self.entryBytes
    guard recentBytes > Self.bytesMax else { return }
    (older, forgottenThrough, olderThrough) = (recent, olderThrough, revision)
    (recent, recentBytes) = ([:], 0)
  }

  /// Returns the streams that were used from a position on, in no order; nil if some may be forgotten.
  func streams(withPrefix prefix: Bytes, from start: HistoryPosition) -> [ChangedKey]? {
    guard start.index > forgottenThrough else { return nil }
    return [older, recent].joined().filter { $0.value >= start.index && $0.key.starts(with: prefix) }.map {
      ChangedKey(
        name: Bytes($0.key.dropFirst(prefix.count)),
        position: $0.value == start.index ? start : HistoryPosition(index: $0.value))
    }
  }
}
