import RaftCore
import RaftStore

extension Keyspace {
  /// Whether a key is as it was when it was watched.
  mutating func isUnchanged(_ key: WatchedKey) throws(CommandError) -> Bool {
    let version = try version(of: key)
    guard rules.notesRemovals, key.version >= WatchedKey.absence else { return version == key.version }
    guard version == 0 else { return false }
    try meter.charge(3 * WorkMeter.lookupUnits)
    let (stored, since) = (
      KeyLayout.storedKey(namespace: key.namespace, key: key.key), key.version - WatchedKey.absence
    )
    // The key may have expired, and not be removed yet.
    let expired = backend.part(StoredValue.headRange, of: stored).flatMap { StoredValue.Header($0.bytes) }
    return expired?.version ?? 0 <= since
      && !KeyTombstones.mayContain(stored, of: key.namespace, after: since, in: backend)
  }
}
