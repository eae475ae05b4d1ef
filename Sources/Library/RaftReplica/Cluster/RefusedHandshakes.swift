/// The recent refusals of handshakes that keep a new node from asking to join, such as for the name of its cluster. Times are in
/// milliseconds.
struct RefusedHandshakes: Sendable {
  private var all: [(address: String, reason: String, until: UInt64)] = []

  /// Records a refusal. A refused node dials again about once a second.
  mutating func note(_ reason: String, at address: String, now: UInt64) {
    all.removeAll { $0.address == address || $0.until <= now }
    guard all.count < KnownPeers.triedMax else { return }
    all.append((address, reason, now + JoiningNodes.lifetimeMilliseconds))
  }

  mutating func forget(_ address: String) { all.removeAll { $0.address == address } }

  /// Returns the refusals that still count, sorted by the address of the other node.
  func current(now: UInt64) -> [(address: String, reason: String)] {
    all.filter { now < $0.until }.map { ($0.address, $0.reason) }.sorted { $0.address < $1.address }
  }
}
