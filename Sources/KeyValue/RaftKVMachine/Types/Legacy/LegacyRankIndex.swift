import RaftCore
import RaftStore

/// The order of a sorted set or a stream from before feature level 9, with a record for each place.
///
/// To find a member's rank, or the member at a rank, the members before it must be counted. In large
/// collections, blocks speed this up. The record of each block has its end as the key, and stores the number
/// of members and the end of the previous block. The last block ends after all possible places. As a result,
/// no scan has to go backwards, which the stores don't support.
enum LegacyRankIndex {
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
  static func add(
    _ record: SortedIndexRecord, isLast: Bool = false, to set: inout StoredCollection, _ store: inout Keyspace
  ) throws(CommandError) {
    try store.addMember(set.stored(.order, record.place), record.value)
    try countPlace(record.place, isLast: isLast, in: &set, &store)
  }

  /// Removes the records at some places, which must be in order. The caller may already have reduced the count
  /// of the collection to 0.
  static func remove(
    at places: some RandomAccessCollection<Bytes>, from set: StoredCollection, _ store: inout Keyspace
  )
    throws(CommandError)
  {
    for place in places { try store.removeMember(set.stored(.order, place)) }
    guard set.hasBlocks else { return }
    var rest = places[...]
    while let first = rest.popFirst(), let block = try Self.block(of: first, in: set, &store), !block.isLast {
      let others = rest.prefix { !block.ends(before: $0) }.count
      try shrink(block, by: 1 + others, in: set, &store)
      rest.removeFirst(others)
    }
    // An empty stream still exists, and needs its last block for new entries.
    if set.count <= 0, set.kind != .stream {
      try store.removeMember(set.stored(.blocks, LegacyRankBlock.lastEnd))
    }
  }

  /// Extends the last block back to a place that has no records after it. Records added at the end aren't
  /// counted, so they must not fall into another block.
  static func extendLastBlock(
    to place: Bytes, in set: StoredCollection, _ store: inout Keyspace
  ) throws(CommandError) {
    guard set.hasBlocks, let found = try Self.block(of: place, in: set, &store), !found.isLast else {
      return
    }
    try store.removeMember(found.key)
    try put(LegacyRankBlock(end: LegacyRankBlock.lastEnd, start: found.start, count: 0, in: set), &store)
  }

  /// Subtracts removed records from a block, and merges it into the next one if few are left.
  ///
  /// Counter-example to dropping only empty blocks: a set holds the time when each user was last seen. Every
  /// user who never returns keeps a block alive, until finding a rank exceeds the budget.
  private static func shrink(
    _ block: LegacyRankBlock, by count: Int, in set: StoredCollection, _ store: inout Keyspace
  )
    throws(CommandError)
  {
    var block = block
    block.count -= count
    guard block.count < Self.blockMin, var next = try Self.block(of: block.end + [0], in: set, &store) else {
      return try put(block, &store)
    }
    // The next addition splits a block that is too large. A split here could make a removal exceed the budget.
    let fits = !next.isLast && next.count <= Self.blockMax
    guard fits || block.count == 0 else { return try put(block, &store) }
    try store.removeMember(block.key)
    next.start = block.start
    next.count += block.count
    try put(next, &store)
  }

  // MARK: - Blocks

  /// Returns the block that contains a place.
  private static func block(
    of place: Bytes, in set: StoredCollection, _ store: inout Keyspace
  ) throws(CommandError) -> LegacyRankBlock? {
    try store.meter.charge(WorkMeter.lookupUnits)
    guard let block = store.blocks.block(of: place, in: set, store.backend) else { return nil }
    let bytes = block.key.count + block.value.count
    try store.meter.charge(WorkMeter.visitUnits + bytes)
    try store.meter.note(loaded: block.value.count, at: block.key)
    // Version 0.4 counted these blocks always, and the others only on a replica without a hint. Counter-example to
    // counting all: a warm leader has acknowledged a command, and rejects it when it replays its log after the upgrade.
    if set.kind != .sortedSet || block.key.count > 256 { try store.meter.gather(bytes) }
    return block
  }

  private static func put(_ block: LegacyRankBlock, _ store: inout Keyspace) throws(CommandError) {
    try store.setMember(block.key, to: block.value)
  }

  private static func countPlace(
    _ place: Bytes, isLast: Bool, in set: inout StoredCollection, _ store: inout Keyspace
  )
    throws(CommandError)
  {
    if !set.hasBlocks {
      guard set.count > Self.blockMax else { return }
      set.hasBlocks = true
      return try splitLast(
        LegacyRankBlock(end: LegacyRankBlock.lastEnd, start: [], count: 0, in: set), in: set, &store)
    }
    if !isLast, var block = try Self.block(of: place, in: set, &store), !block.isLast {
      block.count += 1
      return try block.count > Self.blockMax ? split(block, in: set, &store) : put(block, &store)
    }
    // Most members are added at the end. The size of the last block isn't stored, and is counted only from
    // time to time. Counter-example to going by the size of the set: on a leaderboard, members keep moving to
    // the end while their number stays the same.
    set.appendedCount = (set.appendedCount + 1) % (Self.blockMax / 2)
    if set.appendedCount == 0, let last = try Self.block(of: LegacyRankBlock.lastEnd, in: set, &store) {
      try splitLast(last, in: set, &store)
    }
  }

  private static func splitLast(
    _ block: LegacyRankBlock, in set: StoredCollection, _ store: inout Keyspace
  ) throws(CommandError) {
    var (count, longKeyBytes, valueBytes) = (0, 0, 0)
    let end = set.stored(.order, LegacyRankBlock.lastEnd).array
    store.backend.scan(from: set.stored(.order, Self.behind(block.start)).array, to: end, upTo: 0) {
      key, value in
      count += 1
      longKeyBytes += max(key.count - 1_024, 0)
      valueBytes += value.total
      // A longer block is split in several steps, so that each of them fits the budget.
      return count < 2 * Self.blockMax
    }
    // The members were added recently, so they are in memory.
    try store.meter.charge(count * Self.recentUnits)
    // Without the cap, a set of huge members could never grow again.
    try store.meter.charge(min(longKeyBytes, WorkMeter.unitsMax / 2))
    try store.meter.note(loaded: valueBytes, at: block.key)
    if count > Self.blockMax {
      try split(LegacyRankBlock(end: block.end, start: block.start, count: count, in: set), in: set, &store)
    }
  }

  private static func split(
    _ block: LegacyRankBlock, in set: StoredCollection, _ store: inout Keyspace
  ) throws(CommandError) {
    var (middle, count) = (Bytes?.none, 0)
    try store.visit(.order, of: set, from: Self.behind(block.start), valueBytes: 0) { place, _ in
      count += 1
      guard count == block.count / 2 else { return true }
      middle = Bytes(place)
      return false
    }
    guard let middle else { return try put(block, &store) }
    try put(LegacyRankBlock(end: middle, start: block.start, count: count, in: set), &store)
    try put(LegacyRankBlock(end: block.end, start: middle, count: block.count - count, in: set), &store)
  }

  /// Returns the first possible place after another one, which is the same place with a byte 0 at its end.
  static func behind(_ place: Bytes) -> Bytes { place.isEmpty ? [] : place + [0] }
}
