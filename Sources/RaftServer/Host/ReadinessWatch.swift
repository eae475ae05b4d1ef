import RaftTransport

/// The callers that want to learn when a replica can serve requests, or when it has long been unable to.
final class ReadinessWatch {
  typealias Handler = (Result<Void, ReplicaError>) -> Void

  private var waiters: [(number: Int, timer: LoopTimer?, handler: Handler)] = []
  private var lastNumber = 0
  /// The number of beats since the node last had a leader, and the handlers for when that has lasted too long.
  private(set) var leaderlessBeats: UInt64 = 0
  var whileCutOff: [() -> Void] = []
  /// Those of ``ReplicaOptions/readinessHolds`` that have ended.
  var releasedHolds: Set<String> = []
  /// Whether this process has led, or a leader has reported it as caught up.
  var hasCaughtUp = false

  var hasWaiters: Bool { !waiters.isEmpty }

  /// Adds a caller, and returns a function that ends its wait at once.
  func wait(within milliseconds: UInt64?, on loop: EventLoop, _ handler: @escaping Handler) -> () -> Void {
    lastNumber += 1
    let giveUp = { [weak self, number = lastNumber] in
      guard let self, let position = waiters.firstIndex(where: { $0.number == number }) else { return }
      let ended = waiters.remove(at: position)
      ended.timer?.cancel()
      ended.handler(.failure(.notExecuted(.deadline)))
    }
    waiters.append((lastNumber, milliseconds.map { loop.schedule(after: $0, giveUp) }, handler))
    return giveUp
  }

  func endWaits(with result: Result<Void, ReplicaError>) {
    for waiter in exchange(&waiters, with: []) {
      waiter.timer?.cancel()
      waiter.handler(result)
    }
  }

  func countBeat(hasLeader: Bool) { leaderlessBeats = hasLeader ? 0 : leaderlessBeats + 1 }
}
