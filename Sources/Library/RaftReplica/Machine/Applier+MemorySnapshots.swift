import RaftCore
import RaftStore

extension Applier {
  /// Returns the snapshot in memory.
  package func snapshot() -> Bytes {
    var writer = SnapshotWriter()
    snapshot(into: &writer)
    return writer.writer.bytes
  }

  /// Returns an applier restored from a snapshot in memory. Call this on an applier in its initial state.
  func restored(from bytes: Bytes, last: EntryID) throws(MalformedBytes) -> Applier {
    var restored = self
    var reader = SnapshotReader(bytes)
    try restored.restore(from: &reader, last: last)
    return restored
  }
}
