import RaftCore

/// A leader's verdict on a joining node that has proved its address. The leader has dialed that address, and
/// the node answered under its ID. Silence from the previous node would prove nothing, because any node can
/// claim an address while its owner is away.
enum JoinDecision: Hashable {
  /// The node already votes, so there is nothing to do.
  case votes
  /// The node is a learner of a standby, and stays one.
  case standsBy
  /// These changes bring the node one step further.
  case change([ConfigurationChange])
  /// The node can't join, for the given reason.
  case refused(String)

  /// Judges a joining node.
  ///
  /// The node first joins as a learner, so that it doesn't delay commits while it catches up, and then gets a
  /// vote (thesis §4.2.1). A memory node that restarts is a new incarnation. It takes over the vote of the
  /// previous one at its address in a single joint change, so that there is never a time when both count, or
  /// neither. A node of a standby gets no vote, so it replaces its predecessors when it becomes a learner.
  ///
  /// - Parameters:
  ///   - replaced: Members that an operator has replaced with the node at this address. The change that gives
  ///     the node its vote also removes them.
  ///   - objection: The verdict of ``JoinRule``. It no longer counts once the node is a learner.
  init(
    of newcomer: Member, in configuration: Configuration, replacing replaced: [NodeID] = [],
    objection: String? = nil
  ) {
    let others = configuration.members.filter { $0.address == newcomer.address && $0.id != newcomer.id }
    let voters = configuration.members.filter { configuration.isVoter($0.id) }
    let predecessors = configuration.members.filter { member in
      member.id != newcomer.id && (member.address == newcomer.address || replaced.contains(member.id))
    }
    if configuration.isVoter(newcomer.id) {
      self = .votes
    } else if configuration.standbys.contains(newcomer.id) {
      self = .standsBy
    } else if let split = configuration.sites.split, split.site == newcomer.site,
      let obstacle = split.obstacleToChanges
    {
      self = .refused(obstacle)
    } else if let other = predecessors.first(where: { $0.site != newcomer.site }) {
      // Otherwise, a distant node that has lost its disk and its site would take a vote.
      self = .refused(
        "the member at \(other.address) belongs to the site '\(other.site)': start this node with --site \(other.site), or remove that member first"
      )
    } else if let owner = others.first(where: { $0.store == .durable && !replaced.contains($0.id) }) {
      // A durable member's acknowledged entries are on its disk, and the cluster relies on that.
      self = .refused(
        """
        \(owner.address) is the address of the disk-backed member \(owner.id). If that member has lost its data, remove it first, \
        or replace it: raftnode member replace \(owner.address) \(owner.address)
        """
      )
    } else if newcomer.store == .memory, voters.allSatisfy({ $0.store == .durable }) {
      // Counter-example: three members have databases, and two keep their data in memory. A majority loses
      // power, and acknowledged writes are lost with it.
      self = .refused(
        "an in-memory node can't join a disk-backed cluster: start it with the --store of the members"
      )
    } else if configuration.learners.contains(newcomer.id) {
      let gone =
        others.map(\.id)
        + replaced.filter { id in
          id != newcomer.id && configuration.member(id) != nil && !others.contains { $0.id == id }
        }
      self = .change([.promote(newcomer.id)] + gone.map { .remove($0) })
    } else if configuration.members.count >= Configuration.memberLimit {
      self = .refused("the cluster has \(Configuration.memberLimit) members, which is the maximum")
    } else if let objection {
      self = .refused(objection)
    } else {
      let stale = predecessors.filter {
        configuration.standbys.contains($0.id)
          || others.contains($0) && configuration.learners.contains($0.id)
      }
      self = .change(stale.map { .remove($0.id) } + [.addLearner(newcomer)])
    }
  }
}

extension JoinDecision {
  /// Whether a learner must prove itself before this step, because it would add a voter to a cluster that has
  /// enough. A learner that replaces a member doesn't wait, because the cluster lacks that vote.
  func isProbation(of newcomer: Member, in configuration: Configuration) -> Bool {
    self == .change([.promote(newcomer.id)]) && configuration.voters.count >= 3
  }
}

/// The healthy learners, and the time since when each has been healthy.
struct HealthyLearners: Sendable {
  /// The maximum time for which a learner may be silent or behind, in milliseconds. Learners ask for their
  /// vote five times a second.
  static let gapMilliseconds: UInt64 = 1_000

  private var all: [(node: NodeID, since: UInt64, seen: UInt64)] = []

  /// Records the health of a learner that asks for its vote.
  ///
  /// - Returns: The time for which it has been healthy without a longer gap, in milliseconds; 0 if it isn't
  ///   healthy now.
  mutating func note(_ node: NodeID, isHealthy: Bool, now: UInt64) -> UInt64 {
    all.removeAll { $0.seen + Self.gapMilliseconds < now }
    guard isHealthy else { return 0 }
    let since = all.first { $0.node == node }?.since ?? now
    all.removeAll { $0.node == node }
    all.append((node, since, now))
    return now - since
  }
}

/// Joining nodes that have sent a request to a member, which dials them to respond.
struct JoiningNodes: Sendable {
  struct JoiningNode: Hashable, Sendable {
    let member: Member
    /// Whether the node is waiting for a response.
    var hasAsked: Bool
    /// The time at which the node is forgotten unless it asks again, in milliseconds.
    var expiresAt: UInt64
    /// The reason why this node, as the leader, has refused the latest request.
    var refusal: String?
  }

  /// The time after which a joining node is forgotten if it doesn't ask again.
  static let lifetimeMilliseconds: UInt64 = 5_000
  /// The maximum number of joining nodes to remember. Without a limit, strangers could make a member dial
  /// endlessly.
  static let countMax = 64

  private(set) var all: [JoiningNode] = []

  /// Records a request. Beyond the limit, the node that asked longest ago is forgotten. A real joining node
  /// asks again before that happens, while names that a stranger makes up come and go.
  mutating func asked(_ member: Member, now: UInt64) {
    all.removeAll { $0.member.id == member.id || $0.expiresAt <= now }
    if all.count >= Self.countMax { all.removeFirst() }
    all.append(JoiningNode(member: member, hasAsked: true, expiresAt: now + Self.lifetimeMilliseconds))
  }

  /// Returns the joining nodes among `linked` that are waiting for a response, and marks them as answered.
  mutating func takeAsking(linked: (Member) -> Bool) -> [Member] {
    var asking: [Member] = []
    for position in all.indices where all[position].hasAsked && linked(all[position].member) {
      all[position].hasAsked = false
      asking.append(all[position].member)
    }
    return asking
  }

  mutating func noteRefusal(of node: NodeID, _ reason: String) {
    if let index = all.firstIndex(where: { $0.member.id == node }) { all[index].refusal = reason }
  }

  /// Returns a problem for each refused node that still asks. A member's address is skipped, because the report on
  /// that member has better advice.
  func problems(besides members: [String], now: UInt64) -> [Problem] {
    var problems: [Problem] = []
    for newcomer in all where now < newcomer.expiresAt && !members.contains(newcomer.member.address) {
      guard let reason = newcomer.refusal else { continue }
      problems.merge([.notAdmitted(newcomer.member.address, reason: reason)])
    }
    return problems.sorted { $0.what < $1.what }
  }

  /// Returns the addresses of the remembered nodes.
  mutating func addresses(now: UInt64) -> [String] {
    all.removeAll { $0.expiresAt <= now }
    return all.map(\.member.address)
  }
}

extension Problem {
  /// Returns the problem of a node that asks to join, with the reason if one is known. That may be a refusal, or a delay.
  package static func notAdmitted(_ address: String, reason: String?) -> Problem {
    Problem(
      .notAdmitted, at: address,
      "\(address) is not in a cluster yet. It is trying to join"
        + (reason.map { ", and is waiting: \($0)" } ?? "."),
      advice: "It keeps trying. If the reason does not go away by itself, resolve it, or stop that node.")
  }
}

extension Split {
  /// The reason against any other change of the sites; nil if the split has ended.
  var obstacleToChanges: String? {
    guard isOpen else { return nil }
    return "the split of the site '\(site)' has not finished; wait for it, or give it up: "
      + TextFormatting.command("raftnode", "site", "split", site, "--abandon")
  }
}
