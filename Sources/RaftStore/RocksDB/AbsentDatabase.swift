#if !RocksDB
import RaftCore

/// A stand-in for the database in a build without RocksDB. It cannot be instantiated, so the code around it
/// compiles unchanged and fails with a single error.
package final class RocksDatabase {
  let path = ""
  let place = DatabaseDirectory("", holding: nil)
  let writeBufferBytes = 0
  let flushBytes = 0
  let memoryBytes = 0
  let copies: TemporarySnapshotDirectories? = nil

  init(
    at path: String, _ settings: Options, holding folder: (any Sendable)?,
    _ copies: TemporarySnapshotDirectories?
  ) throws(StoreError) {
    throw Volume.unsupported(at: path)
  }

  package func write(_ changes: WriteBatch, isSynced: Bool) throws(StoreError) {}
  func apply(_ changes: UnflushedStateChanges, isFlush: Bool, mayChunk: Bool) throws(StoreError) {}
  func withValue(
    of key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer) -> Void
  ) throws(StoreError) -> ValueLookup { .absent }
  func checkpoint(to folder: String) throws(StoreError) {}
  func readAllBlocks(unless isBroken: () -> Bool = { false }) throws(StoreError) {}
  package func syncLog() throws(StoreError) {}
  func noteRemovals(in batch: WriteBatch) {}
  func reclaimSpace(keeping liveBytes: Int? = nil) {}
  func mergeTinyFiles() {}
  func eraseRemovedData(round: UInt64) -> Bool { true }
  func build(_ filter: inout KeyBloomFilter, afterMisses misses: Int) {}
  package func leave() {}
}

extension RocksDatabase: StateDevice {
  package func get(_ key: Bytes) throws(StoreError) -> Bytes? { nil }
  package func scan(
    from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes) -> Bool
  ) throws(StoreError) {}
  package func apply(_ batch: WriteBatch) throws(StoreError) {}
  func tombstoneCounter() -> () -> Int { { 0 } }
  package func flush() throws(StoreError) {}
  package func view() -> any OrderedView { MemoryBackend() }
}
#endif
