import RaftCore
import Synchronization

/// Chooses the keys to evict. The choice belongs to one node, and the log names its result.
///
/// The node serves no client meanwhile, so each call does a few milliseconds of work, and the next call continues it.
final class VictimChooser: Sendable {
  enum Choice: Sendable {
    case victims(VictimList)
    /// The search needs another call.
    case undecided
    /// The policy spares all keys.
    case impossible
  }

  private struct Search {
    var sweep: VictimSweep
    var pool = VictimPool()
    /// The number of steps since the sweep last completed its candidates, and the excess at the first of them.
    var steps = 0
    var firstExcess = 0
    /// The number of the lap at the last decision.
    var decidedLap: UInt64 = 0

    mutating func decide(_ choice: Choice) -> Choice {
      decidedLap = sweep.lapCount
      return choice
    }
  }

  /// The number of steps that a search may take however fast the data grows.
  private let patience: Int
  /// The number of visits in one call. It grows with the number of victims that are needed.
  private let visitRange: ClosedRange<Int>
  private let sampledFrom: Int
  private let search = Mutex(Search(sweep: VictimSweep(.noEviction)))

  init(visits: ClosedRange<Int> = 8_192...32_768, patience: Int = 64, sampledFrom: Int = 200_000) {
    (visitRange, self.patience, self.sampledFrom) = (visits, patience, sampledFrom)
  }

  /// Looks for victims that free some bytes, or a part of them, to get below a limit.
  func choose(freeing bytes: Int, below limit: Int, by ranking: VictimRanking, in store: Keyspace) -> Choice {
    guard ranking.policy != .noEviction else { return .impossible }
    let wanted = min(bytes / store.averageKeyBytes + 1, visitRange.upperBound)
    let needed = 2 * wanted * VictimSweep.visitsPerVictim
    return search.withLock { search in
      var (ranking, visits) = (ranking, min(max(needed, visitRange.lowerBound), visitRange.upperBound))
      if search.sweep.policy != ranking.policy {
        search = Search(sweep: VictimSweep(ranking.policy, sampledFrom: sampledFrom))
      }
      while true {
        let victims = search.pool.victims(freeing: bytes, &ranking, in: store)
        guard victims.isEmpty else { return search.decide(.victims(victims)) }
        // Counter-example to searching again: only fields expire, and a full node reads all its hashes without end.
        let changed = ranking.policy.isVolatile ? store.latestVolatileRevision : store.revision
        if let since = search.sweep.barrenSince, changed <= since { return search.decide(.impossible) }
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
}
