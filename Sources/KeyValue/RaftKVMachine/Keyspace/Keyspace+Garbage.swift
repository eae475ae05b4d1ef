import RaftCore
import RaftStore

// What deletions leave behind. From feature level 11, it has one rule: a namespace has a queue of its garbage, its own writes work
// that off in proportion to their bytes, and nothing of it is evicted or refused while garbage remains that could make room.
// Ticks do the rest, for one namespace after another. A new value for a constant here needs a new feature level.

extension Keyspace {
  /// The most steps that a command or an eviction adds for the bytes that it wants to free.
  static var garbageStepsMax: Int { 20_000 }

  /// Whether any garbage remains, or a tick has to forget whose turn it is.
  var hasGarbage: Bool { legacyGarbage.exists(in: backend) || garbage.exists(in: backend) }

  /// Returns the number of deletions whose records a namespace still has.
  package func garbageCount(of namespace: Bytes) -> UInt64 { garbage.count(of: namespace, in: backend) }

  mutating func discard(_ item: GarbageItem) {
    if rules.ownsGarbage { garbage.put(item, in: &backend) } else { legacyGarbage.add(item, in: &backend) }
  }

  /// Discards all members in a namespace. Later collections have higher numbers, and aren't affected.
  mutating func discardCollections(of namespace: Bytes) {
    let latest = backend.number(at: StoredTable.latestCollection.prefix)
    if latest > 0 {
      discard(GarbageItem(id: latest, namespace: namespace, value: GarbageItem.allCollections))
    }
  }

  /// Moves some garbage of earlier feature levels into the queues.
  @inline(never)
  mutating func adoptLegacyGarbage() {
    for item in legacyGarbage.take(limit: 1_000, from: &backend) {
      // A flush may have queued all collections up to that number since.
      if !garbage.contains(item, in: backend) { garbage.put(item, in: &backend) }
    }
  }

  /// Lets the namespaces of a command that has ended work off their garbage.
  ///
  /// - Parameter steps: The least work for each.
  /// - Returns: The steps that this took.
  @inline(never)
  mutating func reclaimGarbage(of names: [Bytes], steps: Int) -> Int {
    var taken = 0
    // Freeing twice as much lets the garbage shrink although the command's own data may become garbage too.
    let bytes = 2 * max(createdBytes, 0)
    for name in names where garbage.count(of: name, in: backend) > 0 {
      var work = GarbageBudget(steps: steps...steps + Self.garbageStepsMax / names.count, bytes: bytes)
      reclaimGarbage(of: name, within: &work, withExpiries: true)
      taken += work.steps
    }
    garbage.refresh(from: backend)
    return taken
  }

  /// Removes the garbage that counts toward a namespace's size, until some bytes are freed. Returns the steps that this took.
  @discardableResult
  mutating func reclaimCollections(of namespace: Bytes, bytes: Int, stepsMax: Int) -> Int {
    guard bytes > 0, stepsMax > 0, garbage.count(of: namespace, in: backend) > 0 else { return 0 }
    var work = GarbageBudget(steps: 0...stepsMax, bytes: bytes)
    return reclaimGarbage(of: namespace, within: &work, withExpiries: false) ? work.steps : 0
  }

  /// Removes the garbage of any namespaces. Returns the spent budget; nil if there was none to remove.
  @discardableResult
  mutating func reclaimGarbage(limit: Int, withExpiries: Bool = true) -> GarbageBudget? {
    guard rules.ownsGarbage else {
      guard withExpiries || legacyGarbage.exists(in: backend) else { return nil }
      return legacyGarbage.reclaim(limit: limit, in: &backend, &counts, &namespaces)
    }
    var (work, hasFound) = (GarbageBudget(steps: limit), false)
    if garbage.mayExist {
      var (name, visited) = (garbage.namespace(after: nil, in: backend), [Bytes]())
      while let next = name, !work.isSpent, !visited.contains(next) {
        visited.append(next)
        if reclaimGarbage(of: next, within: &work, withExpiries: withExpiries) { hasFound = true }
        work.spend(steps: 4)
        name = garbage.namespace(after: next, in: backend)
      }
      garbage.endTurn(of: work.isSpent ? visited.last : nil, in: &backend)
      garbage.refresh(from: backend)
    }
    // A sweep that began below level 11 is in no queue.
    if withExpiries, !hasFound { ExpiryIndexCleanupCursor.advance(&self, steps: limit) }
    return hasFound ? work : nil
  }

  /// Works off a namespace's queue, and returns whether there was anything to do.
  @discardableResult
  private mutating func reclaimGarbage(
    of namespace: Bytes, within work: inout GarbageBudget, withExpiries: Bool
  )
    -> Bool
  {
    var previous: GarbageItem?
    while !work.isSpent {
      let items = garbage.items(of: namespace, after: previous, limit: 8, in: backend)
      if items.isEmpty, previous == nil { garbage.dropCount(of: namespace, from: &backend) }
      for item in items where !work.isSpent {
        guard item.id != GarbageItem.flushedExpiries || withExpiries else { return previous != nil }
        previous = item
        reclaim(item, within: &work)
      }
      if items.count < 8 { break }
    }
    return previous != nil
  }

  private mutating func reclaim(_ item: GarbageItem, within work: inout GarbageBudget) {
    guard item.id != GarbageItem.flushedExpiries else {
      // The sweep also visits the records of live keys, so it could go on for long without freeing the bytes that are wanted.
      let steps = min(max(work.stepsLeft, 16), 2_000)
      ExpiryIndexCleanupCursor.advance(&self, steps: steps)
      work.spend(steps: steps)
      if !ExpiryIndexCleanupCursor.includes(item.namespace, in: backend) {
        garbage.remove(item, from: &backend)
      }
      return
    }
    var rest = item
    if reclaimPart(of: &rest, within: &work) {
      garbage.remove(item, from: &backend)
      work.spend(steps: 1)
    } else if rest.value != item.value {
      garbage.put(rest, in: &backend)
    }
  }

  /// Returns whether nothing is left of the item.
  private mutating func reclaimPart(of item: inout GarbageItem, within work: inout GarbageBudget) -> Bool {
    guard var sweep = StaleScoreSweep(encoded: item.value) else {
      return item.remove(within: &work, in: &backend, &counts, &namespaces)
    }
    // A sweep rewrites the record of its key, which a running command may be about to store.
    guard !backend.undoLog.isOpen else {
      work.spend(steps: 1)
      return false
    }
    guard let rest = sweep.advance(in: item.namespace, within: &work, &self) else { return true }
    item.value = rest
    return false
  }
}
