import RaftCore
import RaftServer
import RaftTransport

/// The member that a node names to Sentinel and Cluster clients as their master. Both the replies and the announcements follow from it.
struct NamedMaster: Sendable {
  /// The channel on which sentinels announce a new master.
  static let channel = Bytes("+switch-master".utf8)
  /// The time for which a node names a lost leader, in milliseconds. That bridges an election.
  ///
  /// Counter-example to no limit: a leader is cut off from the other nodes. It names itself for ever, and the
  /// clients that ask it first never find the new leader.
  static let graceMilliseconds: UInt64 = 3_000

  /// The member's address among its peers; nil if clients should ask another node.
  private(set) var address: String?
  private var lostAt: UInt64?
  /// The address of the latest master, as the clients of each port know it.
  private var announced: [AnnouncedPort: Endpoint] = [:]

  /// Follows the node's status, and returns the messages for ``channel``.
  ///
  /// - Parameter isCutOff: Whether the node has long been without a leader. Its status may still name one, because the nodes of a
  ///   standby never campaign.
  mutating func update(to status: NodeStatus, isCutOff: Bool, at now: UInt64, masterName: String)
    -> [(port: AnnouncedPort, text: String)]
  {
    lostAt = status.leaderAddress == nil ? lostAt ?? now : nil
    let isLongLost = lostAt.map { now >= $0 + Self.graceMilliseconds } ?? false
    address = isCutOff || isLongLost || status.mayBeReplaced ? nil : status.leaderAddress ?? address
    guard let address, lostAt == nil else { return [] }
    return AnnouncedPort.allCases.compactMap { port in
      guard let new = try? Endpoint(port.address(of: address, in: status)), new != announced[port] else {
        return nil
      }
      let old = announced.updateValue(new, forKey: port) ?? new
      return (port, "\(masterName) \(old.host) \(old.port) \(new.host) \(new.port)")
    }
  }
}

extension NodeStatus {
  /// The status of a standby's node as if its site were the whole cluster. The first node that serves stands for the leader.
  var asOwnSite: NodeStatus {
    var status = self
    (status.activeSite, status.members) = (ownSite, members.filter { $0.site == ownSite })
    for position in status.members.indices { status.members[position].isVoter = true }
    let serving = status.members.filter { member in
      member.isReachable && member.isWithdrawn != true
        && member.problems?.contains { $0.kind == .knowsNoLeader } != true
    }
    status.leaderAddress = serving.map(\.address).min()
    return status
  }
}
