import RaftCore

/// The bytes that the scripts of a namespace's owners may take. A new value for a constant needs a new feature level.
///
/// Scripts count toward the namespace's size, so they may take whatever its keys and functions leave. However full it is, they keep
/// a small share. Counter-example to rejecting them then: the client can't load the script that deletes its finished jobs.
struct ScriptRoom {
  private static var bytesMin: Int { 64 << 10 }

  /// The limit for all scripts.
  private(set) var bytes = Int.max
  /// The limit for those that only EVAL has brought. Otherwise, an application that inserts values into its scripts would fill its
  /// namespace with scripts that it never calls again.
  private(set) var cachedBytes = Int.max
  /// The error for a script that doesn't fit even alone.
  private(set) var refusal = CommandError.dataFull

  /// - Parameter usedBytes: The current size of the scripts.
  init(of namespace: Bytes, usedBytes: Int, in store: borrowing Keyspace) {
    if let record = store.namespaces[namespace], let limit = record.settings.bytesMax {
      cachedBytes = max(min(limit / 4, NamespaceRecord.margin(of: limit)), Self.bytesMin)
      bytes = max(limit &- (record.usage.bytesWithoutVersions &- record.usage.scriptBytes), cachedBytes)
      refusal = .full(namespace: namespace)
    }
    // On a full node, new scripts can only replace others.
    if store.isFull, max(usedBytes, Self.bytesMin) < bytes {
      (bytes, refusal) = (max(usedBytes, Self.bytesMin), .dataFull)
    }
  }
}
