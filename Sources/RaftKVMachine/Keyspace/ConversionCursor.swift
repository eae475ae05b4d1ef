import RaftCore

/// The replicated position of the sweep that gives trees to the collections from before feature level 9.
///
/// Its record holds the stored key with which the sweep goes on, or the end of their table. There is none before the sweep
/// has begun, or if no collection has ever had records.
enum ConversionCursor {
  static let key = StoredTable.latestCollection.prefix + [1]

  /// Returns the stored key with which the sweep goes on; nil if it has no work.
  static func position(in store: Keyspace) -> Bytes? {
    guard store.rules.storesTrees, store.backend.number(at: StoredTable.latestCollection.prefix) > 0 else {
      return nil
    }
    let position = store.backend.get(key) ?? StoredTable.values.prefix
    return StoredTable(of: position) == .values ? position : nil
  }

  /// Sets the position, or ends the sweep for nil.
  static func move(to position: Bytes?, in backend: inout NodeBackend) {
    backend.put(position ?? StoredTable.values.end, for: key)
  }

  /// Makes sure that the sweep reaches a collection under its new key. Otherwise, a renamed one could stay slow for good.
  static func include(_ collection: StoredCollection, _ store: inout Keyspace) {
    // The sweep may decline a hash or a set, and renaming that again and again would keep the sweep from ending.
    guard collection.kind != .hash, collection.kind != .set else { return }
    guard collection.needsConversion, let position = position(in: store) else { return }
    let stored = KeyLayout.storedKey(namespace: collection.namespace, key: collection.key.array)
    guard MemberOrder.precedes(stored, position) else { return }
    store.beginUndo()
    move(to: stored, in: &store.backend)
  }
}
