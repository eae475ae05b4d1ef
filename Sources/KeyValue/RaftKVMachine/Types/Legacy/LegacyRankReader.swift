import RaftCore

/// Reads the order of a sorted set or a stream without a tree, by rank and by place. ``LegacyRankIndex`` maintains its blocks.
struct LegacyRankReader<List: SortedIndexReadCollector> {
  private let collection: StoredCollection

  init(_ collection: StoredCollection) { self.collection = collection }

  /// Returns the number of records before a place.
  func rank(of place: Bytes?, _ store: inout Keyspace) throws(CommandError) -> Int {
    guard let place else { return collection.count }
    if collection.hasBlocks, let last = try block(endingAt: LegacyRankBlock.lastEnd, &store),
      !last.start.isEmpty,
      last.starts(before: place)
    {
      return max(collection.count - (try self.places(in: SortedIndexKeyRange(lower: place), &store).count), 0)
    }
    let start = try skipBlocks(&store) { block, _ in block.ends(before: place) }
    let rest = try self.places(in: SortedIndexKeyRange(lower: start.place, upper: place), &store)
    // Blocks from a damaged snapshot can claim more records than there are.
    return min(start.rank + rest.count, collection.count)
  }

  private func places(in range: SortedIndexKeyRange, _ store: inout Keyspace) throws(CommandError)
    -> [ArraySlice<
      UInt8
    >]
  {
    var found: [ArraySlice<UInt8>] = []
    try store.visit(.order, of: collection, from: range.lower, to: range.upper, valueBytes: 0) { place, _ in
      found.append(place)
      return true
    }
    return found
  }

  private func block(endingAt end: Bytes, _ store: inout Keyspace) throws(CommandError)
    -> LegacyRankBlock?
  {
    let key = collection.stored(.blocks, end)
    return try store.member(key).flatMap { LegacyRankBlock(key: key.array, value: $0, in: collection) }
  }

  /// Returns the ranks of the records in a range of places.
  func ranks(of range: SortedIndexKeyRange, _ store: inout Keyspace) throws(CommandError) -> Range<Int> {
    let lower = try range.lower.isEmpty ? 0 : rank(of: range.lower, &store)
    return lower..<max(lower, try rank(of: range.upper, &store))
  }

  /// Returns the records in a range of ranks, in order.
  func records(
    ranked range: Range<Int>, _ store: inout Keyspace
  ) throws(CommandError) -> List {
    guard !range.isEmpty else { return List() }
    let first = range.lowerBound
    guard first > 0 else { return try records(at: SortedIndexKeyRange(), limit: range.count, &store) }
    // A step back to the previous block costs several steps forward.
    let isNearEnd = collection.count - first < collection.count / 8
    let start = try isNearEnd ? searchBack(for: first, &store) : skipBlocks(&store) { $1 <= first }
    return try records(
      at: SortedIndexKeyRange(lower: start.place), offset: first - start.rank, limit: range.count, &store)
  }

  /// Returns the start of the first block that isn't skipped, and the rank at that start.
  ///
  /// - Parameter isSkipped: Receives each block but the last, and the rank after it.
  private func skipBlocks(
    _ store: inout Keyspace, while isSkipped: (LegacyRankBlock, Int) -> Bool
  ) throws(CommandError) -> (place: Bytes, rank: Int) {
    guard collection.hasBlocks else { return ([], 0) }
    var (rank, end) = (0, ArraySlice<UInt8>())
    try store.visit(.blocks, of: collection) { key, value in
      guard
        let block = LegacyRankBlock(key: collection.stored(.blocks, key).array, value: value, in: collection),
        !block.isLast,
        isSkipped(block, rank + block.count)
      else { return false }
      (rank, end) = (rank + block.count, key)
      return true
    }
    return (LegacyRankIndex.behind(Bytes(end)), rank)
  }

  /// Returns a place at a rank or shortly before it, and the rank of that place. It starts at the last block.
  private func searchBack(for sought: Int, _ store: inout Keyspace) throws(CommandError) -> (
    place: Bytes, rank: Int
  ) {
    var start = try collection.hasBlocks ? block(endingAt: LegacyRankBlock.lastEnd, &store)?.start ?? [] : []
    let last = try self.places(in: SortedIndexKeyRange(lower: LegacyRankIndex.behind(start)), &store)
    var rank = collection.count - last.count
    if last.indices.contains(sought - rank) { return (Bytes(last[sought - rank]), sought) }
    while rank > sought, let previous = try block(endingAt: start, &store) {
      rank -= previous.count
      start = previous.start
    }
    return (LegacyRankIndex.behind(start), rank)
  }

  /// Returns the records in a range of places, in order.
  ///
  /// - Parameters:
  ///   - offset: The number of records to skip at the start.
  ///   - limit: The maximum number of records.
  func records(
    at places: SortedIndexKeyRange, offset: Int = 0, limit: Int = .max, _ store: inout Keyspace
  ) throws(CommandError) -> List {
    guard limit > 0 else { return List() }
    var (found, position, bytes) = (List(), 0, 0)
    if limit < .max { found.reserveCapacity(min(limit, 128)) }
    let (replyLimit, start) = (store.meter.replyLimit, collection.restOffset)
    try store.visitStored(.order, of: collection, from: places.lower, to: places.upper) {
      stored, value throws(CommandError) in
      defer { position += 1 }
      guard position >= offset else { return true }
      bytes += stored.count - start + value.count
      try replyLimit.check(bytes)
      stored.lend { found.add(at: $0.part(from: start), value) }
      return found.count < limit
    }
    return found
  }

  /// Returns the last records in a range of places, in reverse order.
  func lastRecords(
    at places: SortedIndexKeyRange, offset: Int = 0, limit: Int = .max, _ store: inout Keyspace
  ) throws(CommandError) -> List {
    if store.rules.readsBackByBlocks, (0...Self.fewMax).contains(offset), (1...Self.fewMax).contains(limit) {
      let last = try lastPlaces(offset + limit, in: places, &store)
      guard last.count > offset else { return List() }
      let range = SortedIndexKeyRange(lower: Bytes(last[0]), upper: places.upper)
      return try records(at: range, limit: last.count - offset, &store).backwards()
    }
    let ranks = try self.ranks(of: places, &store)
    let end = ranks.upperBound - min(offset, ranks.count)
    return try records(ranked: end - min(limit, end - ranks.lowerBound)..<end, &store).backwards()
  }

  /// The number of records up to which going back block by block costs less than finding ranks.
  private static var fewMax: Int { 512 }

  /// Returns up to `wanted` places from the end of a range, in order.
  private func lastPlaces(_ wanted: Int, in range: SortedIndexKeyRange, _ store: inout Keyspace)
    throws(CommandError)
    -> [ArraySlice<UInt8>]
  {
    if let upper = range.upper, !range.lower.lexicographicallyPrecedes(upper) { return [] }
    var current = try collection.hasBlocks ? block(containing: range.upper, &store) : nil
    var (upper, found) = (range.upper, [ArraySlice<UInt8>]())
    while true {
      let lower = LegacyRankIndex.behind(current?.start ?? [])
      let isFirst = !range.lower.lexicographicallyPrecedes(lower)
      let here = try places(
        in: SortedIndexKeyRange(lower: isFirst ? range.lower : lower, upper: upper), &store)
      found.insert(contentsOf: here.suffix(wanted - found.count), at: 0)
      guard !isFirst, found.count < wanted, let start = current?.start else { return found }
      (upper, current) = (lower, try block(endingAt: start, &store))
    }
  }

  /// Returns the block that contains a place, or the last one for nil.
  private func block(containing place: Bytes?, _ store: inout Keyspace) throws(CommandError)
    -> LegacyRankBlock?
  {
    let last = try block(endingAt: LegacyRankBlock.lastEnd, &store)
    guard let place, last?.starts(before: place) == false else { return last }
    return try firstBlock(endingFrom: place, &store)
  }

  /// Scans for the first block that doesn't end before a place.
  private func firstBlock(endingFrom place: Bytes, _ store: inout Keyspace) throws(CommandError)
    -> LegacyRankBlock?
  {
    var found: LegacyRankBlock?
    try store.visit(.blocks, of: collection, from: place) { end, value in
      found = LegacyRankBlock(key: collection.stored(.blocks, end).array, value: value, in: collection)
      return false
    }
    return found
  }
}
