import RaftCore

/// The commit notices that a leader holds back, because the next entries are about to carry the same news.
///
/// If a client writes without pause, the notices would be half of the leader's messages, and each wakes a follower. A held
/// notice leaves with any other message to its peer, or in the next tick. To the protocol, it is merely late or lost.
///
/// Counter-example to always holding them: a client publishes at the leader, and waits for a subscriber at a follower,
/// so each message takes a tick. Holding is therefore earned by entries that follow promptly, and at most one
/// commit in ``price`` is announced late.
struct DeferredCommitNotices: Sendable {
  /// The number of prompt entries that pay for one wait in vain.
  static let price = 100
  private static let creditMax = 4 * price
  /// The longest time from a commit to the next entry that counts as prompt.
  private static let promptMilliseconds: UInt64 = 1

  private var held: [Message] = []
  private var credit = 0
  /// The time of the first notice since entries were last sent.
  private var since: MonotonicAndWallTime?

  var hasHeld: Bool { !held.isEmpty }

  /// Returns whether the notice is held. If not, the caller sends it.
  mutating func hold(_ notice: Message, at now: MonotonicAndWallTime) -> Bool {
    since = since ?? now
    guard credit >= Self.price, !isDue(at: now) else { return false }
    held.append(notice)
    return true
  }

  /// Returns whether the held notices must leave.
  func isDue(at now: MonotonicAndWallTime) -> Bool { since?.ticks != now.ticks }

  /// Records that the leader sends new entries.
  mutating func didReplicate(at now: MonotonicAndWallTime) {
    guard let since = since.take() else { return }
    if now.wallMilliseconds &- since.wallMilliseconds <= Self.promptMilliseconds {
      credit = min(credit + 1, Self.creditMax)
    } else if credit >= Self.price {
      credit -= Self.price
    }
  }

  mutating func take(for peer: NodeID) -> Message? {
    held.firstIndex { $0.to == peer }.map { held.remove(at: $0) }
  }

  mutating func takeAll() -> [Message] { exchange(&held, with: []) }
}
