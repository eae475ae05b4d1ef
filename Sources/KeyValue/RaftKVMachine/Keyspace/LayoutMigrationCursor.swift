import RaftCore

/// The replicated position of the sweep that gives trees and buckets to the collections of earlier feature levels.
///
/// Its record holds the stored key with which the sweep goes on, or the end of their table. There is none before the sweep
/// has begun, or if no collection has ever had records.
enum LayoutMigrationCursor {
  /// The keys of the record at level 9, and from level 10 on. The sweep thus starts again when there are buckets to fill.
  static let keys = [1, 2].map { StoredTable.latestCollection.prefix + [$0] }

  private static func key(by rules: Rules) -> Bytes { keys[rules.worksByPages ? 1 : 0] }

  /// Returns the stored key with which the sweep goes on; nil if it has no work.
  static func position(in store: Keyspace) -> Bytes? {
    guard store.rules.storesTrees, store.backend.number(at: StoredTable.latestCollection.prefix) > 0 else {
      return nil
    }
    let position = store.backend.get(key(by: store.rules)) ?? StoredTable.values.prefix
    return StoredTable(of: position) == .values ? position : nil
  }

  /// Sets the position, or ends the sweep for nil.
  static func move(to position: Bytes?, in store: inout Keyspace) {
    store.backend.put(position ?? StoredTable.values.end, for: key(by: store.rules))
  }

  /// Makes sure that the sweep reaches a collection under its new key. Otherwise, a renamed one could stay slow for good.
  static func include(_ collection: StoredCollection, _ store: inout Keyspace) {
    // Without buckets, the sweep may decline a hash or a set. Renaming that again and again would keep it from ending.
    guard store.rules.worksByPages || collection.kind != .hash && collection.kind != .set else { return }
    guard collection.needsConversion(by: store.rules), let position = position(in: store) else { return }
    let stored = KeyLayout.storedKey(namespace: collection.namespace, key: collection.key.array)
    guard LexicographicMemberOrder.precedes(stored, position) else { return }
    store.beginUndo()
    move(to: stored, in: &store)
  }

  /// Makes the sweep look at all loose members of a collection, even if it has ended. The caller then saves the collection.
  @inline(never)
  static func revisit(_ collection: inout StoredCollection, _ store: inout Keyspace) {
    guard exchange(&collection.buckets.unconvertedPlace, with: 1) != 1 else { return }
    let stored = KeyLayout.storedKey(namespace: collection.namespace, key: collection.key.array)
    if let position = position(in: store), !LexicographicMemberOrder.precedes(stored, position) { return }
    store.beginUndo()
    move(to: stored, in: &store)
  }
}
