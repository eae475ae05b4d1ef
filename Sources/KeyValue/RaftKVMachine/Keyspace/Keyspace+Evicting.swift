import RaftCore
import RaftStore

extension Keyspace {
  /// Removes victims until enough is freed. Returns false if another eviction has run since they were chosen.
  /// Counter-example to running both: three nodes see the same excess, and evict three times as much.
  mutating func evict(_ eviction: EvictionBatch) -> Bool {
    guard backend.number(at: StoredSettings.evictionKey) <= eviction.revision else { return false }
    backend.put(number: revision, for: StoredSettings.evictionKey)
    command = EvictionBatch.eventName
    var (freed, membersLeft) = (0, Self.garbageStepsMax)
    var victims = eviction.victims.makeIterator()
    var (run, mayHaveCollections) = (NamespaceEvictionCounter(), true)
    defer { run.end(in: &self) }
    while freed < eviction.bytes, membersLeft >= 4 {
      // Counter-example to going on while members remain: evicting a huge hash frees nothing at once, and the whole
      // cache is emptied.
      if mayHaveCollections, let work = reclaimGarbage(limit: min(membersLeft, 1_000), withExpiries: false) {
        freed += work.bytes + work.records * EvictionBatch.overheadBytes
        membersLeft -= max(rules.ownsGarbage ? work.steps : work.records, 4)
        // A sweep of stale scores reads a whole set, however little it frees.
        if rules.leavesStaleScores, work.bytes < work.steps { mayHaveCollections = false }
        continue
      }
      backend.store.warm(victims)
      guard let victim = victims.next() else {
        if rules.ownsGarbage { reclaimGarbage(limit: min(membersLeft, 2_000)) }
        break
      }
      run.enter(victim.namespace, in: &self)
      KeyLayout.lend(victim.key, in: victim.namespace) {
        let removed = remove(victim, at: $0)
        (freed, mayHaveCollections) = (freed + (removed?.bytes ?? 0), removed?.collection != nil)
      }
    }
    return true
  }

  /// Removes victims from the namespaces that exceed their own limits. The size and the policy of a namespace are replicated, so
  /// the choice may be of any age, and no eviction overtakes another.
  mutating func evict(fromNamespaces list: EvictionKeyList) {
    command = EvictionBatch.eventName
    var (victims, run, membersLeft) = (
      list.makeIterator(), NamespaceEvictionCounter(), Self.garbageStepsMax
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
      guard let slot, policy != .noEviction, reclaimBeforeEvicting(at: slot, membersLeft: &membersLeft),
        namespaces.records[slot].bytesToEvict > 0
      else { continue }
      KeyLayout.lend(victim.key, in: victim.namespace) {
        guard let id = remove(victim, at: $0, needsExpiry: policy.isVolatile)?.collection else { return }
        if !rules.ownsGarbage { namespaces.set(lastVictim: id, at: slot) }
        _ = reclaimBeforeEvicting(at: slot, membersLeft: &membersLeft)
      }
    }
  }

  /// Makes room with a namespace's garbage, and returns whether none is left. Otherwise, deleting or evicting a huge hash would
  /// free nothing at once, and the whole cache would be emptied.
  private mutating func reclaimBeforeEvicting(at slot: Int, membersLeft: inout Int) -> Bool {
    guard rules.ownsGarbage else {
      return legacyGarbage.reclaimLastVictim(
        at: slot, membersLeft: &membersLeft, in: &backend, &counts, &namespaces)
    }
    guard garbage.mayExist else { return true }
    let (name, bytes) = (namespaces.records[slot].name, namespaces.records[slot].bytesToEvict)
    // A sweep of stale scores would otherwise take all steps, and leave none for victims.
    let stepsMax = rules.leavesStaleScores ? (membersLeft + 1) / 2 : membersLeft
    membersLeft -= reclaimCollections(of: name, bytes: bytes, stepsMax: stepsMax)
    return !garbage.hasCollections(of: name, withSweeps: false, in: backend)
  }

  /// Removes a key, and returns its size. Counter-example to ignoring the version: the key is written again while its
  /// eviction is on its way, and the new value goes.
  private mutating func remove(
    _ victim: EvictionKeyList.Victim, at stored: BorrowedBytes, needsExpiry: Bool = false
  )
    -> (bytes: Int, collection: UInt64?)?
  {
    // The victim may have been chosen before a split froze its namespace.
    if hasClaims, claims.preserves(victim.namespace) { return nil }
    guard let (found, total) = backend.summary(of: stored), let header = found.header else { return nil }
    guard header.version == victim.version, header.expiry != nil || !needsExpiry else { return nil }
    var versionBytes = 0
    if namespaces.keepsVersions {
      guard recorder.evictedCount < Self.garbageStepsMax else { return nil }
      versionBytes = VersionRecorder.evict(victim.key, in: victim.namespace, &self)
    }
    if !header.isExpired(at: time) { counts.evicted &+= 1 }
    erase((found, total), at: stored, keyBytes: victim.key.count, in: victim.namespace, keepsMembers: false)
    backend.store.state?.cache?.forget(stored.memory)
    let indexBytes = rules.countsIndexes && found.due != nil ? ExpiryIndex.recordBytes(of: stored) : 0
    return (
      stored.count + total + Int(found.singlePageBytes) + max(indexBytes, EvictionBatch.overheadBytes)
        &+ versionBytes,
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
