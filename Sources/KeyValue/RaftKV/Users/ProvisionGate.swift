import RaftCore
import RaftKVSupport
import RaftTransport

/// Lets requests and logins wait for the parts of a provision file that a starting node hasn't dealt with yet.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class ProvisionGate: @unchecked Sendable {
  private struct Waiter {
    let number: UInt64
    /// The user whose passwords it waits for; nil for a request for data.
    let user: Bytes?
    let timer: LoopTimer
    let handler: () -> Void
  }

  private var waiters: [Waiter] = []
  private var lastNumber: UInt64 = 0

  /// Whether requests for data wait. Otherwise, a new cluster would take writes without its declared limits.
  var holdsData = false {
    didSet { release() }
  }

  /// The users that have their declared rules, but whose stored passwords may not be the declared ones.
  var uncheckedUsers: [Bytes: DeclaredUser] = [:] {
    didSet { release() }
  }

  /// The unchecked users for which logins wait, the longest wait first.
  var awaitedUsers: [Bytes] { waiters.compactMap(\.user) }

  /// Calls the handler once a user is checked, or with nil once data is served. It also calls it if the time runs out.
  func wait(for user: Bytes?, on loop: EventLoop, milliseconds: UInt64, then handler: @escaping () -> Void) {
    guard holds(user) else { return handler() }
    lastNumber += 1
    let timer = loop.schedule(after: milliseconds) { [weak self, number = lastNumber] in
      guard let self, let position = waiters.firstIndex(where: { $0.number == number }) else { return }
      waiters.remove(at: position).handler()
    }
    waiters.append(Waiter(number: lastNumber, user: user, timer: timer, handler: handler))
  }

  private func holds(_ user: Bytes?) -> Bool { user.map { uncheckedUsers[$0] != nil } ?? holdsData }

  private func release() {
    let released = waiters.filter { !holds($0.user) }
    waiters.removeAll { !holds($0.user) }
    for waiter in released {
      waiter.timer.cancel()
      waiter.handler()
    }
  }
}
