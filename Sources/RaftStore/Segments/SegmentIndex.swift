import RaftCore

/// The pairs of a ``SegmentLog``: the places of the entries, and the few other records themselves.
struct SegmentIndex {
  /// The place of an entry's record.
  struct RecordLocation {
    let index: LogIndex
    let segment: UInt64
    let bytes: Range<Int>
  }

  /// The records besides entries, sorted by key.
  private(set) var records: [(key: Bytes, value: Bytes)] = []
  /// The entries, sorted by index. That is also the order in which they were written.
  private(set) var places: [RecordLocation] = []

  /// Notes a value that is at `bytes` of a segment.
  ///
  /// - Throws: ``StoreError`` if it is an entry, and not the last one.
  mutating func put(
    _ value: @autoclosure () -> Bytes, for key: Bytes, segment: UInt64, bytes: Range<Int>
  ) throws(StoreError) {
    if ReplicaRecordKeys.isEntry(key), let index = ReplicaRecordKeys.index(of: key) {
      if let last = places.last?.index, index <= last { throw .gap(last: last, first: index) }
      return places.append(RecordLocation(index: index, segment: segment, bytes: bytes))
    }
    let position = records.firstIndex { compare($0.key, key) >= 0 } ?? records.count
    if position < records.count, records[position].key == key {
      records[position].value = value()
    } else {
      records.insert((key, value()), at: position)
    }
  }

  mutating func delete(_ key: Bytes) { deleteRange(from: key, to: key + [0]) }

  mutating func deleteRange(from lower: Bytes, to upper: Bytes) {
    records.removeAll { compare(lower, $0.key) <= 0 && compare($0.key, upper) < 0 }
    places.removeSubrange(positions(from: lower, to: upper))
  }

  /// Returns the positions in ``places`` of the entries with `lower <= key < upper`.
  func positions(from lower: Bytes, to upper: Bytes?) -> Range<Int> {
    let start = position(of: lower)
    return start..<max(start, upper.map(position) ?? places.count)
  }

  private func position(of key: Bytes) -> Int {
    (0..<places.count).partitionPoint { compare(ReplicaRecordKeys.entry(places[$0].index), key) >= 0 }
  }
}
