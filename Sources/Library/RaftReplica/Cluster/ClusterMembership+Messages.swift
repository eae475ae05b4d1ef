import RaftCore
import RaftTransport

// Membership messages, and the check of which nodes may send them. Without a key, a node can't prove its
// identity, but most strangers connect by accident.

extension ClusterMembership {
  /// Returns whether frames of this kind are meant for this value rather than the driver.
  package static func takes(_ kind: FrameKind) -> Bool {
    switch kind {
    case .founded, .join, .joinReply, .leave, .removed, .lastWords, .joinPermission: true
    default: false
    }
  }

  /// Handles a frame from a node. Reports a malformed one and otherwise ignores it.
  package mutating func receive(_ frame: Frame, from peer: NodeID) {
    let isExpected =
      switch frame.header.kind {
      case .founded, .join: true
      case .removed where founding != nil: true
      // From the node that received the request. The link that carried the request may have broken since.
      case .joinReply: around.linked.contains { $0.node == peer } || isFellow(peer)
      default: isFellow(peer)
      }
    guard isExpected else { return reportStranger(frame) }
    do throws(MalformedBytes) {
      switch frame.header.kind {
      case .founded: try receiveBootstrapped(frame)
      case .join: try receiveJoin(frame)
      case .joinReply: try receiveJoinReply(frame)
      case .leave: receiveLeave(frame)
      case .removed where founding != nil: receiveDisclaimer(from: peer)
      case .removed: try receiveRemoved(frame)
      case .lastWords: try receiveLastWords(frame)
      case .joinPermission: try receiveJoinPermission(frame)
      default: break
      }
    } catch {
      reportViolation(frame, error.description)
    }
  }

  /// Whether a node belongs to the cluster, as far as this node knows.
  ///
  /// Counter-example to accepting messages after any handshake: a new node is started with the wrong list of
  /// peers, and sends heartbeats of its own cluster.
  ///
  /// A member may be missing from the latest configuration. A joining node applies the log from the
  /// beginning, and the leader may have been added later. That leader counts once this node has dialed its
  /// address and found it there. Likewise, a member that is being removed belongs to the cluster until the
  /// removal is committed.
  /// It is `mutating` because it is called for each frame, and would otherwise copy the cluster.
  package mutating func isFellow(_ peer: NodeID) -> Bool {
    if around.seen?.contains(peer) == true { return true }
    if around.linked.contains(where: { $0.node == peer && $0.cluster == identity.cluster }) { return true }
    return standing?.committed?.configuration.member(peer) != nil
  }

  /// Reports a frame from a node that doesn't belong to the cluster.
  package mutating func reportStranger(_ frame: Frame) {
    guard standing != nil else { return }
    report(
      .violation(
        from: "node \(frame.header.sender)",
        reason: "its message was dropped, because it is not a member of this cluster")
    )
  }

  // MARK: - Last words

  /// Sends all connected members the reason why this node is stopping.
  package mutating func sayLastWords(isFailure: Bool, _ reason: String) {
    let words = ShutdownNotice(isFailure: isFailure, reason: reason)
    for peer in around.linked where peer.cluster == identity.cluster {
      send(words, .lastWords, to: peer.node)
    }
  }

  mutating func receiveLastWords(_ frame: Frame) throws(MalformedBytes) {
    let words = try ShutdownNotice(decoding: frame.body)
    guard standing?.configuration.member(frame.header.sender) != nil else { return }
    around.stops(frame.header.sender, words, now: now)
  }

  // MARK: - Permissions to join. The leader shares them, so that the next leader has them as well.

  /// Permits a new node at `address` to join within the next hour.
  package mutating func permitJoining(at address: String) {
    guard let configuration = standing?.configuration,
      // A member needs no permission, and must not find one if it is removed later.
      !configuration.members.contains(where: { $0.address == address })
    else { return }
    let permission = JoinPermission(address: address, milliseconds: JoinPermissions.lifetimeMilliseconds)
    around.permissions.add(permission, now: now)
    for peer in around.linked where configuration.member(peer.node) != nil {
      send(permission, .joinPermission, to: peer.node)
    }
  }

  /// Sends the leader's permissions to a member that wasn't connected when they were granted.
  mutating func sharePermissions(with member: NodeID) {
    guard standing?.isLeader == true else { return }
    for permission in around.permissions.current(now: now) { send(permission, .joinPermission, to: member) }
  }

  mutating func receiveJoinPermission(_ frame: Frame) throws(MalformedBytes) {
    // A node that isn't a member yet must not grant itself permission.
    guard standing?.configuration.member(frame.header.sender) != nil else { return reportStranger(frame) }
    around.permissions.add(try JoinPermission(decoding: frame.body), now: now)
  }

  /// Ends the permissions of members that were removed. To return, they need a new one.
  ///
  /// Counter-example to ending them whenever a member disappears from the configuration: a leader is lost
  /// before the entry that adds a node is committed. The next leader overwrites that entry, and the node
  /// still needs its permission. Only a follower overwrites entries, and the configuration that it returns to
  /// is committed.
  mutating func endPermissions(of removed: [Member]) {
    guard let standing, standing.isLeader || !standing.isCommitted else { return }
    for member in removed { around.permissions.end(member.address) }
  }
}
