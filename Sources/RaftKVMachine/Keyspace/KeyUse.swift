import RaftCore
import Synchronization

/// The keys that one log entry or query has found. No result depends on them.
///
/// Counter-example to going by the words of a command: `SORT … BY` and scripts use keys that they don't name, and
/// `XREADGROUP` is a write that leaves the version of its key as it is.
struct TouchedKeys: Sendable {
  private static var countMax: Int { 1 << 18 }

  /// Whether the policy of eviction depends on use.
  var isWanted = false
  /// Whether the running command only inspects keys.
  var isInspecting = false
  private(set) var digests: [UInt64] = []

  @inline(__always)
  mutating func note(_ key: some ByteString, in namespace: Bytes) {
    if isWanted, !isInspecting { key.lend { add($0, in: namespace) } }
  }

  @inline(never)
  private mutating func add(_ key: BorrowedBytes, in namespace: Bytes) {
    if digests.count < Self.countMax { digests.append(KeyRecency.digest(of: key, in: namespace)) }
  }
}

/// A replica's knowledge of the use of keys. It sees the uses in log entries by itself, and nodes tell each other about
/// those in queries. Long queries run on other threads.
package final class KeyUse: Sendable {
  private struct State {
    var recency = KeyRecency()
    var unreported: Set<UInt64> = []
    var wake: (@Sendable () -> Void)?
  }

  /// The maximum number of keys in one report. Only this replica knows of further reads.
  private static var reportMax: Int { 1 << 16 }

  private let state = Mutex(State())

  /// Notes uses that all replicas learn of from the log.
  func note(logged digests: [UInt64], at revision: UInt64) {
    guard !digests.isEmpty else { return }
    state.withLock { for digest in digests { $0.recency.note(digest, at: revision) } }
  }

  /// Notes the uses in a query that has seen a revision.
  func note(read digests: [UInt64], after revision: UInt64) {
    guard !digests.isEmpty else { return }
    let wake = state.withLock { state in
      for digest in digests {
        state.recency.note(digest, at: revision &+ 1)
        if state.unreported.count < Self.reportMax { state.unreported.insert(digest) }
      }
      return state.wake.take()
    }
    wake?()
  }

  /// Returns the keys that queries have used since the last call. The next such query calls `wake`, on its own thread.
  package func takeReads(thenCalling wake: @escaping @Sendable () -> Void) -> [UInt64] {
    let digests = state.withLock { state in
      state.wake = wake
      return exchange(&state.unreported, with: [])
    }
    return digests.sorted()
  }

  /// The revisions of all known uses. Counter-example to lending them under the lock: a search for victims waits for the
  /// disk, and the thread that stands in for the loop waits for the search, instead of sending heartbeats.
  var recency: KeyRecency { state.withLock { $0.recency } }
}
