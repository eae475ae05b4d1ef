import RaftTransport

/// The stages in which a replica stops, and the callers that wait for its end.
final class ReplicaShutdown {
  typealias Handler = @Sendable () -> Void

  /// Whether the node was told to stop. It finishes pending work and accepts no new requests.
  private(set) var isDraining = false
  private(set) var isStopped = false
  /// The time at which a stopping node no longer waits for pending work.
  private(set) var deadline = UInt64.max
  /// The timer for the next look at that work.
  var timer: LoopTimer?
  /// The handler to call when this node has left its cluster and stopped; nil if it isn't leaving.
  var whenLeft: Handler?
  /// The handlers to call when the store is closed; nil once it is.
  private var waiting: [Handler]? = []
  /// Lets clients finish their work before a graceful stop; nil once that has begun.
  var preparation: ((_ done: @escaping () -> Void) -> Void)?
  weak var keeper: (any LogArchiver)?
  /// The time until which the keeper may hold up the stop.
  var keeperDeadline = UInt64.max
  private var hasAskedKeeper = false

  var hasBegun: Bool { isDraining || isStopped }

  /// Calls the handler once the store is closed, which may be now.
  func whenClosed(_ done: @escaping Handler) { if waiting?.append(done) == nil { done() } }

  /// Begins the preparation, unless there is none left to do. Returns whether it will call the handler.
  func prepare(then done: @escaping () -> Void) -> Bool {
    guard !hasBegun, let preparation = preparation.take() else { return false }
    preparation(done)
    return true
  }

  /// Begins to drain, or shortens the wait. Returns whether it began.
  func drain(until limit: UInt64) -> Bool {
    deadline = min(deadline, limit)
    guard !hasBegun else { return false }
    isDraining = true
    return true
  }

  /// Returns whether the rest of the log is still being stored with the backups. The first call begins that.
  func awaitsKeeper(at now: UInt64) -> Bool {
    guard let keeper, now < keeperDeadline else { return false }
    if !hasAskedKeeper {
      hasAskedKeeper = true
      keeper.storeRestBeforeStop { [weak self] in self?.keeperDeadline = 0 }
    }
    return now < keeperDeadline
  }

  func stop() {
    (isStopped, preparation) = (true, nil)
    timer?.cancel()
  }

  /// Calls `look` after some milliseconds, and then every second until the store is closed.
  func watch(from delay: UInt64, on loop: EventLoop, _ look: @escaping () -> Void) {
    loop.schedule(after: delay) { [weak self, weak loop] in
      guard let self, let loop, waiting != nil else { return }
      look()
      watch(from: 1_000, on: loop, look)
    }
  }

  func didClose() { for done in waiting.take() ?? [] { done() } }
}
