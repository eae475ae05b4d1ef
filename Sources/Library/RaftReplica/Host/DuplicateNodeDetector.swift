import RaftCore
import RaftStore
import RaftTransport

/// Dials the peers, and watches the handshakes for a second cluster, or for a second process under one ID.
final class DuplicateNodeDetector {
  private var foreignNodes: ForeignNodes
  /// The peers because of which this node, the only member of its cluster, serves nobody.
  private var rivalPeers: [String] = []
  private let context: HostComponentContext
  /// Gets the address of each node that dials this one as a member of another cluster.
  var whenClaimed: (String) -> Void = { _ in }

  init(_ context: HostComponentContext) {
    self.context = context
    foreignNodes = ForeignNodes(context.options.transport)
  }

  /// Dials the peers. A member that starts at a new address first dials only its former one, and so sends nothing to others.
  ///
  /// Otherwise, a copy that is closer to the leader than to its original could acknowledge an entry in the original's name,
  /// and then stop. The entry would be committed without a majority.
  func connect(to addresses: [String]) {
    guard foreignNodes.mayBeCopy, let former = recordedAddress, former != context.address else {
      if context.running != nil { foreignNodes.mayBeCopy = false }
      return context.transport.setPeers(addresses)
    }
    context.transport.setPeers([former])
  }

  /// Handles the end of an attempt to dial, whatever its result is.
  func didDial(_ other: String) {
    guard !context.isStopped else { return }
    context.withCluster { $0.didDial(other) }
    guard foreignNodes.mayBeCopy, !context.isStopped, other == recordedAddress else { return }
    foreignNodes.mayBeCopy = false
    context.withCluster { $0.refreshPeers() }
  }

  /// Records that a node of this cluster answers at an address.
  func noteLink(to address: String) { foreignNodes.noteFriend(at: address) }

  /// Returns whether this node is the only member of its cluster, while most of its former voters run in another one. Clients of
  /// a shared load balancer must then stay with those. Otherwise, a recovery that ran again by mistake would split their writes.
  ///
  /// A minority doesn't count: it has no leader, so the load balancer would be left without any node. A node that was
  /// started without peers knows no voters, and yields to any two nodes that expect a member at its address.
  func isOutnumbered(by voters: [String]) -> Bool {
    foreign(among: voters.count > 1 ? voters : nil).count > max(voters.count / 2, 1)
      && context.running?.driver.configuration.members.count == 1
  }

  private func foreign(among addresses: [String]?) -> [String] {
    foreignNodes.foreignAddresses(among: addresses, now: context.loop.milliseconds)
  }

  /// Lets the only member of a cluster serve nobody while its peers are in another one, which grants the same locks.
  ///
  /// One such peer is enough, also after it has fallen silent, and the node serves only once it has dialed them all. A restored or
  /// recovered cluster is the operator's choice, so it only yields while most of the voters that it knows of are in another one.
  func withdrawIfApart(in cluster: ClusterMembership) {
    guard let running = context.running, let id = cluster.identity.cluster else { return }
    var isInDoubt = false
    if !cluster.isOnlyMember {
      rivalPeers = []
    } else if id.isSuccessor(in: running.driver.node.term) {
      // Mere callers don't count. The operator may have recovered this node in spite of them, and no event tells that they are gone.
      let peers = foreign(among: cluster.formerVoters).filter { cluster.around.probed.contains($0) }
      rivalPeers = peers.count > max(cluster.formerVoters.count / 2, 1) ? peers : []
    } else {
      (rivalPeers, isInDoubt) = (cluster.probedElsewhere, cluster.awaitsProbe)
    }
    let isApart = isInDoubt || !rivalPeers.isEmpty
    if isApart != running.driver.isApart { _ = context.withDriver { $0.setApart(isApart) } }
  }

  func problems(of status: NodeStatus) -> [Problem] {
    foreignNodes.problems(of: status, yieldingTo: rivalPeers, now: context.loop.milliseconds)
  }

  func refused(byAddress address: String, _ refusal: Refusal) {
    defer { didDial(address) }
    if refusal.code == .sameNode { return didDialOwnID(at: address, refusal) }
    // Once the level has risen, only the link is refused. Otherwise, a lost member that returns would stop the cluster.
    if refusal.isPeerOutdated, context.running?.driver.precedesServedLevel ?? true {
      context.report(.tooOld(reason: refusal.message))
      context.inputs?.stop(isFailing: true)
      return
    }
    note(refusal, at: address)
    if refusal.code == .wrongCluster { context.withCluster { $0.isElsewhere(address) } }
  }

  func refusedInbound(address: String, _ refusal: Refusal) {
    if refusal.isClaim { whenClaimed(address) }
    guard refusal.code == .sameNode, address != context.address else { return note(refusal, at: address) }
    // The caller is the original if the cluster knows this node at the caller's address.
    let (copy, original) =
      address == recordedAddress ? (context.address, address) : (address, context.address)
    log(foreignNodes.noteCopy(at: copy, of: original, now: context.loop.milliseconds))
  }

  func noteCall(from peer: RemotePeer) {
    foreignNodes.noteFriend(at: peer.address)
    guard let member = context.running?.driver.configuration.member(peer.node) else { return }
    log(foreignNodes.noteCall(of: member, from: (peer.boot, peer.address), now: context.loop.milliseconds))
  }

  private var recordedAddress: String? {
    context.running?.driver.configuration.member(context.identity.node)?.address
  }

  /// Stops this node if another process has its ID at the address that the cluster knows.
  ///
  /// Otherwise, when the original restarts, the copy could replace it with an outdated log and vote.
  private func didDialOwnID(at other: String, _ refusal: Refusal) {
    guard other == recordedAddress, !context.identity.isOwnEcho(refusal) else {
      note(refusal, at: other)
      context.withCluster { $0.stopProbing(other) }
      return
    }
    let reason =
      "its directory is a copy of that of \(other); start this node with an empty directory"
    context.report(.storeFailed(reason: FatalFailureCause.copy.label(reason)))
    // Last words would be taken for those of the original.
    context.inputs?.stop(isFailing: true)
  }

  private func note(_ refusal: Refusal, at other: String) {
    if refusal.code == .incompatibleVersion || refusal.code == .notProven {
      context.withCluster { $0.noteRefusal(refusal, at: other) }
    }
    guard refusal.code == .wrongCluster else {
      return context.report(.refused(address: other, reason: refusal.message))
    }
    guard foreignNodes.noteForeign(at: other, now: context.loop.milliseconds) else { return }
    context.report(.refused(address: other, reason: "\(refusal.message). \(Problem.wayToOneCluster)"))
  }

  private func log(_ problem: Problem?) {
    if let problem { context.report(.violation(from: problem.node ?? context.address, reason: problem.line)) }
  }
}
