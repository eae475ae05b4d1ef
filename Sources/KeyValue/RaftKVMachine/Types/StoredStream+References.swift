import RaftCore

/// What a removal does with an entry that some group isn't done with.
enum StreamReferencePolicy: String {
  case leavePending = "KEEPREF"
  case removePending = "DELREF"
  case keepEntry = "ACKED"
}

extension StoredStream {
  /// Removes up to `wanted` of the oldest entries with regard to the groups, and returns their number.
  ///
  /// - Parameter end: The ID from which on all entries stay.
  mutating func removeOldest(
    _ wanted: Int, before end: StreamID?, by policy: StreamReferencePolicy, _ store: inout Keyspace
  ) throws(CommandError) -> Int {
    let groups = wanted > 0 && policy != .leavePending ? try groups(&store) : []
    guard let lastRead = groups.map(\.last).min() else {
      try removeFirst(wanted, &store)
      return wanted
    }
    var lists = groups.map { StreamPendingEntryList(of: $0, in: self) }
    // The entries before the first one that stays go as one range.
    var (leading, scattered, hasKept) = (0, [StreamID](), false)
    var (start, batchSize) = (StreamID?.some(.zero), min(wanted, 1_024))
    while leading + scattered.count < wanted, let first = start {
      var ids: [StreamID] = []
      _ = try visitEntries(from: first, &store) { place, _ in
        let id = StreamID(place.array)
        guard end.map({ id < $0 }) ?? true, policy == .removePending || id <= lastRead else { return false }
        ids.append(id)
        return ids.count < batchSize
      }
      (start, batchSize) = (ids.count == batchSize ? ids.last?.next : nil, min(2 * batchSize, 1_024))
      if policy == .removePending { ids = Array(ids.prefix(wanted - leading)) }
      let kept = try Self.settle(ids, in: &lists, by: policy, &store)
      for id in ids where leading + scattered.count < wanted {
        if kept.contains(id) { hasKept = true } else if hasKept { scattered.append(id) } else { leading += 1 }
      }
    }
    for place in lists.indices where policy == .removePending { try lists[place].save(&store) }
    try removeFirst(leading, &store)
    // Only XDEL and its like count as deletions.
    let former = state
    for id in scattered { _ = try remove(id, &store) }
    state = former
    return leading + scattered.count
  }

  /// Applies a policy to the pending ones among some ascending IDs, and returns those whose entries must stay.
  private static func settle(
    _ ids: [StreamID], in lists: inout [StreamPendingEntryList], by policy: StreamReferencePolicy,
    _ store: inout Keyspace
  ) throws(CommandError) -> Set<StreamID> {
    guard let first = ids.first, let last = ids.last else { return [] }
    let (range, present) = (SortedIndexKeyRange(lower: first.place, upper: last.place + [0]), Set(ids))
    var kept = Set<StreamID>()
    for place in lists.indices {
      for entry in try lists[place].entries(at: range, &store, where: { present.contains($0.id) }) {
        if policy == .keepEntry { kept.insert(entry.id) } else { try lists[place].remove(entry.id, &store) }
      }
    }
    return kept
  }
}
