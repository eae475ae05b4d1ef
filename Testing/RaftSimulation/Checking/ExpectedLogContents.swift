import RaftCore
import RaftStore

/// The batches that were written to a host's log, kept apart from its files. After a restart, the log must hold all
/// synced batches, some of the first unsynced ones, and nothing else.
struct ExpectedLogContents {
  private var synced = MemoryBackend()
  private var unsynced: [WriteBatch] = []
  /// Whether the log held such batches when it was last opened.
  private(set) var isKept = true
  /// The number of pairs that the log held then.
  private(set) var openedPairs = 0

  var hasUnsynced: Bool { !unsynced.isEmpty }

  /// Records a batch before it is written, because a write that fails may still take effect.
  mutating func willWrite(_ batch: WriteBatch) { unsynced.append(batch) }

  mutating func didSync() {
    for batch in unsynced { synced.apply(batch) }
    unsynced.removeAll(keepingCapacity: true)
  }

  /// Compares a log that was just opened. Its contents count as synced from now on, because the node may
  /// acknowledge them.
  mutating func didOpen(_ log: some OrderedView) throws(StoreError) {
    var found: [(key: Bytes, value: Bytes)] = []
    try log.scan(from: [], to: nil) { key, value in
      found.append((key, value))
      return true
    }
    openedPairs = found.count
    isKept = holds(found)
    for batch in unsynced where !isKept {
      synced.apply(batch)
      isKept = holds(found)
    }
    unsynced = []
  }

  private func holds(_ pairs: [(key: Bytes, value: Bytes)]) -> Bool {
    var (rest, isEqual) = (pairs[...], true)
    synced.scan(from: [], to: nil) { key, value in
      isEqual = rest.popFirst().map { $0.key == key && $0.value == value } ?? false
      return isEqual
    }
    return isEqual && rest.isEmpty
  }
}
