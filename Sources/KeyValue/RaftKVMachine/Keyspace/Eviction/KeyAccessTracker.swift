import RaftCore
import Synchronization

/// A replica's knowledge of the use of keys. It sees the uses in log entries by itself, and nodes tell each other about
/// those in queries. Long queries run on other threads.
///
/// A read adds to a key's number of uses only when its report comes out of the log, even at the node that has served it.
/// Otherwise, that node would count it twice.
package final class KeyAccessTracker: Sendable {
  private struct State {
    var recency = KeyAccessTable()
    /// The keys that were read since the last report, and how often.
    var unreported: [UInt64] = []
    var readCounts: [UInt64: UInt64] = [:]
    var wake: (@Sendable () -> Void)?
  }

  /// The maximum number of keys in one report. Only this replica knows of further reads.
  private static var reportMax: Int { 1 << 16 }

  private let state = Mutex(State())

  /// Notes the first revision of a second.
  func note(_ revision: UInt64, atSeconds seconds: UInt64) {
    state.withLock { $0.recency.note(revision, atSeconds: seconds) }
  }

  /// Notes uses that all replicas learn of from the log.
  ///
  /// - Parameter counts: Whether any policy depends on the number of uses.
  func note(logged digests: [UInt64], at revision: UInt64, counts: Bool) {
    state.withLock { for digest in digests { $0.recency.note(digest, at: revision, adding: counts ? 1 : 0) } }
  }

  /// Does the same for the words of ``KeyAccessCount``s.
  func note(counted words: [UInt64], at revision: UInt64) {
    state.withLock {
      for use in words.lazy.map(KeyAccessCount.init) {
        $0.recency.note(use.digest, at: revision, adding: use.count)
      }
    }
  }

  /// Notes the uses in a query that has seen a revision.
  func note(read digests: [UInt64], after revision: UInt64) {
    let wake = state.withLock { state in
      for digest in digests {
        let isReported = state.unreported.count < Self.reportMax
        state.recency.note(digest, at: revision &+ 1, adding: isReported ? 0 : 1)
        guard isReported else { continue }
        let known = state.readCounts.count
        state.readCounts[digest, default: 0] += 1
        if state.readCounts.count > known { state.unreported.append(digest) }
      }
      return state.wake.take()
    }
    wake?()
  }

  /// Returns the keys that queries have used since the last call. The next such query calls `wake`, on its own thread.
  ///
  /// - Parameter counting: Whether to return the words for ``InternalOperationCall/counted(_:)`` instead of digests.
  package func takeReads(counting: Bool = false, thenCalling wake: @escaping @Sendable () -> Void) -> [UInt64]
  {
    let (digests, readCounts) = state.withLock { state in
      state.wake = wake
      return (exchange(&state.unreported, with: []), exchange(&state.readCounts, with: [:]))
    }
    return counting ? digests.map { KeyAccessCount($0, count: readCounts[$0] ?? 1).word } : digests
  }

  /// Returns a key's idle time, and its logarithmic counter as Redis has it.
  ///
  /// - Parameter version: The revision of its last write.
  func statistics(of digest: UInt64, version: UInt64, in store: borrowing Keyspace) -> (
    idleSeconds: UInt64, counter: UInt64
  ) {
    let (revision, now) = (store.revision, store.currentTime / 1_000)
    return state.withLock { state in
      let last = max(state.recency.lastUse(of: digest), version)
      let idle = last > revision ? 0 : state.recency.times.seconds(since: last, at: now)
      let reads = state.readCounts[digest] ?? 0
      return (idle, state.recency.counter(of: digest, adding: reads, idleSeconds: idle, at: now))
    }
  }

  /// The revisions of all known uses. Counter-example to lending them under the lock: a search for victims waits for the
  /// disk, and the thread that stands in for the loop waits for the search, instead of sending heartbeats.
  var recency: KeyAccessTable { state.withLock { $0.recency } }
}
