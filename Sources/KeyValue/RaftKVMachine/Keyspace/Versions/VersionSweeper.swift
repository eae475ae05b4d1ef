import RaftCore
import RaftStore

/// Keeps the versions of namespaces within their limits, a part in each tick. A new value for a constant needs a new feature level.
///
/// A *sweep* walks through up to three ranges of a namespace. After a change of its settings, it copies the values that have no
/// version, so that a flush can be reverted. In the lists, it stores the deletions that flushes imply, and removes what has been
/// kept for long enough. At last, it removes the marks of those flushes.
enum VersionSweeper {
  /// The steps of one tick.
  private static var stepsMax: Int { 2_000 }
  /// The least time between two sweeps for deleted keys, in milliseconds.
  private static var pause: UInt64 { 3_600_000 }

  /// Starts or stops keeping versions after a change of settings.
  ///
  /// - Parameter former: The table before the change.
  static func follow(
    _ changes: [NamespaceSettingChange], after former: NamespaceTable, _ store: inout Keyspace
  ) {
    var previous: Bytes?
    for name in changes.map(\.namespace) where name != previous {
      previous = name
      let (old, new) = (former[name], store.namespaces[name])
      if new?.settings.keptVersions != nil {
        guard old?.settings != new?.settings else { continue }
        NamespaceVersionState.update(of: name, in: &store) { $0.beginSweep(of: name, copies: true) }
      } else if let old, store.backend.size(of: VersionLayout.key(.state, of: name)) != nil {
        let range = KeyLayout.range(of: name, in: .versions)
        store.backend.delete(from: range.lower, to: range.upper)
        store.counts.change(bytes: 0 &- old.usage.versionBytes)
      }
    }
    if store.namespaces.keepsVersions { advance(&store) } else { store.backend.delete(ExpiryRevisions.key) }
  }

  /// Returns the time from which ticks have work; nil if they have none.
  @inline(never)
  static func dueTime(in store: borrowing Keyspace) -> UInt64? {
    var due = UInt64.max
    for slot in slots(in: store) {
      let record = store.namespaces.records[slot]
      let state = NamespaceVersionState(of: record.name, in: store)
      if !state.cursor.isEmpty || record.hasExcessVersions && firstQueued(in: record.name, store) != nil {
        return store.time
      }
      due = min(due, state.sweepTime)
    }
    return due == .max ? nil : due
  }

  /// Does the work of a tick.
  @inline(never)
  static func advance(_ store: inout Keyspace) {
    var work = GarbageBudget(steps: stepsMax)
    for slot in slots(in: store) where !work.isSpent {
      shrink(slot, within: &work, &store)
      sweep(slot, within: &work, &store)
    }
  }

  /// Removes the oldest versions of the namespaces that a command has taken beyond their limits.
  @inline(never)
  static func makeRoom(_ store: inout Keyspace) {
    var work = GarbageBudget(steps: Keyspace.garbageStepsMax + 8 * store.tally.keys)
    for slot in store.namespaces.slotsWithExcessVersions { shrink(slot, within: &work, &store) }
  }

  /// A namespace that a split has frozen, or has left as the only copy, stays as it is.
  private static func slots(in store: borrowing Keyspace) -> [Int] {
    let (table, claims) = (store.namespaces, store.claims)
    return table.versionedSlots.filter { !claims.preserves(table.records[$0].name) }
  }

  // MARK: - The limit

  /// Returns the first stored key in the queue of a namespace.
  private static func firstQueued(in name: Bytes, _ store: borrowing Keyspace) -> Bytes? {
    let revision = NamespaceVersionState(of: name, in: store).oldestRevision
    return firstPairs(
      1, from: VersionLayout.key(.queue, of: name, number: revision),
      to: VersionLayout.end(of: .queue, of: name),
      in: store.backend
    ).first?.key
  }

  private static func shrink(_ slot: Int, within work: inout GarbageBudget, _ store: inout Keyspace) {
    let name = store.namespaces.records[slot].name
    while store.namespaces.records[slot].hasExcessVersions, !work.isSpent,
      let stored = firstQueued(in: name, store)
    {
      let start = VersionLayout.key(.queue, of: name).count
      let revision = stored.bigEndian(at: start)
      NamespaceVersionState.update(of: name, in: &store) { $0.oldestRevision = revision }
      work.spend(steps: 3)
      var timeline = KeyTimeline(Bytes(stored[(start + 8)...]), in: name, &store)
      // Only a forged snapshot queues a key that has no versions, or queues it twice.
      guard timeline.list.queuedRevision == revision,
        let oldest = timeline.list.first(where: { $0.recordBytes > 0 })
      else {
        store.backend.delete(stored)
        store.count(versionBytes: -stored.count, at: slot)
        continue
      }
      // If writes have displaced the key's oldest versions since it was queued, another key may have older ones.
      guard oldest.moment.revision == revision else {
        work.spend(onRecordOf: timeline.list.bytes.count)
        timeline.save(at: slot, requeues: true, &store)
        continue
      }
      work.spend(onRecordOf: oldest.recordBytes)
      timeline.catchUp(&store)
      if let last = timeline.list.last, timeline.list.versionCount == 1 {
        timeline.forget(through: last.moment, &store)
      } else {
        timeline.trim(to: 1, limit: 1, &store.backend)
      }
      timeline.save(at: slot, requeues: true, &store)
    }
  }

  // MARK: - Sweeps

  private static func sweep(_ slot: Int, within work: inout GarbageBudget, _ store: inout Keyspace) {
    let (name, time) = (store.namespaces.records[slot].name, store.time)
    var (cursor, sweptFlushes): (Bytes, UInt64) = ([], 0)
    NamespaceVersionState.update(of: name, in: &store) {
      if $0.cursor.isEmpty, $0.sweepTime <= time { $0.beginSweep(of: name, copies: false) }
      (cursor, sweptFlushes) = ($0.cursor, $0.sweptFlushes)
    }
    guard !cursor.isEmpty else { return }
    let (values, lists) = (KeyLayout.range(of: name), VersionLayout.key(.lists, of: name))
    let flushes = VersionLayout.key(.flushes, of: name)
    let isOver =
      walk(&cursor, from: values.lower, to: values.upper, &work, &store) { key, _, work, store in
        copy(key, at: slot, within: &work, &store)
      }
      && walk(&cursor, from: lists, to: flushes, &work, &store) { key, _, work, store in
        settle(key, at: slot, within: &work, &store)
      }
      && walk(
        &cursor, from: flushes, to: VersionLayout.key(.flushes, of: name, number: sweptFlushes), &work, &store
      ) {
        number, bytes, _, store in
        store.backend.delete(flushes + number)
        store.count(versionBytes: -bytes, at: slot)
      }
    NamespaceVersionState.update(of: name, in: &store) { $0.cursor = isOver ? [] : cursor }
  }

  /// Visits the pairs of a range from the cursor on, with the rest of each key and the size. Returns whether none is left.
  private static func walk(
    _ cursor: inout Bytes, from lower: Bytes, to upper: Bytes, _ work: inout GarbageBudget,
    _ store: inout Keyspace,
    _ visit: (Bytes, Int, inout GarbageBudget, inout Keyspace) -> Void
  ) -> Bool {
    if LexicographicMemberOrder.precedes(cursor, lower) { cursor = lower }
    while LexicographicMemberOrder.precedes(cursor, upper) {
      let pairs = firstPairs(64, from: cursor, to: upper, in: store.backend)
      guard !pairs.isEmpty else { break }
      for (stored, bytes) in pairs {
        guard !work.isSpent else { return false }
        work.spend(onRecordOf: bytes)
        visit(Bytes(stored[lower.count...]), bytes, &work, &store)
        cursor = stored + [0]
      }
    }
    return true
  }

  /// Returns the first keys of a range, with the sizes of their pairs. A database loads each value, so a long one ends them early.
  private static func firstPairs(
    _ limit: Int, from lower: Bytes, to upper: Bytes, in backend: borrowing NodeBackend
  )
    -> [(key: Bytes, bytes: Int)]
  {
    var pairs: [(key: Bytes, bytes: Int)] = []
    backend.scan(from: lower, to: upper, upTo: 0) { key, value in
      pairs.append((key, key.count + value.total))
      return pairs.count < limit && value.total < 64 << 10
    }
    return pairs
  }

  /// Gives a key its first version, unless that would displace others, or the cluster is full.
  private static func copy(
    _ key: Bytes, at slot: Int, within work: inout GarbageBudget, _ store: inout Keyspace
  ) {
    let record = store.namespaces.records[slot]
    var timeline = KeyTimeline(key, in: record.name, &store)
    guard timeline.list.isEmpty else { return }
    let bytes = timeline.valueBytes(in: store.backend)
    guard !store.lacksVersionRoom(at: slot),
      record.usage.bytes &+ bytes &+ 3 * (key.count + record.name.count) + 128 <= record.settings.bytesMax
        ?? .max
    else { return NamespaceVersionState.update(of: record.name, in: &store) { $0.hasGaps = true } }
    timeline.catchUp(&store)
    timeline.save(at: slot, &store)
    work.spend(onRecordOf: timeline.work.bytes)
  }

  private static func settle(
    _ key: Bytes, at slot: Int, within work: inout GarbageBudget, _ store: inout Keyspace
  ) {
    let (name, time) = (store.namespaces.records[slot].name, store.time)
    var timeline = KeyTimeline(key, in: name, &store)
    timeline.catchUp(&store)
    timeline.trim(to: store.namespaces.keptVersions(at: slot) ?? 1, &store.backend)
    if let last = timeline.list.last, last.state == .absent {
      let due = last.moment.time &+ KeyTimeline.deletedLifetime
      if due <= time {
        timeline.forget(through: last.moment, &store)
      } else {
        NamespaceVersionState.update(of: name, in: &store) {
          $0.sweepTime = min($0.sweepTime, max(due, time &+ pause))
        }
      }
    }
    timeline.save(at: slot, &store)
    work.spend(steps: 1 + timeline.work.records)
  }
}
