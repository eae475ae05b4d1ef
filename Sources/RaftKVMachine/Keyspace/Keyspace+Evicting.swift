import RaftCore
import RaftStore

extension Keyspace {
  /// The number of members of removed collections that one eviction removes at most.
  private static var membersWithEviction: Int { 20_000 }

  /// Removes victims until enough is freed. Returns false if another eviction has run since they were chosen.
  /// Counter-example to running both: three nodes see the same excess, and evict three times as much.
  mutating func evict(_ eviction: EvictionBatch) -> Bool {
    guard backend.number(at: StoredSettings.evictionKey) <= eviction.revision else { return false }
    backend.put(number: revision, for: StoredSettings.evictionKey)
    command = EvictionBatch.eventName
    var (freed, membersLeft) = (0, Self.membersWithEviction)
    var victims = eviction.victims.makeIterator()
    var run = NamespaceEvictionCounter()
    defer { run.end(in: &self) }
    while freed < eviction.bytes, membersLeft >= 4 {
      // Counter-example to going on while members remain: evicting a huge hash frees nothing at once, and the whole
      // cache is emptied.
      if hasGarbage {
        let reclaimed = garbage.reclaim(limit: min(membersLeft, 1_000), in: &backend, &counts, &namespaces)
        freed += reclaimed.bytes + reclaimed.members * EvictionBatch.overheadBytes
        membersLeft -= max(reclaimed.members, 4)
        continue
      }
      backend.store.warm(victims)
      guard let victim = victims.next() else { break }
      run.enter(victim.namespace, in: &self)
      KeyLayout.lend(victim.key, in: victim.namespace) { freed += remove(victim, at: $0)?.bytes ?? 0 }
    }
    return true
  }

  /// Removes victims from the namespaces that exceed their own limits. The size and the policy of a namespace are replicated, so
  /// the choice may be of any age, and no eviction overtakes another.
  mutating func evict(fromNamespaces list: EvictionKeyList) {
    command = EvictionBatch.eventName
    var (victims, run, membersLeft) = (
      list.makeIterator(), NamespaceEvictionCounter(), Self.membersWithEviction
    )
    var (slot, policy) = (Int?.none, EvictionPolicy.noEviction)
    defer { run.end(in: &self) }
    while membersLeft > 0 {
      backend.store.warm(victims)
      guard let victim = victims.next() else { break }
      if run.enter(victim.namespace, in: &self) {
        slot = namespaces.slot(of: victim.namespace)
        policy = namespaces.settings(at: slot).policy
      }
      guard let slot, policy != .noEviction, reclaimLastVictim(at: slot, membersLeft: &membersLeft),
        namespaces.records[slot].bytesToEvict > 0
      else { continue }
      KeyLayout.lend(victim.key, in: victim.namespace) {
        guard let id = remove(victim, at: $0, needsExpiry: policy.isVolatile)?.collection else { return }
        namespaces.set(lastVictim: id, at: slot)
        _ = reclaimLastVictim(at: slot, membersLeft: &membersLeft)
      }
    }
  }

  /// Removes the members of a namespace's last victim, and returns whether all are gone. They don't wait behind those of other
  /// namespaces. Otherwise, evicting a huge hash would free nothing at once, and the whole cache would be emptied.
  private mutating func reclaimLastVictim(at slot: Int, membersLeft: inout Int) -> Bool {
    while case let id = namespaces.records[slot].lastVictim, id != 0 {
      guard membersLeft > 0 else { return false }
      let name = namespaces.records[slot].name
      let (members, isDone) = garbage.reclaim(id, of: name, limit: 1_000, in: &backend, &counts, &namespaces)
      membersLeft -= isDone ? max(members, 4) : 1_000
      if isDone { namespaces.set(lastVictim: 0, at: slot) }
    }
    return true
  }

  /// Removes a key, and returns its size. Counter-example to ignoring the version: the key is written again while its
  /// eviction is on its way, and the new value goes.
  private mutating func remove(
    _ victim: EvictionKeyList.Victim, at stored: BorrowedBytes, needsExpiry: Bool = false
  )
    -> (bytes: Int, collection: UInt64?)?
  {
    guard let (found, total) = backend.summary(of: stored), let header = found.header else { return nil }
    guard header.version == victim.version, header.expiry != nil || !needsExpiry else { return nil }
    if !header.isExpired(at: time) { counts.evicted &+= 1 }
    erase((found, total), at: stored, keyBytes: victim.key.count, in: victim.namespace, keepsMembers: false)
    backend.store.state?.cache?.forget(stored.memory)
    let indexBytes = rules.countsIndexes && found.due != nil ? ExpiryIndex.recordBytes(of: stored) : 0
    return (
      stored.count + total + Int(found.singlePageBytes) + max(indexBytes, EvictionBatch.overheadBytes),
      found.collection
    )
  }
}

/// Consecutive victims of one namespace, which its ``NamespaceEventCounters`` counts together.
private struct NamespaceEvictionCounter {
  private var namespace: Bytes?
  /// The number of all evicted keys at its start.
  private var start: UInt64 = 0

  /// Returns whether a new run begins.
  @discardableResult
  mutating func enter(_ next: Bytes, in store: inout Keyspace) -> Bool {
    guard next != namespace else { return false }
    end(in: &store)
    (namespace, start) = (next, store.counts.evicted)
    return true
  }

  func end(in store: inout Keyspace) {
    guard let namespace else { return }
    let hasRecord =
      store.namespaces.slot(of: namespace) != nil || NumberedDatabases.number(of: namespace) != nil
    store.activity.note(evictions: store.counts.evicted &- start, in: namespace, hasRecord: hasRecord)
  }
}
