#if RocksDB
import RaftCRocksDB
import RaftCore
import RaftSystem

// Large sets of changes enter the database as finished table files. That takes half the time of passing them
// through the library's skip list, even in sorted order.

extension RocksDatabase {
  /// The name of a table file until the database has taken it.
  static let draftName = "next-table"

  /// The size from which a file of its own is worth the additional syncs.
  private static let tableBytesMin = 256 << 10
  /// The number of pairs from which even the first changes of a database get such a file.
  private static let firstTablePairsMin = 16_384
  /// The length from which a value without chunks gets a file whose format suits it.
  private static let longValueBytes = 4 << 20
  /// The average size of pairs from which fetching them one by one costs no more than reading their whole file.
  private static let longPairBytes = 64 << 10

  /// Applies the changes of a state atomically.
  ///
  /// - Parameters:
  ///   - isFlush: Whether they end a stretch of the log. They then replace the record of its progress, so their
  ///     file overlaps the others, and a compaction soon rewrites it.
  ///   - mayChunk: See ``MachineState/mayChunkValues``.
  func apply(_ changes: UnflushedStateChanges, isFlush: Bool, mayChunk: Bool) throws(StoreError) {
    if isFlush { compactor.awaitRoom() }
    let records = try records(for: changes, mayChunk: mayChunk)
    let isBehind = compactor.files.newFiles >= compactor.limits.addedFilesMax
    // A batch takes four times the memory of its changes, which one large command could make more than the node has.
    let isLarge = records.hasChunks || changes.bytes >= max(3 * flushBytes, 8 << 20)
    guard isWorthTable(changes), !isBehind || isLarge else {
      try write(records.batch, isSynced: false)
      return noteRemovals(by: changes, records)
    }
    if !isNumbered || isBehind { try writeDummyBatch() }
    // The library would let the file overtake earlier changes to other keys, and a crash could then lose only those.
    try flushBuffer()
    let draft = "\(path)/\(Self.draftName)"
    // A former draft may be another name of a file in use, which writing to it would destroy.
    guard unlink(draft) == 0 || errno == ENOENT else { throw .file(draft, cannotBe: "removed") }
    defer { unlink(draft) }
    let isLong = records.longestPairBytes >= Self.longValueBytes
    try writeTable(of: records, to: draft, isLong ? .longValue : isFlush ? .recent : .lasting)
    if changes.bytes < changes.count * Self.longPairBytes { try readDraft() }
    let manner = rocksdb_ingestexternalfileoptions_create()
    defer { rocksdb_ingestexternalfileoptions_destroy(manner) }
    rocksdb_ingestexternalfileoptions_set_move_files(manner, 1)
    var fault: UnsafeMutablePointer<CChar>?
    compactor.files.removeReplaced(after: {
      draft.withCString { rocksdb_ingest_external_file(handle, [$0], 1, manner, &fault) }
    })
    try check(fault, "writing to")
    noteRemovals(by: changes, records)
  }

  /// The chunks of a value that was only replaced start no compaction, which would follow every write of a long value.
  private func noteRemovals(by changes: UnflushedStateChanges, _ records: ChunkedValueWriteBatch) {
    guard !changes.removed.isEmpty else { return }
    for range in records.removed { noteRemoval(from: range.lower, to: range.upper) }
  }

  private func isWorthTable(_ changes: UnflushedStateChanges) -> Bool {
    if isNumbered { return changes.bytes >= Self.tableBytesMin }
    // As a batch, the first changes need no file for numbering. But they take several times their size in memory, and
    // two arrays for each pair.
    return changes.bytes >= 2 * writeBufferBytes || changes.count >= Self.firstTablePairsMin
  }

  /// Whether the library has given a write a sequence number. It gives none to a file that overlaps nothing.
  ///
  /// Counter-example to starting with a file: its pairs have the number 0, and so does the next view. While that view
  /// exists, a compaction in RocksDB 7.8 takes those pairs for overwritten, and drops them.
  private var isNumbered: Bool { compactor.files.sequence > 0 }

  /// Removes the empty key, which no state has. That takes a sequence number, and waits while the library stalls writes.
  private func writeDummyBatch() throws(StoreError) {
    var batch = WriteBatch()
    batch.delete([])
    try apply(batch)
  }

  /// Writes and syncs a table file. Its removed ranges cover only older files, not its own pairs.
  private func writeTable(of changes: ChunkedValueWriteBatch, to file: String, _ kind: SSTFileKind)
    throws(StoreError)
  {
    let options: OpaquePointer = rocksdb_options_create()
    defer { rocksdb_options_destroy(options) }
    Self.setTables(of: options, kind: kind)
    let environment = rocksdb_envoptions_create()
    defer { rocksdb_envoptions_destroy(environment) }
    let writer = rocksdb_sstfilewriter_create(environment, options)
    defer { rocksdb_sstfilewriter_destroy(writer) }
    var fault: UnsafeMutablePointer<CChar>?
    rocksdb_sstfilewriter_open(writer, file, &fault)
    for range in changes.removed where fault == nil {
      range.lower.withUnsafeBytes { lower in
        range.upper.withUnsafeBytes {
          rocksdb_sstfilewriter_delete_range(
            writer, lower.characters, lower.count, $0.characters, $0.count, &fault)
        }
      }
    }
    changes.forEachInOrder { key, value in
      guard fault == nil else { return }
      guard let value else { return rocksdb_sstfilewriter_delete(writer, key.characters, key.count, &fault) }
      rocksdb_sstfilewriter_put(writer, key.characters, key.count, value.characters, value.count, &fault)
    }
    if fault == nil { rocksdb_sstfilewriter_finish(writer, &fault) }
    try check(fault, "writing to")
  }

  /// Brings the draft back into the system's cache, from which the library has dropped it. Otherwise, the thread
  /// that applies entries would fetch it from the disk block by block.
  private func readDraft() throws(StoreError) {
    let (file, step) = (try ReadOnlyOpenFile(Self.draftName, in: path), 128 << 10)
    let size = try file.size()
    for offset in stride(from: 0, to: size, by: step) {
      _ = try file.read(from: offset, min(step, Int(size - offset)))
    }
  }
}

extension UnsafeRawBufferPointer {
  /// The start, as the library takes it.
  var characters: UnsafePointer<CChar>? { baseAddress?.assumingMemoryBound(to: CChar.self) }
}
#endif
