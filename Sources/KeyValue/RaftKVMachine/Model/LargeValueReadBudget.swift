import RaftCore

/// The limit on how often one log entry, or one batch of reads, may reread long values.
///
/// A command pays for the bytes that it uses, but a database loads a value as a whole, unless it's cached.
/// Counter-example to having no limit: EXISTS names a key of 32 MiB 25,000 times. Every replica reads 800 GB.
struct LargeValueReadBudget: Hashable, Sendable {
  /// The size from which reading a value counts.
  static let longBytes = 16 << 10
  /// The size of the values that are assumed to stay cached. It can't depend on a node's store or options,
  /// because all replicas must reject the same commands.
  private static let cachedBytes = 24 << 20

  private var keys: Set<Bytes> = []
  private(set) var loadedBytes = 0
  private(set) var reloadedBytes = 0

  /// Counts a read, and returns whether it's within the limit. The first read of a key is free, so that a command
  /// can list or delete many long values.
  @inline(__always)
  mutating func admit(_ key: @autoclosure () -> Bytes, bytes: Int, reloadedMax: Int) -> Bool {
    bytes < Self.longBytes || admit(long: key(), bytes: bytes, reloadedMax: reloadedMax)
  }

  private mutating func admit(long key: Bytes, bytes: Int, reloadedMax: Int) -> Bool {
    if keys.insert(key).inserted {
      loadedBytes += bytes
    } else if loadedBytes > Self.cachedBytes {
      reloadedBytes += bytes
    }
    return reloadedBytes <= reloadedMax
  }
}
