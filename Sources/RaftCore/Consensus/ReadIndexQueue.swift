/// The reads that a leader still has to confirm (thesis §6.4). Each belongs to a heartbeat round that began
/// after it arrived. At most one round for reads is in progress, and reads that arrive in the meantime share
/// the next one.
struct ReadIndexQueue: Sendable {
  /// A read that isn't confirmed yet.
  struct Pending: Sendable {
    var id: ReadID
    /// The follower that requested the read; nil if this node's driver did.
    var asker: NodeID?
    var readIndex: LogIndex
  }

  /// The reads that the current round confirms.
  private(set) var confirming: [Pending] = []
  /// The reads waiting for the next round.
  private(set) var waiting: [Pending] = []
  /// The current round, or 0 if there is none.
  private(set) var round: UInt64 = 0

  var count: Int { confirming.count + waiting.count }

  mutating func add(_ read: Pending) { waiting.append(read) }

  /// Whether to start a round now.
  var wantsRound: Bool { round == 0 && !waiting.isEmpty }

  mutating func open(round: UInt64) {
    swap(&confirming, &waiting)
    self.round = round
  }

  /// Ends the current round if `confirmed` has reached it. The caller must then answer and clear
  /// `confirming`.
  mutating func close(confirmed: UInt64) -> Bool {
    guard round != 0, confirmed >= round else { return false }
    round = 0
    return true
  }

  mutating func clearConfirmed() { confirming.removeAll(keepingCapacity: true) }

  /// Raises the read index of waiting reads to `index`. They arrived before the leader had committed in its
  /// own term.
  mutating func raise(to index: LogIndex) {
    for position in waiting.indices { waiting[position].readIndex = max(waiting[position].readIndex, index) }
  }

  mutating func removeAll() {
    confirming.removeAll(keepingCapacity: true)
    waiting.removeAll(keepingCapacity: true)
    round = 0
  }
}
