import RaftCore

/// The survivors that an empty node knows only from calls that were too brief for a notice.
///
/// Counter-example to remembering every caller: a member dials a freed address, and hangs up during the handshake because it has
/// found its leader. It never says that its cluster lacks no member there, and the empty node waits for it forever.
struct BriefCalls: Sendable {
  /// The duration from which a caller has seen the answer to its hello, in milliseconds.
  private static let answeredMilliseconds: UInt64 = 500
  /// The time in which a real survivor calls again, in milliseconds. It has several attempts.
  private static let patienceMilliseconds: UInt64 = 5_000

  private var calls: [(node: NodeID, address: String, since: UInt64)] = []

  var nextDeadline: UInt64? { calls.map { $0.since + Self.patienceMilliseconds }.min() }

  /// Records a call, if it is the first or a further brief one of a survivor.
  mutating func begin(_ node: NodeID, at address: String, isFirst: Bool, now: UInt64) {
    guard isFirst || calls.contains(where: { $0.address == address }) else { return }
    calls.removeAll { $0.address == address }
    calls.append((node, address, now))
  }

  mutating func end(_ node: NodeID, now: UInt64) {
    calls.removeAll { $0.node == node && now >= $0.since + Self.answeredMilliseconds }
  }

  /// Returns the addresses of the callers that haven't come back in time.
  mutating func takeOverdue(now: UInt64, connected: [NodeID]) -> [String] {
    let due = calls.filter { now >= $0.since + Self.patienceMilliseconds }
    calls.removeAll { now >= $0.since + Self.patienceMilliseconds }
    return due.filter { !connected.contains($0.node) }.map(\.address)
  }
}
