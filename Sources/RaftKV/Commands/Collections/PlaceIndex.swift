import RaftCore
import RaftStore

/// A range of places in an order.
struct PlaceRange {
  var lower: Bytes = []
  /// The end of the range, exclusive; nil for no limit.
  var upper: Bytes?
}

/// A record and its place in the order.
struct PlacedRecord {
  var place: Bytes
  var value: Bytes
}

// The order of the members of a sorted set, or of the entries of a stream. Each one has a place, and places
// sort by their bytes.
//
// To find a member's rank, or the member at a rank, the members before it must be counted. In large
// collections, blocks speed this up. The record of each block has its end as the key, and stores the number
// of members and the end of the previous block. The last block ends after all possible places. As a result,
// no scan has to go backwards, which the stores don't support.

extension Keyspace {
  /// The number of members above which a block is split. Larger blocks take longer to scan, and smaller ones increase
  /// their number.
  private static var blockMax: Int { 512 }
  /// The number of members below which a block is merged.
  private static var blockMin: Int { 64 }
  /// The cost of visiting a recently added member, in units of work.
  private static var recentUnits: Int { 256 }

  // MARK: - Changing

  /// Adds a record at an unused place. The caller has already counted it in the collection.
  ///
  /// - Parameter isLast: Whether its place is after all others.
  mutating func add(
    _ record: PlacedRecord, isLast: Bool = false, to set: inout StoredCollection
  ) throws(CommandError) {
    try addMember(set.stored(.order, record.place), record.value)
    try countPlace(record.place, isLast: isLast, in: &set)
  }

  /// Removes the records at some places, which must be in order. The caller may already have reduced the count
  /// of the collection to 0.
  mutating func remove(at places: some RandomAccessCollection<Bytes>, from set: StoredCollection)
    throws(CommandError)
  {
    for place in places { try removeMember(set.stored(.order, place)) }
    guard set.hasBlocks else { return }
    var rest = places[...]
    while let first = rest.popFirst(), let block = try block(of: first, in: set), !block.isLast {
      let others = rest.prefix { !block.ends(before: $0) }.count
      try shrink(block, by: 1 + others, in: set)
      rest.removeFirst(others)
    }
    // An empty stream still exists, and needs its last block for new entries.
    if set.count <= 0, set.kind != .stream { try removeMember(set.stored(.blocks, PlaceBlock.lastEnd)) }
  }

  /// Extends the last block back to a place that has no records after it. Records added at the end aren't
  /// counted, so they must not fall into another block.
  mutating func extendLastBlock(to place: Bytes, in set: StoredCollection) throws(CommandError) {
    guard set.hasBlocks, let found = try block(of: place, in: set), !found.isLast else {
      return
    }
    try removeMember(found.key)
    try put(PlaceBlock(end: PlaceBlock.lastEnd, start: found.start, count: 0, in: set))
  }

  /// Subtracts removed records from a block, and merges it into the next one if few are left.
  ///
  /// Counter-example to dropping only empty blocks: a set holds the time when each user was last seen. Every
  /// user who never returns keeps a block alive, until finding a rank exceeds the budget.
  private mutating func shrink(_ block: PlaceBlock, by count: Int, in set: StoredCollection)
    throws(CommandError)
  {
    var block = block
    block.count -= count
    guard block.count < Self.blockMin, var next = try self.block(of: block.end + [0], in: set) else {
      return try put(block)
    }
    // The next addition splits a block that is too large. A split here could make a removal exceed the budget.
    let fits = !next.isLast && next.count <= Self.blockMax
    guard fits || block.count == 0 else { return try put(block) }
    try removeMember(block.key)
    next.start = block.start
    next.count += block.count
    try put(next)
  }

  // MARK: - Blocks

  /// Returns the block that contains a place. The result and its cost don't depend on hints.
  private mutating func block(of place: Bytes, in set: StoredCollection) throws(CommandError) -> PlaceBlock? {
    let sought = set.stored(.blocks, place)
    let usesHints = set.kind == .sortedSet
    if usesHints, let key = blockHints.key(for: sought, tableBytes: set.restOffset),
      let value = backend.get(key),
      let block = PlaceBlock(key: key, value: value, in: set), block.starts(before: place)
    {
      try meter.charge(WorkMeter.lookupUnits)
      try meter.charge(WorkMeter.visitUnits + key.count + value.count)
      try meter.note(loaded: value.count, at: key)
      return block
    }
    var found: PlaceBlock?
    try visit(.blocks, of: set, from: place) { key, value in
      found = PlaceBlock(key: set.stored(.blocks, key), value: value, in: set)
      return false
    }
    if usesHints, let found { blockHints.note(found.key, for: sought) }
    return found
  }

  private mutating func put(_ block: PlaceBlock) throws(CommandError) {
    try setMember(block.key, to: block.value)
  }

  private mutating func countPlace(_ place: Bytes, isLast: Bool, in set: inout StoredCollection)
    throws(CommandError)
  {
    if !set.hasBlocks {
      guard set.count > Self.blockMax else { return }
      set.hasBlocks = true
      return try splitLast(PlaceBlock(end: PlaceBlock.lastEnd, start: [], count: 0, in: set), in: set)
    }
    if !isLast, var block = try block(of: place, in: set), !block.isLast {
      block.count += 1
      return try block.count > Self.blockMax ? split(block, in: set) : put(block)
    }
    // Most members are added at the end. The size of the last block isn't stored, and is counted only from
    // time to time. Counter-example to going by the size of the set: on a leaderboard, members keep moving to
    // the end while their number stays the same.
    set.appendedCount = (set.appendedCount + 1) % (Self.blockMax / 2)
    if set.appendedCount == 0, let last = try block(of: PlaceBlock.lastEnd, in: set) {
      try splitLast(last, in: set)
    }
  }

  private mutating func splitLast(_ block: PlaceBlock, in set: StoredCollection) throws(CommandError) {
    var (count, longKeyBytes, valueBytes) = (0, 0, 0)
    let end = set.stored(.order, PlaceBlock.lastEnd)
    backend.scan(from: set.stored(.order, Self.behind(block.start)), to: end, upTo: 0) { key, value in
      count += 1
      longKeyBytes += max(key.count - 1_024, 0)
      valueBytes += value.total
      // A longer block is split in several steps, so that each of them fits the budget.
      return count < 2 * Self.blockMax
    }
    // The members were added recently, so they are in memory.
    try meter.charge(count * Self.recentUnits)
    // Without the cap, a set of huge members could never grow again.
    try meter.charge(min(longKeyBytes, WorkMeter.unitsMax / 2))
    try meter.note(loaded: valueBytes, at: block.key)
    if count > Self.blockMax {
      try split(PlaceBlock(end: block.end, start: block.start, count: count, in: set), in: set)
    }
  }

  private mutating func split(_ block: PlaceBlock, in set: StoredCollection) throws(CommandError) {
    var (middle, count) = (Bytes?.none, 0)
    try visit(.order, of: set, from: Self.behind(block.start), valueBytes: 0) { place, _ in
      count += 1
      guard count == block.count / 2 else { return true }
      middle = Bytes(place)
      return false
    }
    guard let middle else { return try put(block) }
    try put(PlaceBlock(end: middle, start: block.start, count: count, in: set))
    try put(PlaceBlock(end: block.end, start: middle, count: block.count - count, in: set))
  }

  /// Returns the first possible place after another one, which is the same place with a byte 0 at its end.
  static func behind(_ place: Bytes) -> Bytes { place.isEmpty ? [] : place + [0] }
}
