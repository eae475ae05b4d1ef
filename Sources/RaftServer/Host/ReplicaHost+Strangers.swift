import RaftCore
import RaftStore
import RaftTransport

// The handshakes that reveal a second cluster, or a second process under one ID.

extension ReplicaHost {
  /// Dials the peers. A member that starts at a new address first dials only its former one, and so sends nothing to others.
  ///
  /// Counter-example to dialing all at once: a copy is closer to the leader than to its original. It acknowledges an entry in
  /// the original's name, and then ends. The entry is committed without a majority.
  func connect(to addresses: [String]) {
    guard strangers.mayBeCopy, let former = recordedAddress, former != address else {
      if running != nil { strangers.mayBeCopy = false }
      return transport.setPeers(addresses)
    }
    transport.setPeers([former])
  }

  /// Handles the end of an attempt to dial, whatever its result is.
  func didDial(_ other: String) {
    guard strangers.mayBeCopy, !isStopped, other == recordedAddress else { return }
    strangers.mayBeCopy = false
    withCluster { $0.refreshPeers() }
  }

  func unreachable(address: String, class trafficClass: TrafficClass, reason: String) { didDial(address) }

  func refused(byAddress address: String, _ refusal: Refusal) {
    defer { didDial(address) }
    if refusal.code == .sameNode { return didDialOwnID(at: address, refusal) }
    note(refusal, at: address)
    if refusal.code == .wrongCluster { withCluster { $0.isElsewhere(address) } }
  }

  func refusedInbound(address: String, _ refusal: Refusal) {
    guard refusal.code == .sameNode, address != self.address else { return note(refusal, at: address) }
    // The caller is the original if the cluster knows this node at the caller's address.
    let (copy, original) = address == recordedAddress ? (self.address, address) : (address, self.address)
    log(strangers.noteCopy(at: copy, of: original, now: loop.milliseconds))
  }

  func noteCall(from peer: RemotePeer) {
    strangers.noteFriend(at: peer.address)
    guard let member = running?.driver.configuration.member(peer.node) else { return }
    log(strangers.noteCall(of: member, from: (peer.boot, peer.address), now: loop.milliseconds))
  }

  @inline(never)
  func receive(_ frame: Frame, fromStranger peer: NodeID) {
    guard frame.header.kind == .history else { return withCluster { $0.reportStranger(frame) } }
    running?.driver.holdHistory(frame, from: peer)
  }

  /// Compares the histories of the nodes that have turned out to belong to the cluster since they sent them.
  func compareEarlyHistories() {
    for early in running?.driver.earlyHistories ?? [] where cluster.isFellow(early.node) {
      _ = withDriver { $0.compareHistory(with: early.note, of: early.node, boot: early.boot) }
    }
  }

  private var recordedAddress: String? { running?.driver.configuration.member(identity.node)?.address }

  /// Ends this node if another process has its ID at the address that the cluster knows.
  ///
  /// Counter-example to waiting: the original restarts, and the copy takes its place with an outdated log and vote.
  private func didDialOwnID(at other: String, _ refusal: Refusal) {
    guard other == recordedAddress, !identity.isOwnEcho(refusal) else {
      note(refusal, at: other)
      return withCluster { $0.stopProbing(other) }
    }
    let reason =
      "its directory is a copy of that of \(other); start this node with an empty directory"
    report(.storeFailed(reason: FailureCause.copy.label(reason)))
    // Last words would be taken for those of the original.
    stop(isFailing: true)
  }

  private func note(_ refusal: Refusal, at other: String) {
    guard refusal.code == .wrongCluster else {
      return report(.refused(address: other, reason: refusal.message))
    }
    guard strangers.noteForeign(at: other, now: loop.milliseconds) else { return }
    report(.refused(address: other, reason: "\(refusal.message). \(Problem.wayToOneCluster)"))
  }

  private func log(_ problem: Problem?) {
    if let problem { report(.violation(from: problem.node ?? address, reason: problem.line)) }
  }
}
