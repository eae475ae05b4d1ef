import RaftCore

/// The changes of a state as records of the database, with each long value as a ``ChunkedValue``.
struct ChunkedValueWriteBatch {
  private let changes: UnflushedStateChanges
  /// The length from which a value gets chunks; nil if all values stay whole.
  private let longBytes: Int?
  /// The ranges of the index and the chunks that belong to replaced or removed values.
  private var obsolete: [(lower: Bytes, upper: Bytes)] = []
  /// The records that follow all others, in ascending order.
  var trailer: [(key: Bytes, value: Bytes)] = []
  /// The size of the longest pair that stays whole.
  private(set) var longestPairBytes = 0
  private(set) var hasChunks = false

  init(_ changes: UnflushedStateChanges, chunkingFrom longBytes: Int?) {
    self.changes = changes
    self.longBytes = longBytes
    changes.forEachSize { keyBytes, valueBytes in
      if chunked(keyBytes: keyBytes, valueBytes: valueBytes) != nil {
        hasChunks = true
      } else {
        longestPairBytes = max(longestPairBytes, keyBytes + valueBytes)
      }
    }
  }

  private func chunked(keyBytes: Int, valueBytes: Int) -> ChunkedValue? {
    guard let longBytes, valueBytes >= longBytes, valueBytes <= UInt32.max,
      keyBytes <= ChunkedValue.keyBytesMax
    else { return nil }
    return ChunkedValue(count: valueBytes, chunkBytes: max(longBytes / 4, 1))
  }

  /// All removed ranges. They cover only older records.
  var removed: [(lower: Bytes, upper: Bytes)] { changes.removed.all + obsolete }

  /// Removes the chunks of the values that the changes replace. Neighbors in the index share their ranges.
  mutating func removeObsoleteChunks(in database: any OrderedView) throws(StoreError) {
    var runs: [(first: Bytes, last: Bytes)] = []
    var isInRun = false
    let changes = changes
    try database.scan(from: [ChunkedValue.indexMark], to: [ChunkedValue.chunkMark]) { indexKey, _ in
      let key = Bytes(indexKey.dropFirst())
      let isObsolete = changes.affects(stored: key)
      if isObsolete, isInRun {
        runs[runs.count - 1].last = key
      } else if isObsolete {
        runs.append((key, key))
      }
      isInRun = isObsolete
      return true
    }
    obsolete = runs.map { (ChunkedValue.indexKey(of: $0.first), ChunkedValue.indexKey(of: $0.last) + [0]) }
    obsolete += runs.map {
      (ChunkedValue.chunkPrefix(of: $0.first), Bytes(ChunkedValue.chunkPrefix(of: $0.last).dropLast()) + [2])
    }
  }

  /// Visits the changes to single records in ascending order. A nil value stands for a removed key.
  func forEachInOrder(_ visit: (_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer?) -> Void) {
    func put(_ key: Bytes, _ value: ArraySlice<UInt8>) {
      key.withUnsafeBytes { key in value.withUnsafeBytes { visit(key, $0) } }
    }
    var long: [(key: Bytes, value: Bytes, layout: ChunkedValue)] = []
    changes.forEachInOrder { key, value in
      guard let value else { return visit(key, nil) }
      guard let layout = chunked(keyBytes: key.count, valueBytes: value.count) else {
        return value.withMemory { visit(key, $0) }
      }
      long.append((Bytes(key), value.bytes, layout))
      layout.stub.withUnsafeBytes { visit(key, $0) }
    }
    for (key, _, layout) in long { put(ChunkedValue.indexKey(of: key), layout.stub[...]) }
    for (key, value, layout) in long {
      let prefix = ChunkedValue.chunkPrefix(of: key)
      for number in layout.chunks(of: value.indices) {
        put(ChunkedValue.key(ofChunk: number, after: prefix), value[layout.range(ofChunk: number)])
      }
    }
    for (key, value) in trailer { put(key, value[...]) }
  }

  /// All changes as one batch.
  var batch: WriteBatch {
    var batch = WriteBatch()
    for range in removed { batch.deleteRange(from: range.lower, to: range.upper) }
    forEachInOrder { key, value in
      if let value {
        batch.put(BorrowedKeyOrValue(value).bytes, for: BorrowedKeyOrValue(key).bytes)
      } else {
        batch.delete(BorrowedKeyOrValue(key).bytes)
      }
    }
    return batch
  }
}
