import RaftCore
import RaftStore

/// Goes round all keys in short steps, and collects those with the lowest ranks. Each lap learns where the lowest sixth
/// of the remaining keys ends, and the next lap collects the keys up to that rank. A victim thus costs six visits.
/// Visits in a database are dear, so there a lap collects up to half of the keys, and the first lap only takes a sample.
///
/// A new key can have the lowest frequency or the earliest expiry, so for those orders each cutoff serves one lap, and the next
/// lap learns it anew. Otherwise, the cutoff would march through all keys while the new ones stay.
///
/// The stores can visit keys only in order. Counter-example to taking the oldest among neighbours: all keys `active:*`
/// are in use, and some of them go while the unused `old:*` stay.
struct EvictionCandidateScan {
  private struct FullPass {
    let table: StoredTable
    /// The revision at its start.
    let revision: UInt64
    /// The stored key at which the next step starts, and the one before which the lap ends.
    var hand: Bytes
    let end: Bytes
    /// The number of keys at its start, and that of the records visited so far.
    let keys: Int
    var visited = 0
    /// The number of those keys that the policy may evict.
    var eligible = 0
    /// Whether it only skims the records. That is enough, because the eviction looks up each victim.
    var skims = false
    /// The number of keys that each one in ``remaining`` stands for, and the number passed so far.
    var stride = 1
    var passed = 0
    var remaining = EvictionRankSample()
    var remainingLoad = EvictionCandidatePool.CapacityUsedByKeys()
    var hasEvictable = false
    /// The number of records that the policy spares.
    var spared = 0

    /// Whether a complete lap has skimmed too few of the keys that are there now. A sample lacks the unwritten ones.
    func hasMissedMany(of current: @autoclosure () -> Int) -> Bool {
      skims && 8 * visited < min(keys, current()) * (stride > 1 ? 4 : 7)
    }

    /// Passes a key, and returns whether it belongs to the sample.
    mutating func pass() -> Bool {
      passed += 1
      return passed % stride == 0
    }

    mutating func leave(_ stored: Bytes, rank: UInt64, valueBytes: Int) {
      remaining.add(rank)
      for _ in 0..<stride { remainingLoad.add(stored, valueBytes: valueBytes) }
    }

    /// Returns the highest rank for the next lap. In a database, it goes beyond the sixth while one pool can sort all the
    /// keys, or while they have two thirds of the age at which the sixth ends. Counter-example to always taking half: most
    /// keys are in use, and the first pool has only keys `active:*`.
    func cutoff(inDatabase: Bool, at now: UInt64) -> UInt64? {
      guard let sixth = remaining.endOfLowest(of: EvictionCandidateScan.visitsPerVictim) else { return nil }
      // Counter-example to half of the remaining keys: new ones replace the victims, so each lap gets only a third of all.
      let count = min(eligible / 2, remainingLoad.count * 80 / (remainingLoad.percent + 1))
      guard inDatabase, let half = remaining.endOfLowest(of: 2),
        let sortable = remaining.endOfLowest(count, of: remainingLoad.count)
      else { return sixth }
      // Any number of keys may share that last rank, and overflow the pool.
      return max(max(sortable, 1) - 1, min(EvictionCandidatePool.lastSimilar(to: sixth, at: now), half))
    }
  }

  static var visitsPerVictim: Int { 6 }
  /// The cost of a lookup, in visits.
  private static var lookupVisits: Int { 6 }
  /// The bytes that take as long to load as a visit takes.
  private static var visitBytes: Int { 1_024 }
  /// The distance between the keys of a sample. It is prime, because neighbouring keys often come in groups of a few kinds.
  private static var sampleStride: Int { 17 }

  /// The number of keys in a database from which the first lap takes a sample, and victims are sorted roughly.
  private let sampledFrom: Int
  let policy: EvictionPolicy
  let scope: EvictionNamespaceScope
  /// Whether it takes the start of the ``ExpiryIndex``. In one namespace, it would have to pass the records of all others.
  private let followsIndex: Bool
  /// The highest rank to collect; nil until a lap has found it.
  private var cutoff: UInt64?
  private var lap: FullPass?
  private(set) var lapCount: UInt64 = 0
  private var found = EvictionCandidatePool()
  /// Whether the last lap has skimmed too few keys, so that the next one must notice damage. Counter-example: a damaged block
  /// hides most keys from every lap, and this node evicts the others for the whole cluster, however young they are.
  private var isDoubtful = false
  /// The revision at the start of the last lap, if that found no key that the policy may evict.
  private var barrenSince: UInt64?

  init(_ policy: EvictionPolicy, in scope: EvictionNamespaceScope = .all(except: []), sampledFrom: Int = .max)
  {
    (self.policy, self.scope, self.sampledFrom) = (policy, scope, sampledFrom)
    followsIndex = policy == .volatileTTL && scope.name == nil
    if followsIndex || policy.isRandom { cutoff = .max }
  }

  /// The ``EvictionCandidatePool/size`` of its candidates.
  var size: Int { found.size }
  /// Whether new keys have the highest ranks.
  private var ranksByAge: Bool { policy.followsUse && !policy.followsFrequency }

  /// Returns whether the scope is known to have no key that the policy may evict.
  ///
  /// Counter-example to searching again: only fields expire, and a full node reads all its hashes without end.
  func isBarren(in store: borrowing Keyspace) -> Bool {
    if let name = scope.name, let record = store.namespaces[name], record.isMeasured {
      return record.usage.valueBytes <= 0 || !record.mayEvict(inheriting: policy)
    }
    guard let barrenSince else { return false }
    let changed = policy.isVolatile && scope.name == nil ? store.latestVolatileRevision : store.revision
    return changed <= barrenSince || scope.keyCounts(in: store).all == 0
  }

  /// Visits keys until the budget is used or the lap ends. Returns the candidates once they are complete.
  ///
  /// - Parameters:
  ///   - wanted: The approximate number of victims that are needed now.
  ///   - isHurried: Whether to settle for the candidates so far, or else for the best keys of this step.
  mutating func step(
    visits: inout Int, wanted: Int, isHurried: Bool, _ ranking: inout EvictionRanking, in store: Keyspace
  ) -> EvictionCandidatePool? {
    var lap = self.lap.take() ?? newLap(in: store)
    if lap.stride > 1, !isHurried, let state = store.backend.store.state {
      sample(lap, visits: &visits, &ranking, in: state, at: store.revision)
      return nil
    }
    let (takesAll, isInDatabase) = (isHurried && found.count == 0, store.backend.memoryBytes == nil)
    if policy.isRandom { cutoff = .max / UInt64(isInDatabase ? 2 : Self.visitsPerVictim) }
    let isOver = visit(&lap, visits: &visits, wanted: wanted, takesAll: takesAll, &ranking, in: store.backend)
    if isOver { isDoubtful = lap.hasMissedMany(of: scope.keyCounts(in: store).all) }
    if isOver, isDoubtful, !isHurried { found = EvictionCandidatePool() }
    barrenSince = isOver && !lap.hasEvictable && lap.stride == 1 && !isDoubtful ? lap.revision : nil
    if !isOver {
      self.lap = lap
    } else if !followsIndex, !policy.isRandom {
      let learned = lap.cutoff(inDatabase: isInDatabase && ranksByAge, at: store.revision)
      cutoff = ranksByAge || cutoff == nil || found.count == 0 ? learned : nil
    }
    guard found.count > 0, isOver || isHurried || found.isFull else { return nil }
    // Counter-example to the order of keys for a random policy: one small eviction takes half of the first prefix.
    if lap.skims, lap.keys >= sampledFrom, !takesAll, ranksByAge {
      found.sortRoughly(at: store.revision)
    } else {
      found.sort(keeping: takesAll ? found.count / Self.visitsPerVictim + 1 : .max)
    }
    return exchange(&found, with: EvictionCandidatePool())
  }

  /// Collects the next candidates of a lap, and returns whether it has ended.
  private mutating func visit(
    _ lap: inout FullPass, visits: inout Int, wanted: Int, takesAll: Bool, _ ranking: inout EvictionRanking,
    in backend: NodeBackend
  ) -> Bool {
    let (loadsValues, isIndex) = (backend.memoryBytes == nil, lap.table == .expiries)
    var isOver = true
    visits -= Self.lookupVisits
    Self.scan(lap, in: backend) { key, value in
      // The index has the order of this policy, so its start is enough. Passing spared records must pay off, though.
      if followsIndex, found.count >= max(wanted, lap.spared / Self.visitsPerVictim) || found.isFull {
        return false
      }
      guard visits > 0, !found.isFull else {
        (lap.hand, isOver) = (key, false)
        return false
      }
      let stored = isIndex ? StoredTable.values.prefix + key.dropFirst(StoredTable.prefixBytes + 8) : key
      guard ranking.covers(stored) else {
        (visits, lap.spared) = (visits - 1, lap.spared + 1)
        guard !isIndex, stored.starts(with: ranking.prefix) else { return true }
        (lap.hand, isOver) = (KeyLayout.range(of: ranking.namespace).upper, false)
        return false
      }
      lap.visited += 1
      let head = isIndex ? backend.part(StoredValue.headRange, of: stored) : value
      let loaded = key.count + (loadsValues ? head?.total ?? 0 : 0)
      visits -= (isIndex ? Self.lookupVisits : 1) + loaded / Self.visitBytes
      guard let head, let header = StoredValue.Header(head.bytes),
        let rank = ranking.rank(of: stored, header, seed: lapCount)
      else {
        lap.spared += 1
        return true
      }
      lap.hasEvictable = true
      let isLow = cutoff.map { rank <= $0 } ?? false
      if !isLow, lap.pass() { lap.leave(stored, rank: rank, valueBytes: head.total) }
      guard isLow || takesAll else { return true }
      found.add(stored, rank: rank, header: header, valueBytes: head.total)
      return true
    }
    return isOver
  }

  /// Visits the remaining records of a lap, with their heads.
  private static func scan(_ lap: FullPass, in backend: NodeBackend, _ visit: (Bytes, ValuePart) -> Bool) {
    let length = StoredValue.headRange.count
    guard lap.skims, let state = backend.store.state else {
      return backend.scan(from: lap.hand, to: lap.end, upTo: length, visit)
    }
    state.skim(from: lap.hand, to: lap.end, upTo: length, visit)
  }

  /// Runs a step of a lap that only learns the cutoff.
  private mutating func sample(
    _ start: FullPass, visits: inout Int, _ ranking: inout EvictionRanking, in state: MachineState,
    at now: UInt64
  ) {
    var (lap, isOver) = (start, true)
    visits -= Self.lookupVisits
    state.sample(from: start.hand, to: start.end, upTo: StoredValue.headRange.count) { bytes in
      visits -= 1 + bytes / Self.visitBytes
      lap.visited += 1
      return lap.pass() || visits <= 0
    } _: { key, head in
      if lap.passed % lap.stride == 0, let header = StoredValue.Header(head.bytes),
        let rank = ranking.rank(of: key, header, seed: 0)
      {
        lap.leave(key, rank: rank, valueBytes: head.total)
      }
      if visits <= 0 { (lap.hand, isOver) = (key + [0], false) }
      return isOver
    }
    if isOver { isDoubtful = lap.hasMissedMany(of: lap.keys) }
    if isOver { cutoff = lap.cutoff(inDatabase: ranksByAge, at: now) } else { self.lap = lap }
  }

  /// Starts a lap. The index of expiries needs a lookup for each key, so it's better only if few keys expire.
  private mutating func newLap(in store: borrowing Keyspace) -> FullPass {
    lapCount += 1
    let (keys, expiring) = scope.keyCounts(in: store)
    let areFew = scope.name == nil && store.counts.expiring.reduce(0, &+) < keys / Self.lookupVisits
    let table: StoredTable = followsIndex || policy.isVolatile && areFew ? .expiries : .values
    let range = table == .values ? scope.range : (ExpiryIndex.start, table.end)
    var lap = FullPass(table: table, revision: store.revision, hand: range.0, end: range.1, keys: keys)
    lap.eligible = policy.isVolatile ? expiring : lap.keys
    // The start of the index is read again and again, so it gains from the cache.
    lap.skims = table == .values && !isDoubtful && store.backend.store.state != nil
    // A sample lacks the recent changes, so they must be a small part of the keys.
    if lapCount == 1, cutoff == nil, table == .values, let state = store.backend.store.state, state.canSample,
      keys >= max(sampledFrom, 4 * state.recentRecords)
    {
      lap.stride = Self.sampleStride
    }
    return lap
  }
}
