import RaftCore

/// The form in which a ``SortedIndexReader`` returns records.
protocol SortedIndexRecordDecodable {
  /// Copies what it needs of a record's place, and keeps the value.
  init(at place: BorrowedBytes, _ value: Bytes)
}

extension SortedIndexRecord: SortedIndexRecordDecodable {
  init(at place: BorrowedBytes, _ value: Bytes) { self.init(place: place.array, value: value) }
}

extension ScoredMember: SortedIndexRecordDecodable {}

/// The list in which a ``SortedIndexReader`` returns records.
protocol SortedIndexReadCollector {
  init()
  var count: Int { get }
  mutating func reserveCapacity(_ count: Int)
  mutating func add(at place: BorrowedBytes, _ value: Bytes)
  mutating func reverse()
}

extension SortedIndexReadCollector {
  consuming func backwards() -> Self {
    reverse()
    return self
  }
}

extension Array: SortedIndexReadCollector where Element: SortedIndexRecordDecodable {
  mutating func add(at place: BorrowedBytes, _ value: Bytes) { append(Element(at: place, value)) }
}

/// Reads the order of a sorted set or a stream by rank and by place. ``SortedIndexWriter`` maintains it.
struct SortedIndexReader<List: SortedIndexReadCollector> {
  private let collection: StoredCollection

  init(_ collection: StoredCollection) { self.collection = collection }

  private var blocks: LegacyRankReader<List> { LegacyRankReader(collection.recordPart) }

  /// Returns the number of records before a place.
  func rank(of place: Bytes?, _ store: inout Keyspace) throws(CommandError) -> Int {
    guard collection.hasTree else { return try blocks.rank(of: place, &store) }
    guard let place else { return collection.count }
    let rank = try place.borrow { place throws(CommandError) in
      try TreeReader.find(place, in: collection, &store).rank
    }
    guard collection.recordCount > 0, rank == collection.tree.count else { return rank }
    return try rank + blocks.rank(of: place, &store)
  }

  /// Returns the ranks of the records in a range of places.
  func ranks(of range: SortedIndexKeyRange, _ store: inout Keyspace) throws(CommandError) -> Range<Int> {
    let lower = try range.lower.isEmpty ? 0 : rank(of: range.lower, &store)
    return lower..<max(lower, try rank(of: range.upper, &store))
  }

  /// Returns the records in a range of ranks, in order.
  func records(ranked range: Range<Int>, _ store: inout Keyspace) throws(CommandError) -> List {
    guard collection.hasTree else { return try blocks.records(ranked: range, &store) }
    try store.meter.gather(items: range.count)
    var found = SizeLimitedList(expecting: range.count, store.meter.replyLimit)
    try TreeReader.visit(range, in: collection, &store) { place, value throws(CommandError) in
      try found.add(value, at: place)
      return true
    }
    if let rest = collection.recordRanks(in: range) {
      for record in try LegacyRankReader<[SortedIndexRecord]>(collection.recordPart).records(
        ranked: rest, &store)
      {
        try record.place.borrow { place throws(CommandError) in try found.add(record.value, at: place) }
      }
    }
    return found.list
  }

  /// Returns the records in a range of places, in order.
  ///
  /// - Parameters:
  ///   - offset: The number of records to skip at the start.
  ///   - limit: The maximum number of records.
  func records(at places: SortedIndexKeyRange, offset: Int = 0, limit: Int = .max, _ store: inout Keyspace)
    throws(CommandError) -> List
  {
    guard collection.hasTree else {
      return try blocks.records(at: places, offset: offset, limit: limit, &store)
    }
    guard limit > 0 else { return List() }
    guard offset == 0 else {
      let ranks = try ranks(of: places, &store)
      return try records(ranked: ranks.dropFirst(min(offset, ranks.count)).prefix(limit), &store)
    }
    var found = SizeLimitedList(expecting: limit < .max ? limit : 0, store.meter.replyLimit)
    // The number is only known afterwards, so the scan ends with the first record that the meter refuses.
    let countMax = min(limit - 1, store.meter.itemsLeft) + 1
    try store.lendItems(.order, of: collection, from: places.lower, to: places.upper) {
      place, value throws(CommandError) in
      try found.add(value, at: place)
      return found.list.count < countMax
    }
    try store.meter.gather(items: found.list.count)
    return found.list
  }

  /// Returns the last records in a range of places, in reverse order.
  func lastRecords(
    at places: SortedIndexKeyRange, offset: Int = 0, limit: Int = .max, _ store: inout Keyspace
  )
    throws(CommandError) -> List
  {
    guard collection.hasTree else {
      return try blocks.lastRecords(at: places, offset: offset, limit: limit, &store)
    }
    let ranks = try ranks(of: places, &store)
    let end = ranks.upperBound - min(offset, ranks.count)
    return try records(ranked: end - min(limit, end - ranks.lowerBound)..<end, &store).backwards()
  }

  /// A list that refuses to grow beyond the limit on replies.
  private struct SizeLimitedList {
    var list = List()
    private var bytes = 0
    private let limit: CommandByteLimit

    init(expecting count: Int, _ limit: CommandByteLimit) {
      self.limit = limit
      if count > 0 { list.reserveCapacity(min(count, 128)) }
    }

    mutating func add(_ value: some ByteString, at place: BorrowedBytes) throws(CommandError) {
      bytes += place.count + value.count
      try limit.check(bytes)
      list.add(at: place, value.array)
    }
  }
}
