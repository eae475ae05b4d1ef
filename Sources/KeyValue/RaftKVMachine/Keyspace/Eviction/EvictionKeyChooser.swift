import RaftCore
import Synchronization

/// Chooses the keys to evict. The choice belongs to one node, and the log names its result.
///
/// The node serves no client meanwhile, so each call does a few milliseconds of work, and the next call continues it.
final class EvictionKeyChooser: Sendable {
  enum SearchOutcome: Sendable {
    case victims(EvictionKeyList)
    /// The search needs another call.
    case undecided
    /// The policy spares all keys.
    case impossible
  }

  private struct Search {
    var sweep: EvictionCandidateScan
    var pool = EvictionCandidatePool()
    /// The number of steps since the sweep last completed its candidates, and the excess at the first of them.
    var steps = 0
    var firstExcess = 0
    /// The number of the lap at the last decision.
    var decidedLap: UInt64 = 0

    var size: Int { pool.size + sweep.size }

    mutating func decide(_ choice: SearchOutcome) -> SearchOutcome {
      decidedLap = sweep.lapCount
      return choice
    }
  }

  /// The number of steps that a search may take however fast the data grows.
  private let patience: Int
  /// The number of visits in one call. It grows with the number of victims that are needed.
  private let visitRange: ClosedRange<Int>
  private let sampledFrom: Int
  /// One search for each scope, the most recently used last.
  private let searches = Mutex<[Search]>([])
  /// The number of queries for the victims of namespaces so far.
  private let rounds = Atomic(0)

  /// The number of candidates beyond which the searches that weren't used for longest start over.
  private static var candidatesMax: Int { 400_000 }

  init(visits: ClosedRange<Int> = 8_192...32_768, patience: Int = 64, sampledFrom: Int = 200_000) {
    (visitRange, self.patience, self.sampledFrom) = (visits, patience, sampledFrom)
  }

  /// Looks for victims that free some bytes, or a part of them, to get below a limit.
  func choose(freeing bytes: Int, below limit: Int, by ranking: EvictionRanking, in store: Keyspace)
    -> SearchOutcome
  {
    var spent = 0
    return choose(freeing: bytes, below: limit, by: ranking, in: store, spent: &spent)
  }

  /// Looks for victims in the namespaces that exceed their own limits. They take turns at being the first, so a long search in one
  /// delays no other.
  func chooseInNamespaces(by recency: KeyAccessTable, in store: Keyspace) -> SearchOutcome {
    let full = store.namespaces.summary.excesses.filter { $0.evicts && !store.claims.preserves($0.name) }
    let first = rounds.wrappingAdd(1, ordering: .relaxed).oldValue % max(full.count, 1)
    var (all, spent, isUndecided) = (EvictionKeyList(), 0, false)
    for excess in full[first...] + full[..<first] {
      guard spent < visitRange.lowerBound, all.count < EvictionCandidatePool.victimsMax else { break }
      guard let record = store.namespaces[excess.name], let limit = record.settings.bytesMax else { continue }
      let policy = record.settings.policy ?? store.namespaces.cluster.policy
      let ranking = EvictionRanking(policy, recency, in: .namespace(record.name))
      spent += 64
      switch choose(freeing: record.bytesToEvict, below: limit, by: ranking, in: store, spent: &spent) {
      case .victims(let victims): for victim in victims { all.append(victim) }
      case .undecided: isUndecided = true
      case .impossible: break
      }
    }
    return !all.isEmpty ? .victims(all) : isUndecided ? .undecided : .impossible
  }

  private func choose(
    freeing bytes: Int, below limit: Int, by ranking: EvictionRanking, in store: Keyspace, spent: inout Int
  ) -> SearchOutcome {
    guard ranking.policy != .noEviction else { return .impossible }
    return searches.withLock { searches in
      let known = searches.lastIndex { $0.sweep.scope.name == ranking.scope.name }
      let fresh = Search(
        sweep: EvictionCandidateScan(ranking.policy, in: ranking.scope, sampledFrom: sampledFrom))
      var search = known.map { searches.remove(at: $0) } ?? fresh
      if search.sweep.policy != ranking.policy || search.sweep.scope != ranking.scope { search = fresh }
      let choice = advance(&search, freeing: bytes, below: limit, by: ranking, in: store, spent: &spent)
      var size = searches.reduce(0) { $0 + $1.size }
      while size > Self.candidatesMax || searches.count > NamespaceSettings.countMax {
        size -= searches.removeFirst().size
      }
      searches.append(search)
      return choice
    }
  }

  private func advance(
    _ search: inout Search, freeing bytes: Int, below limit: Int, by ranking: EvictionRanking,
    in store: Keyspace,
    spent: inout Int
  ) -> SearchOutcome {
    let average = ranking.scope.averageKeyBytes(in: store)
    let wanted = min(bytes / average + 1, visitRange.upperBound)
    let budget = min(
      max(2 * wanted * EvictionCandidateScan.visitsPerVictim, visitRange.lowerBound), visitRange.upperBound)
    var (ranking, visits) = (ranking, budget)
    defer { spent += budget - visits }
    while true {
      let victims = search.pool.victims(freeing: bytes, average: average, &ranking, in: store)
      guard victims.isEmpty else { return search.decide(.victims(victims)) }
      if search.sweep.isBarren(in: store) { return search.decide(.impossible) }
      guard visits > 0, search.pool.count == 0 else { return .undecided }
      if search.steps == 0 { search.firstExcess = bytes }
      search.steps += 1
      // A lap through a large database takes minutes. Worse victims are better than writes that wait for so long.
      let isOutrun = search.steps > patience && bytes - search.firstExcess > limit / 25
      // At such an excess, writes already wait, so the data can't outrun the search.
      let isBlocking = search.steps > 8 * patience && bytes > limit / 17
      // Counter-example to more laps: the few keys with an expiry are all used again during each lap.
      let isFutile = search.sweep.lapCount - search.decidedLap > 3
      let isHurried = isOutrun || isBlocking || isFutile
      if let pool = search.sweep.step(
        visits: &visits, wanted: wanted, isHurried: isHurried, &ranking, in: store)
      {
        search.pool = pool
        if !isHurried { search.steps = 0 }
      }
    }
  }
}
