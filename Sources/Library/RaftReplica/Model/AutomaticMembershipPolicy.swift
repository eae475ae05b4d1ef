/// The membership decisions that a node makes without an operator. See Docs/internals/membership.md.
package struct AutomaticMembershipPolicy: Hashable, Sendable {
  /// Whether this node, as leader, lets a disk-backed node replace the member whose address it has.
  package var replacesMembers = false
  /// The addresses of the permanent members; empty unless the cluster is elastic.
  package var permanentMembers: [String] = []
  /// The addresses, besides the peers, at which an empty node looks for a cluster.
  package var otherPeers: [String] = []
  /// The minimum time from the start to a bootstrap, in milliseconds.
  package var bootstrapMilliseconds: UInt64 = 0
  /// The maximum time for which a stopping voter waits until its cluster can do without it; nil if it doesn't wait.
  package var safeStopMilliseconds: UInt64?

  /// The time within which a running member dials an address again: its longest backoff, and one attempt to connect.
  package static let redialMilliseconds: UInt64 = 1_500
  /// The silence after which an extra member loses its vote, in milliseconds.
  static let demotionMilliseconds: UInt64 = 10_000

  var isElastic: Bool { !permanentMembers.isEmpty }

  /// Returns whether the node at an address votes only while it runs.
  func isExtra(_ address: String) -> Bool { isElastic && !permanentMembers.contains(address) }
}
