import RaftCore

// Reading the order of a sorted set or a stream by rank and by place. `PlaceIndex.swift` maintains its blocks.

extension Keyspace {
  /// Returns the number of records before a place.
  mutating func rank(of place: Bytes?, in set: StoredCollection) throws(CommandError) -> Int {
    guard let place else { return set.count }
    if set.hasBlocks, let last = try block(endingAt: PlaceBlock.lastEnd, in: set), !last.start.isEmpty,
      last.starts(before: place)
    {
      return max(set.count - (try places(in: PlaceRange(lower: place), of: set).count), 0)
    }
    let start = try skipBlocks(of: set) { block, _ in block.ends(before: place) }
    let rest = try places(in: PlaceRange(lower: start.place, upper: place), of: set)
    // Blocks from a damaged snapshot can claim more records than there are.
    return min(start.rank + rest.count, set.count)
  }

  private mutating func places(
    in range: PlaceRange, of set: StoredCollection
  ) throws(CommandError) -> [ArraySlice<UInt8>] {
    var found: [ArraySlice<UInt8>] = []
    try visit(.order, of: set, from: range.lower, to: range.upper, valueBytes: 0) { place, _ in
      found.append(place)
      return true
    }
    return found
  }

  private mutating func block(endingAt end: Bytes, in set: StoredCollection) throws(CommandError)
    -> PlaceBlock?
  {
    let key = set.stored(.blocks, end)
    return try member(key).flatMap { PlaceBlock(key: key, value: $0, in: set) }
  }

  /// Returns the ranks of the records in a range of places.
  mutating func ranks(of range: PlaceRange, in set: StoredCollection) throws(CommandError) -> Range<Int> {
    let lower = try range.lower.isEmpty ? 0 : rank(of: range.lower, in: set)
    return lower..<max(lower, try rank(of: range.upper, in: set))
  }

  /// Returns the records in a range of ranks, in order.
  mutating func records(
    ranked range: Range<Int>, in set: StoredCollection
  ) throws(CommandError) -> [PlacedRecord] {
    guard !range.isEmpty else { return [] }
    let first = range.lowerBound
    guard first > 0 else { return try records(at: PlaceRange(), in: set, limit: range.count) }
    // A step back to the previous block costs several steps forward.
    let isNearEnd = set.count - first < set.count / 8
    let start = try isNearEnd ? searchBack(for: first, in: set) : skipBlocks(of: set) { $1 <= first }
    return try records(
      at: PlaceRange(lower: start.place), in: set, offset: first - start.rank, limit: range.count)
  }

  /// Returns the start of the first block that isn't skipped, and the rank at that start.
  ///
  /// - Parameter isSkipped: Receives each block but the last, and the rank after it.
  private mutating func skipBlocks(
    of set: StoredCollection, while isSkipped: (PlaceBlock, Int) -> Bool
  ) throws(CommandError) -> (place: Bytes, rank: Int) {
    guard set.hasBlocks else { return ([], 0) }
    var (rank, end) = (0, ArraySlice<UInt8>())
    try visit(.blocks, of: set) { key, value in
      guard let block = PlaceBlock(key: set.stored(.blocks, key), value: value, in: set), !block.isLast,
        isSkipped(block, rank + block.count)
      else { return false }
      (rank, end) = (rank + block.count, key)
      return true
    }
    return (Self.behind(Bytes(end)), rank)
  }

  /// Returns a place at a rank or shortly before it, and the rank of that place. It starts at the last block.
  private mutating func searchBack(
    for sought: Int, in set: StoredCollection
  ) throws(CommandError) -> (place: Bytes, rank: Int) {
    var start = try set.hasBlocks ? block(endingAt: PlaceBlock.lastEnd, in: set)?.start ?? [] : []
    let last = try places(in: PlaceRange(lower: Self.behind(start)), of: set)
    var rank = set.count - last.count
    if last.indices.contains(sought - rank) { return (Bytes(last[sought - rank]), sought) }
    while rank > sought, let previous = try block(endingAt: start, in: set) {
      rank -= previous.count
      start = previous.start
    }
    return (Self.behind(start), rank)
  }

  /// Returns the records in a range of places, in order.
  ///
  /// - Parameters:
  ///   - offset: The number of records to skip at the start.
  ///   - limit: The maximum number of records.
  mutating func records(
    at places: PlaceRange, in set: StoredCollection, offset: Int = 0, limit: Int = .max
  ) throws(CommandError) -> [PlacedRecord] {
    guard limit > 0 else { return [] }
    var (found, position, bytes) = ([PlacedRecord](), 0, 0)
    try visit(.order, of: set, from: places.lower, to: places.upper) { place, value throws(CommandError) in
      defer { position += 1 }
      guard position >= offset else { return true }
      bytes += place.count + value.count
      guard bytes <= AnswerLimit.replyBytes else { throw AnswerLimit.tooLong }
      found.append(PlacedRecord(place: Bytes(place), value: value))
      return found.count < limit
    }
    return found
  }

  /// Returns the last records in a range of places, in reverse order.
  mutating func lastRecords(
    at places: PlaceRange, in set: StoredCollection, offset: Int = 0, limit: Int = .max
  ) throws(CommandError) -> [PlacedRecord] {
    let ranks = try ranks(of: places, in: set)
    let end = ranks.upperBound - min(offset, ranks.count)
    return try records(ranked: end - min(limit, end - ranks.lowerBound)..<end, in: set).reversed()
  }
}
