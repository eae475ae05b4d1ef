import RaftCore

// Redis keeps the entries of a stream in nodes, and trimming with `~` removes only whole ones. Programs rely on their size: it bounds
// what stays beyond the threshold. The sizes here decide results, so changing one needs a feature level.

extension StoredStream {
  /// The most entries and bytes in a node, and the most entries that go without a LIMIT, by the defaults of Redis.
  private static var nodeCountMax: Int { 100 }
  private static var nodeBytesMax: Int { 4_096 }
  private static var defaultLimit: Int { 10_000 }
  /// The size of an entry's ID and flags in a node.
  private static var entryOverheadBytes: Int { 12 }

  /// Returns how many of the `excess` oldest entries go in a trim with `~`.
  ///
  /// - Parameters:
  ///   - limit: The argument of LIMIT.
  ///   - addedBytes: The size of the entry that the command has added; nil for none.
  func approximateTrimCount(of excess: Int, limit: Int?, addedBytes: Int?, _ store: inout Keyspace)
    throws(CommandError) -> Int
  {
    let (limit, hasPages) = (limit ?? Self.defaultLimit, record.changesByPages(by: store.rules))
    // Entries that can't go by pages are too slow for the default.
    let allowed = min(excess, limit == 0 ? .max : limit, hasPages ? .max : 1_000)
    guard allowed < count else { return allowed }
    let gone = Int(clamping: state.added) - count
    var end = max(0, (gone + allowed) / Self.nodeCountMax * Self.nodeCountMax - gone)
    guard store.rules.scalesLikeRedis, end < allowed else { return end }
    // XADD takes its own entry as typical. Otherwise, each one would read the start of a capped stream.
    let typicalBytes = (addedBytes ?? Self.nodeBytesMax) + Self.entryOverheadBytes
    if hasPages, (allowed - end + 1) * typicalBytes >= Self.nodeBytesMax {
      end = try endOfFullNodes(within: end..<allowed, &store)
    }
    // The nodes of Redis may end elsewhere, so a LIMIT below the first node must not stop the trimming for good.
    return end == 0 && excess >= Self.nodeCountMax ? allowed : end
  }

  /// Does the same for a trim with regard to the groups, in which Redis removes single entries too.
  func limitedTrimCount(of excess: Int, limit: Int?) -> Int {
    guard let limit, limit > 0 else { return min(excess, limit == nil ? Self.defaultLimit : .max) }
    return limit < min(count, Self.nodeCountMax) && excess < Self.nodeCountMax ? 0 : min(excess, limit)
  }

  /// Divides some ranks into nodes by their bytes, and returns the rank after the last full one. An entry must follow them.
  private func endOfFullNodes(within ranks: Range<Int>, _ store: inout Keyspace) throws(CommandError) -> Int {
    var (end, rank, bytes) = (ranks.lowerBound, ranks.lowerBound, 0)
    let start = try TreeReader.seek(.rank(rank), in: record, &store)
    try TreeReader.visit(
      from: start, before: ranks.upperBound + 1, in: record, loadsValues: false, units: WorkMeter.wordUnits,
      isKept: false, &store
    ) { _, value in
      // A value in an overflow record appears empty. It's long enough to count as a node.
      let size = value.count == 0 ? Self.nodeBytesMax : value.count + Self.entryOverheadBytes
      if bytes + size >= Self.nodeBytesMax { (end, bytes) = (rank, 0) }
      (rank, bytes) = (rank + 1, bytes + size)
      return true
    }
    return end
  }
}
