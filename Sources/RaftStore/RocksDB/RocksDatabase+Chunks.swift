#if RocksDB
import RaftCore
import Synchronization

extension RocksDatabase {
  /// Returns a range of the value whose record looks like a stub; nil if the record is the value itself.
  ///
  /// - Parameter manner: The options of a view; nil for the current contents.
  @inline(never)
  func part(_ range: Range<Int>, of key: Bytes, _ value: ChunkedValue, manner: OpaquePointer?)
    throws(StoreError) -> ValuePart?
  {
    guard let manner else {
      // A scan also passes the keys that a flush is replacing. Without a view, it would miss their chunks, and report damage.
      let view = View(self)
      defer { withExtendedLifetime(view) {} }
      return try part(range, of: key, value, manner: view.reading)
    }
    let stub = value.stub
    var isStub = false
    try lendRecord(of: ChunkedValue.indexKey(of: key), manner) { isStub = $0.elementsEqual(stub) }
    guard isStub else { return nil }
    let wanted = range.clamped(to: 0..<value.count)
    let prefix = ChunkedValue.chunkPrefix(of: key)
    var part = ValuePart(0..<0, of: [])
    part.total = value.count
    part.bytes.reserveCapacity(wanted.count)
    for number in value.chunks(of: wanted) {
      let held = value.range(ofChunk: number)
      let shared = held.clamped(to: wanted)
      var isIntact = false
      try lendRecord(of: ChunkedValue.key(ofChunk: number, after: prefix), manner) { chunk in
        guard chunk.count == held.count else { return }
        let start = shared.lowerBound - held.lowerBound
        part.bytes += UnsafeRawBufferPointer(rebasing: chunk[start..<start + shared.count])
        isIntact = true
      }
      guard isIntact else { throw .corrupt("\(path): a chunk of a long value is missing\(remedy)") }
    }
    return part
  }

  /// Prepares the records for some changes, and notes their sizes. Only one thread at a time may call it.
  func records(for changes: UnflushedStateChanges, mayChunk: Bool) throws(StoreError)
    -> ChunkedValueWriteBatch
  {
    var records = ChunkedValueWriteBatch(changes, chunkingFrom: mayChunk ? chunkedBytesMin : nil)
    if try mayHaveChunks() { try records.removeObsoleteChunks(in: View(self)) }
    if records.hasChunks { hasChunks.withLock { $0 = true } }
    compactor.longestRecord.note(bytes: records.longestPairBytes)
    // A release that may still open the files wouldn't keep this record up to date.
    if mayChunk, let record = compactor.longestRecord.takeChange() {
      records.trailer = [(PrefetchRecordSizeBound.key, record)]
    }
    return records
  }

  private func mayHaveChunks() throws(StoreError) -> Bool {
    if let known = hasChunks.withLock({ $0 }) { return known }
    // Only a raw cursor reports all damage; see `ErrorCheckedScan`.
    let cursor = RocksCursor(self, at: nil, before: [ChunkedValue.chunkMark], isRaw: true, fillsCache: false)
    cursor.seek([ChunkedValue.indexMark])
    try cursor.check()
    let isFound = cursor.isValid
    hasChunks.withLock { $0 = isFound }
    return isFound
  }
}
#endif
