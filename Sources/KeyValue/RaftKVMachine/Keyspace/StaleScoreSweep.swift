import RaftCore

/// The removal of the ``StaleScores`` of one key, as the value of a ``GarbageItem``. It changes no version and no result, and has no charge.
///
/// The value has the byte 3, the number of places that it may still pass (8 bytes, big-endian), and the key. Each removal adds a
/// sweep that ends after one round. Counter-example to going on until the set is clean: a client keeps removing ranges, and no
/// later garbage of its namespace is ever freed.
///
/// The numbers here decide stored bytes, so changing one needs a feature level.
struct StaleScoreSweep {
  /// The number of scores that count as one step, and the most that it reads at once.
  private static var scoresPerStep: Int { 4 }
  private static var portionMax: Int { 2_048 }

  let key: Bytes
  var placesLeft = StoredCollection.placesEnd

  private var encoded: Bytes {
    var value: Bytes = [3]
    value.append(bigEndian: placesLeft)
    return value + key
  }

  /// Queues the sweep of a collection under its present key, if it has stale scores.
  static func begin(for set: StoredCollection, _ store: inout Keyspace) throws(CommandError) {
    guard set.staleScores != nil else { return }
    try store.discard(StaleScoreSweep(key: set.key.array).encoded, in: set.namespace)
  }

  /// Removes scores until a budget is spent. Returns the new value of its item; nil if it has ended.
  mutating func advance(in namespace: Bytes, within work: inout GarbageBudget, _ store: inout Keyspace)
    -> Bytes?
  {
    let (meter, tally) = (exchange(&store.meter, with: .unlimited), store.tally)
    defer { (store.meter, store.tally) = (meter, tally) }
    while placesLeft > 0, !work.isSpent {
      do throws(CommandError) {
        try sweepPortion(in: namespace, within: &work, &store)
        store.commit()
      } catch {
        // A damaged collection stays as it is.
        store.rollBack()
        placesLeft = 0
      }
    }
    return placesLeft > 0 ? encoded : nil
  }

  private mutating func sweepPortion(
    in namespace: Bytes, within work: inout GarbageBudget, _ store: inout Keyspace
  )
    throws(CommandError)
  {
    let stored = KeyLayout.storedKey(namespace: namespace, key: key)
    // The key may have a long value of another kind by now.
    guard store.backend.head(of: stored)?.0.kind == .sortedSet, let former = store.backend.get(stored),
      let value = StoredValue(encoded: former),
      var set = StoredCollection(value, namespace: namespace, key: key),
      let stale = set.staleScores
    else {
      placesLeft = 0
      return
    }
    let count = min(max(work.stepsLeft, 16) * Self.scoresPerStep, Self.portionMax)
    let (suspects, end) = try Self.suspects(among: count, in: set, stale, within: &work, &store)
    // Usually, the set has no scores left between the bounds, and this one lookup decides about all.
    let nextScore = try Self.firstScore(from: stale.lowest, in: set, &store)
    var removed = CollectionMemberBatch()
    try suspects.visitScores { member, score throws(CommandError) in
      let isStale = try score < nextScore ? true : stale.includes(score, of: member, in: set, &store)
      if isStale { removed.add(member) }
    }
    let before = store.counts.bytes
    try UnorderedMemberStorage.remove(found: removed, from: &set, &store)
    work.spend(steps: 4 + removed.count / Self.scoresPerStep, freeing: max(before &- store.counts.bytes, 0))
    set.staleScores = stale.passing(end - stale.next)
    placesLeft -= min(end - stale.next, placesLeft)
    store.rewrite(value, ofBytes: former.count, as: set, at: stored)
  }

  /// Reads about `count` scores. Returns those that may be stale, and the place before which it has read all.
  private static func suspects(
    among count: Int, in set: StoredCollection, _ stale: StaleScores, within work: inout GarbageBudget,
    _ store: inout Keyspace
  ) throws(CommandError) -> (CollectionMemberBatch, end: UInt64) {
    var (suspects, end) = (CollectionMemberBatch(), StoredCollection.placesEnd)
    var (read, last) = (0, stale.next)
    try store.lendStoredItems(.members, of: set, from: StoredCollection.bytes(ofPlace: stale.next)) {
      key, value in
      let (place, score) = (StoredCollection.place(atStartOf: key), StaleScores.score(in: value))
      guard read < count || place <= last else {
        end = place
        return false
      }
      (read, last) = (read + 1 + key.count / 256, max(place, last))
      if stale.mayInclude(score) { suspects.add(key.part(from: StoredCollection.hashBytes), score: score) }
      return true
    }
    work.spend(steps: read / scoresPerStep)
    return (suspects, end)
  }

  /// Returns the lowest score of the tree that isn't below another; infinity if there is none.
  private static func firstScore(from score: Double, in set: StoredCollection, _ store: inout Keyspace)
    throws(CommandError) -> Double
  {
    let rank = try ScoredMember.place(of: score).borrow { place throws(CommandError) in
      try TreeReader.seek(.key(place), in: set, &store).rank
    }
    return try rank < set.tree.count ? TreeReader.score(atRank: rank, in: set, &store) : .infinity
  }
}

extension StaleScoreSweep {
  /// Returns nil for another kind of item.
  init?(encoded value: Bytes) {
    guard value.count >= 9, value[0] == 3 else { return nil }
    self.init(key: value[9...].array, placesLeft: min(value.bigEndian(at: 1), StoredCollection.placesEnd))
  }
}
