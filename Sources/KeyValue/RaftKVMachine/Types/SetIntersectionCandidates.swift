import RaftCore

import struct RaftSystem.ByteArrayBuilder
import struct RaftSystem.ByteBuffer

/// The candidates for an intersection or a difference of sets that aren't packed. All such sets have the same order, so one
/// pass compares two of them.
struct SetIntersectionCandidates {
  private var keys = ByteBuffer()
  private var candidates: [Range<Int>] = []

  /// Starts with all members of a set.
  init(_ set: StoredSet, _ store: inout Keyspace) throws(CommandError) {
    try store.meter.gather(items: set.count)
    var (keys, candidates) = (ByteBuffer(capacity: 24 * min(set.count, 4_096)), [Range<Int>]())
    candidates.reserveCapacity(min(set.count, 4_096))
    try store.lendItems(.members, of: set.record) { key, _ in
      candidates.append(keys.count..<keys.count + key.count)
      keys.append(upTo: key.count) { $0.append(string: key) }
      return true
    }
    (self.keys, self.candidates) = (keys, candidates)
  }

  /// Starts with the members that all sets have in common. A sorted set may stand in for a set.
  init(common sets: [StoredSet], smallest: StoredSet, _ store: inout Keyspace) throws(CommandError) {
    try self.init(smallest, &store)
    for set in sets where set.record.key != smallest.record.key { try keep(true, in: set, &store) }
  }

  var count: Int { candidates.count }
  var members: [Bytes] { candidates.map(member) }

  private func member(at range: Range<Int>) -> Bytes {
    keys.withMemory { BorrowedBytes($0).part(range).part(from: StoredCollection.hashBytes).array }
  }

  /// Keeps the candidates that are in a set, or those that aren't.
  mutating func keep(_ isWanted: Bool, in set: StoredSet, _ store: inout Keyspace) throws(CommandError) {
    var kept: [Range<Int>] = []
    if set.count > 4 * candidates.count {
      for range in candidates where try set.contains(member(at: range)[...], &store) == isWanted {
        kept.append(range)
      }
    } else {
      try store.meter.charge(32 * candidates.count)
      try keys.borrow { keys throws(CommandError) in kept = try merge(keys, with: set, isWanted, &store) }
    }
    candidates = kept
  }

  private func merge(_ keys: BorrowedBytes, with set: StoredSet, _ isWanted: Bool, _ store: inout Keyspace)
    throws(CommandError) -> [Range<Int>]
  {
    var (kept, next) = ([Range<Int>](), 0)
    let isCharged = !store.rules.boundsPageCosts
    try store.lendItems(.members, of: set.record, keepsBuckets: isCharged) { [candidates] key, _ in
      while next < candidates.count {
        let order = keys.part(candidates[next]).order(against: key)
        if order > 0 { return true }
        if (order == 0) == isWanted { kept.append(candidates[next]) }
        next += 1
      }
      return false
    }
    return isWanted ? kept : kept + candidates[next...]
  }
}
