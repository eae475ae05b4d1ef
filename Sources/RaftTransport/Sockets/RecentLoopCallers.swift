import RaftCore

/// The callers that a loop has served since its last job for a ``SerialWorker``. If there was only one, that caller
/// waits for the next job anyway, so the loop may wait too.
///
/// Counter-example to always waiting: one client writes all the time, and every read of the others waits for a sync.
struct RecentLoopCallers {
  /// The number of times that a client's bytes have arrived.
  var requests = 0
  /// The number of posts from other threads, including the result of the last job.
  var posts = 0
  /// Whether a leader has sent entries. It is one caller, however many it sends.
  private var hasEntries = false
  /// Whether a read on another node may have waited for this one.
  private var hasPeerReads = false

  var isSingle: Bool { !hasPeerReads && requests + max(posts - 1, 0) + (hasEntries ? 1 : 0) <= 1 }

  mutating func note(_ frame: Frame) {
    switch MessageCodec.tag(of: frame) {
    case .appendEntries: hasEntries = true
    case .heartbeat, .readIndex: hasPeerReads = true
    default: break
    }
  }
}
