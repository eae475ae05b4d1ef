import RaftCore
import RaftStore

extension Keyspace {
  /// The number of members of removed collections that one eviction removes at most.
  private static var membersWithEviction: Int { 20_000 }

  /// The size that evicting a key frees on average, in bytes.
  var averageKeyBytes: Int { max(counts.bytes, 0) / max(counts.keys, 1) + Eviction.overheadBytes }

  /// Removes victims until enough is freed. Returns false if another eviction has run since they were chosen.
  /// Counter-example to running both: three nodes see the same excess, and evict three times as much.
  mutating func evict(_ eviction: Eviction) -> Bool {
    guard backend.number(at: StoredSettings.evictionKey) <= eviction.revision else { return false }
    backend.put(number: revision, for: StoredSettings.evictionKey)
    command = Eviction.eventName
    var (freed, membersLeft) = (0, Self.membersWithEviction)
    var victims = eviction.victims.makeIterator()
    while freed < eviction.bytes, membersLeft >= 4 {
      // Counter-example to going on while members remain: evicting a huge hash frees nothing at once, and the whole
      // cache is emptied.
      if hasGarbage {
        let reclaimed = garbage.reclaim(limit: min(membersLeft, 1_000), in: &backend, &counts)
        freed += reclaimed.bytes + reclaimed.members * Eviction.overheadBytes
        membersLeft -= max(reclaimed.members, 4)
        continue
      }
      backend.store.warm(victims)
      guard let victim = victims.next() else { break }
      KeyLayout.lend(victim.key, in: victim.namespace) { freed += remove(victim, at: $0) }
    }
    return true
  }

  /// Removes a key, and returns its size. Counter-example to ignoring the version: the key is written again while its
  /// eviction is on its way, and the new value goes.
  private mutating func remove(_ victim: VictimList.Victim, at stored: BorrowedBytes) -> Int {
    guard let (found, total) = backend.summary(of: stored), let header = found.header else { return 0 }
    guard header.version == victim.version else { return 0 }
    if !header.isExpired(at: time) { counts.evicted &+= 1 }
    erase((found, total), at: stored, keyBytes: victim.key.count, in: victim.namespace, keepsMembers: false)
    backend.store.state?.cache?.forget(stored.memory)
    let indexBytes = rules.countsIndexes && found.due != nil ? ExpiryIndex.recordBytes(of: stored) : 0
    return stored.count + total + max(indexBytes, Eviction.overheadBytes)
  }
}
