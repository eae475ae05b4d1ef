import RaftCore
import RaftTransport

/// Who may join a cluster. ``JoinDecision`` says how. See Docs/internals/membership.md.
///
/// The rule goes by the link that the leader has dialed, because data leaves only through such links. A node can claim any address,
/// but it answers only at its own. The source of its connection would prove less: a gateway or a sidecar gives strangers and members
/// the same one.
struct JoinRule {
  let admission: JoinAdmission
  let hasKey: Bool
  let cluster: ClusterID
  let configuration: Configuration
  /// The nodes that the leader has dialed, and that have answered.
  let links: [RemotePeer]

  /// Returns the reason why a node that is no member must not become one; nil if it may.
  ///
  /// - Parameter isPermitted: Whether an operator has named the node's address.
  func objection(to newcomer: Member, isPermitted: Bool) -> String? {
    guard let link = links.first(where: { $0.node == newcomer.id && $0.address == newcomer.address }) else {
      return "it does not answer at \(newcomer.address)"
    }
    // An in-memory node must be able to return after a restart.
    if isPermitted || configuration.members.contains(where: { $0.address == newcomer.address }) { return nil }
    let command = "raftnode member add \(newcomer.address)"
    if let doubt = doubtAfterSplit(link, of: newcomer.site) ?? doubtAboutMemberFile(link.identity) {
      return "\(doubt). To admit it here anyway: \(command)"
    }
    if admission == .open || admission == .ask && !hasKey && isOnMemberMachine(link) { return nil }
    let place = newcomer.site == configuration.activeSite ? "" : " the standby '\(newcomer.site)'"
    return "it needs permission to join\(place): \(command)"
  }

  /// After a split, the nodes of each cluster still have addresses of the other in their options. A node belongs here if they also
  /// name a member of its own site.
  ///
  /// Counter-example to comparing the names of sites: the configuration has only the latest split, and each cluster may use the
  /// other's names again. Even an abandoned split counts, because its record may have replaced that of a finished one.
  private func doubtAfterSplit(_ link: RemotePeer, of site: String) -> String? {
    guard let split = configuration.sites.split else { return nil }
    if link.cluster == cluster, !configuration.hasSplitOff(link.node) { return nil }
    if configuration.members.contains(where: { $0.site == site && link.identity.hasContact($0.address) }) {
      return nil
    }
    if split.site == site, split.isCommitted, split.phase != .taken {
      return "the site '\(site)' has split off: give --join the addresses of its nodes"
    }
    return
      "it may belong to the other side of a split, because its --peers and --join name no member of the site '\(site)' in this cluster"
  }

  /// An in-memory node also dials the members of its former cluster. It may have been removed since, and started for another
  /// cluster, or another cluster may have those addresses by now.
  private func doubtAboutMemberFile(_ node: LocalIdentity) -> String? {
    guard let former = node.former, !configuration.members.contains(where: { node.hasContact($0.address) }),
      // The first node of a cluster has no peers in its options.
      !node.contacts.isEmpty || !former.ids.contains(cluster)
    else { return nil }
    return
      "its --peers name no member of this cluster; remove the file members-of-* in its --volume, which has led it here"
  }

  private func isOnMemberMachine(_ link: RemotePeer) -> Bool {
    guard let host = try? Endpoint(link.address).host else { return false }
    let hosts = configuration.members.compactMap { try? Endpoint($0.address).host }
    if hosts.contains(host) { return true }
    guard let machine = link.machine ?? IPAddress(host) else { return false }
    return machine.isLoopback || hosts.contains { IPAddress($0) == machine }
      || links.contains { $0.machine == machine && configuration.contains($0.node) }
  }
}
