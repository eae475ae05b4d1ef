import RaftCore

// A group counts the entries that it has read, which gives its lag without a scan. As in Redis, both are unknown while
// a deleted entry may lie ahead of the group.

extension StoredStream {
  private func firstID(_ store: inout Keyspace) throws(CommandError) -> StreamID? {
    if record.tree.count > 0 {
      return try TreeReader.seek(.rank(0), in: record, &store).withEntry { StreamID($0.key.array) }
    }
    return try entries.records(at: SortedIndexKeyRange(), limit: 1, &store).first.map { StreamID($0.place) }
  }

  /// Moves a group past its next entries.
  ///
  /// - Parameter hasEarlier: Whether the stream has entries before them, if that is known. Which ID is first then doesn't matter.
  func advance(
    _ group: inout StreamConsumerGroup, past ids: [StreamID], hasEarlier: Bool?, _ store: inout Keyspace
  )
    throws(CommandError)
  {
    guard let end = ids.last else { return }
    var (state, first) = (state, hasEarlier.map { $0 ? group.last : ids[0] })
    if first == nil { first = try firstID(&store) }
    guard store.rules.countsEachDelivery else {
      let counted = state.mayLackEntries(after: ids[0]) ? nil : group.read.map { $0 &+ UInt64(ids.count) }
      (group.last, group.read) = (end, counted ?? state.added(through: end, first: first, count: count))
      return
    }
    // Counter-example to looking only at the last one: only the number of the stream's first entry is known, and a new
    // group reads two entries.
    for id in ids {
      let followsOn = group.last >= first ?? .zero && !state.mayLackEntries(after: group.last)
      let counted = followsOn ? group.read.map { $0 &+ 1 } : nil
      (group.last, group.read) = (id, counted ?? state.added(through: id, first: first, count: count))
    }
  }

  /// Returns the number of entries that a group has yet to read; nil if that is unknown.
  func lag(of group: StreamConsumerGroup, _ store: inout Keyspace) throws(CommandError) -> Int64? {
    let (state, first) = (state, try firstID(&store))
    if store.rules.countsEachDelivery {
      // Entries that were trimmed before the group read them don't count.
      guard let first, max(group.last, state.deleted) >= first else { return Int64(count) }
    }
    let isKnown = group.read != nil && (count == 0 || !state.mayLackEntries(after: group.last))
    let read = isKnown ? group.read : state.added(through: group.last, first: first, count: count)
    return read.map { state.added == 0 ? 0 : Int64(clamping: state.added) - Int64(clamping: $0) }
  }
}
