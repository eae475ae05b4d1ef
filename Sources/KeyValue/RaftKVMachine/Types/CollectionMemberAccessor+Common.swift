import RaftCore

extension CollectionMemberAccessor {
  /// Counts the members that all of some sets or sorted sets have, and stops at a limit unless that is 0. Nil is an absent key.
  static func countCommon(in inputs: [StoredCollection?], upTo limit: Int, _ store: inout Keyspace)
    throws(CommandError) -> Int
  {
    let sets: [StoredCollection] = inputs.compactMap { $0 }
    guard sets.count == inputs.count, let smallest = sets.min(by: { $0.count < $1.count }) else { return 0 }
    if limit == 0, !sets.contains(where: \.isPacked) {
      return try SetIntersectionCandidates(
        common: sets.map(StoredSet.init), smallest: StoredSet(smallest), &store
      ).count
    }
    let others = sets.filter { $0.key != smallest.key }
    var (count, cursor) = (0, UInt64(0))
    repeat {
      let page = try CollectionMemberAccessor(smallest).page(from: cursor, count: 32, &store)
      members: for found in page.members {
        for other in others where try value(of: found.member, in: other, &store) == nil { continue members }
        count += 1
        if count == limit { return count }
      }
      cursor = page.next
    } while cursor != 0
    return count
  }
}
