import RaftCore
import RaftTransport

/// The nodes of other clusters, and the copies of members, that handshakes have recently revealed. Times are in milliseconds.
struct ForeignNodes: Sendable {
  /// The last two processes that have dialed this node under one ID.
  private struct DuplicateIDDialers {
    let node: NodeID
    var latest: (boot: UInt64, address: String)
    var former: (boot: UInt64, address: String)?
    /// The number of times in a row that the former process has come back.
    var returns = 0
  }

  /// The time for which a finding counts. Rejected nodes dial again well within it.
  private let lifetime: UInt64
  private var foreign: [(address: String, until: UInt64)] = []
  private var copies: [(address: String, original: String, until: UInt64)] = []
  private var callers: [DuplicateIDDialers] = []
  /// Whether this node has yet to find out if it is itself the copy of a running member.
  var mayBeCopy = true

  init(_ options: TransportOptions) { lifetime = 3_000 + 2 * options.linkTiming.reconnectMax }

  /// Records a node of another cluster. Returns whether that is news.
  mutating func noteForeign(at address: String, now: UInt64) -> Bool {
    let isKnown = foreign.contains { $0.address == address && now < $0.until }
    foreign.removeAll { $0.address == address || $0.until <= now }
    if foreign.count < KnownPeers.triedMax { foreign.append((address, now + lifetime)) }
    return !isKnown
  }

  /// Returns where nodes of other clusters are among some addresses, or among all for nil.
  func foreignAddresses(among addresses: [String]?, now: UInt64) -> [String] {
    foreign.filter { now < $0.until && addresses?.contains($0.address) != false }.map(\.address)
  }

  /// Records that a handshake with the node at an address has succeeded.
  mutating func noteFriend(at address: String) { foreign.removeAll { $0.address == address } }

  /// Records a copy of a member. Returns the problem if it is news.
  mutating func noteCopy(at address: String, of original: String, now: UInt64) -> Problem? {
    let isKnown = copies.contains { $0.original == original && now < $0.until }
    copies.removeAll { $0.original == original || $0.until <= now }
    copies.append((address, original, now + lifetime))
    return isKnown ? nil : .duplicate(at: address, of: original)
  }

  /// Records that a member has dialed this node. Two processes with one ID keep displacing each other's links.
  ///
  /// Counter-example to counting the first return as proof: a node restarts, and the last hello of its former process is late.
  mutating func noteCall(of member: Member, from caller: (boot: UInt64, address: String), now: UInt64)
    -> Problem?
  {
    var known = callers.first { $0.node == member.id } ?? DuplicateIDDialers(node: member.id, latest: caller)
    defer { callers = callers.filter { $0.node != member.id }.suffix(KnownPeers.triedMax) + [known] }
    let other = known.latest
    guard other.boot != caller.boot else { return nil }
    known.returns = known.former?.boot == caller.boot ? known.returns + 1 : 0
    (known.latest, known.former) = (caller, other)
    guard known.returns >= 5 else { return nil }
    return noteCopy(
      at: caller.address == member.address ? other.address : caller.address, of: member.address, now: now)
  }

  /// - Parameter rivals: The peers because of which this node serves nobody.
  func problems(of status: NodeStatus, yieldingTo rivals: [String], now: UInt64) -> [Problem] {
    let problems = copies.filter { now < $0.until }.map { Problem.duplicate(at: $0.address, of: $0.original) }
    let others = (foreignAddresses(among: nil, now: now).filter { !rivals.contains($0) } + rivals).sorted()
    guard !others.isEmpty, status.clusterID != nil else { return problems }
    // Without a leader, no member can be replaced.
    let members = status.members.filter { $0.store == .durable && status.leaderAddress != nil }.map(\.address)
    return problems + [
      .secondCluster(
        at: others, besides: status.address, members: others.filter(members.contains),
        isServing: rivals.isEmpty)
    ]
  }
}
