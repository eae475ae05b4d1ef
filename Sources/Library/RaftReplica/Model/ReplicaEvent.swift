import RaftCore

/// An event that may interest an operator or the embedding program.
public enum ReplicaEvent: Hashable, Sendable, CustomStringConvertible {
  /// The node is waiting for the nodes at these addresses before its cluster can be bootstrapped.
  case waiting(for: [String])
  /// A peer was started with a different set of addresses than this node. They can't bootstrap a cluster
  /// until the sets match.
  case foundersDiffer(address: String, theirs: [String], own: [String])
  /// The node bootstrapped a cluster and is one of its initial members.
  case founded(cluster: ClusterID, members: [String])
  /// Most initial members restarted before their cluster came up. The node bootstraps another one with them.
  case foundingFailed(cluster: ClusterID)
  /// The node resumed as a member of its cluster. It recovered its state as of entry `applied`, and its log
  /// is known to be committed up to entry `through`.
  case resumed(cluster: ClusterID, members: [String], applied: LogIndex, through: LogIndex)
  /// The node is reapplying its log. Reported once a second.
  case replaying(applied: LogIndex, through: LogIndex)
  /// The node has reapplied all entries that were known to be committed. The values are the number of those
  /// entries and the startup time so far, in milliseconds.
  case recovered(entries: Int, milliseconds: UInt64)
  /// The node isn't in a cluster and is asking the nodes at these addresses to let it join theirs.
  case joining(through: [String])
  /// The cluster can't let the node join right now. The node keeps asking.
  case joinWaits(reason: String)
  /// The cluster rejects the node until an operator intervenes. The node keeps asking.
  case joinRefused(reason: String)
  /// This leader rejects a joining node until an operator intervenes.
  case newcomerRefused(address: String, reason: String)
  /// The node has joined a cluster and is catching up.
  case joined(cluster: ClusterID, members: [String])
  /// The members have changed, according to this node's log.
  case configurationChanged(Configuration)
  /// The node was removed from its cluster.
  case removed(from: ClusterID?)
  /// The node has left its cluster, as requested.
  case left(ClusterID?)
  /// The node is stopping without having left its cluster.
  case leaveFailed(reason: String)
  /// This leader is removing a member that it no longer hears from.
  case removingAbsent(address: String, milliseconds: UInt64)
  /// This leader no longer hears from a member, but keeps it because removing it would leave too few voters.
  case absentKept(address: String, reason: String)
  /// A member has a different address than its cluster knows. The node notifies the cluster.
  case moved(from: String, to: String)
  /// The node's role has changed.
  case roleChanged(ReplicaRole, term: Term)
  /// The leader has changed, or there is no known leader.
  case leaderChanged(address: String?, term: Term)
  /// A member is connected and responding.
  case memberReachable(address: String)
  /// A member was disconnected or silent for the time set in the options.
  case memberUnreachable(address: String)
  /// A member lags so far behind that the log no longer holds the entries it needs. It will receive a
  /// snapshot.
  case memberLeftBehind(address: String)
  /// A member's clock differs from this node's by more than a second. The value is positive if the member's
  /// clock is ahead.
  case clockDiffers(address: String, milliseconds: Int64)
  /// A snapshot from the leader replaced this node's state, which was too far behind to catch up from the
  /// log.
  case snapshotInstalled(at: LogIndex)
  /// A peer rejected this node, or this node rejected a peer.
  case refused(address: String, reason: String)
  /// The port received data that no correct peer sends.
  case violation(from: String, reason: String)
  /// This version can't read what its cluster has committed. The node stops, and a later version can resume
  /// from there. A node also stops in this way if a peer is too old for it, and their cluster is below feature level 12.
  case tooOld(reason: String)
  /// The log may have lost acknowledged entries at its end. Until the node has caught up, its vote doesn't
  /// count on its own.
  case entriesLost(after: LogIndex)
  /// The log has regained the entries that it may have lost.
  case entriesRegained
  /// Writes that had been sent to the leader of a term ended as unknown.
  case gaveUp(writes: Int, term: Term, reason: ReplicaError.Reason)
  /// The member file couldn't be written or is damaged. After a restart, the node may not find its cluster.
  case hintFailed(reason: String)
  /// The store hasn't finished a write for a long time. If this node leads and the other voters can do
  /// without it, it transfers leadership.
  case storeHangs
  /// The store has finished the delayed write.
  case storeGoesOn
  /// The disk is almost full. The node will stop at the first write that doesn't fit.
  case diskAlmostFull(freeBytes: UInt64)
  /// The node is stopping, because its store or state machine failed, or its directory is a copy of a running member's.
  case storeFailed(reason: String)
  /// The node has stopped.
  case stopped

  /// The importance of an event, with the names of swift-log's levels.
  public enum Severity: String, Hashable, Sendable {
    case debug, info, notice, warning, error, critical
  }

  /// The importance of the event.
  public var severity: Severity {
    switch self {
    case .waiting, .founded, .joining, .joined, .joinWaits, .configurationChanged, .resumed, .replaying,
      .recovered, .memberReachable, .snapshotInstalled, .entriesRegained, .left, .stopped:
      .info
    case .gaveUp: .debug
    case .roleChanged(let role, _): role == .candidate ? .debug : .info
    case .leaderChanged(let address, _): address == nil ? .notice : .info
    case .removingAbsent, .moved, .foundingFailed: .notice
    case .clockDiffers, .diskAlmostFull, .entriesLost, .storeHangs, .storeGoesOn, .leaveFailed,
      .absentKept, .memberUnreachable, .memberLeftBehind, .foundersDiffer, .joinRefused, .newcomerRefused,
      .hintFailed, .refused, .violation:
      .warning
    case .removed: .error
    case .tooOld, .storeFailed: .critical
    }
  }

  /// A description for logs.
  public var description: String {
    switch self {
    case .waiting(let addresses):
      "waiting for \(addresses.joined(separator: ", ")) to bootstrap the cluster"
    case .foundersDiffer(let address, let theirs, let own):
      "cannot bootstrap: \(address) has the initial members \(theirs.joined(separator: ", ")), but this node has "
        + "\(own.joined(separator: ", ")); start all nodes with the same set of addresses"
    case .founded(let cluster, let members):
      "bootstrapped cluster \(cluster) of \(members.joined(separator: ", "))"
    case .foundingFailed(let cluster):
      "the bootstrap of cluster \(cluster) failed, because most initial members restarted; bootstrapping again"
    case .resumed(let cluster, let members, let applied, let through):
      "restarted as a member of cluster \(cluster) of \(members.joined(separator: ", ")): "
        + "state as of entry \(applied), log committed through entry \(through)"
    case .replaying(let applied, let through): "replaying the log: entry \(applied) of \(through)"
    case .recovered(let entries, let milliseconds):
      "recovered in \(milliseconds) ms: replayed \(entries) log entries"
    case .joining(let addresses):
      addresses.isEmpty
        ? "this node was in a cluster before: looking for its members"
        : "asking to join the cluster of \(addresses.joined(separator: ", "))"
    case .joinWaits(let reason): "not in the cluster yet: \(reason)"
    case .joinRefused(let reason): "the cluster rejected this node's request to join: \(reason)"
    case .newcomerRefused(let address, let reason): "\(address) is rejected: \(reason)"
    case .joined(let cluster, let members):
      "joined cluster \(cluster) of \(members.joined(separator: ", ")): catching up"
    case .configurationChanged(let configuration): configuration.words
    case .removed(let cluster):
      "this node was removed from cluster \(cluster.map { "\($0)" } ?? "it was in"), or another node has replaced it; "
        + "to join again, move its directory aside, and start it empty"
    case .left(let cluster): "left cluster \(cluster.map { "\($0)" } ?? "it was in")"
    case .leaveFailed(let reason): "stopping without having left the cluster: \(reason)"
    case .removingAbsent(let address, let milliseconds):
      "removing \(address): not heard from for \(milliseconds / 1_000) seconds"
    case .absentKept(let address, let reason):
      "\(address) is unreachable, but is not removed from the cluster: \(reason)"
    case .moved(let former, let address): "the member at \(former) has moved to \(address)"
    case .roleChanged(let role, let term): "now \(role.rawValue) in term \(term)"
    case .leaderChanged(let address?, let term): "\(address) leads term \(term)"
    case .leaderChanged(nil, let term): "no leader known in term \(term)"
    case .memberReachable(let address): "found \(address)"
    case .memberUnreachable(let address): "lost \(address): it cannot be reached"
    case .memberLeftBehind(let address):
      "\(address) needs log entries that were already compacted: it will be sent a snapshot"
    case .clockDiffers(let address, let milliseconds):
      "the clock of \(address) is \(milliseconds.magnitude / 1_000) seconds \(milliseconds > 0 ? "ahead of" : "behind") "
        + "this node's: synchronize both clocks with NTP"
    case .snapshotInstalled(let index): "caught up by a snapshot that ends at entry \(index)"
    case .refused(let address, let reason): "the peer handshake with \(address) was rejected: \(reason)"
    case .violation(let address, let reason): "bad traffic from \(address): \(reason)"
    case .tooOld(let reason): reason
    case .entriesLost(let index):
      "the log ends at entry \(index), and acknowledged entries after it may be lost: "
        + "until this node has caught up, its vote counts only if all others vote as well"
    case .entriesRegained:
      "this node has recovered the log entries that it may have lost, and votes normally again"
    case .gaveUp(let writes, let term, let reason):
      "\(writes) of the writes sent to the leader of term \(term) have an unknown outcome: \(reason.explanation)"
    case .hintFailed(let reason): "problem with the saved member list: \(reason)"
    case .storeHangs: "a disk write has stalled: the disk hangs, or is too slow"
    case .storeGoesOn: "the stalled disk write has completed"
    case .diskAlmostFull(let bytes):
      "the disk is almost full: \(bytes / 1_000_000) MB are free, and the node stops at the first write that does not fit"
    case .storeFailed(let reason):
      "\(FatalFailureCause(of: reason) == .store ? "the store failed, " : "")the node stops: \(reason)"
    case .stopped: "stopped"
    }
  }
}

extension Configuration {
  /// A description of the members.
  fileprivate var words: String {
    func addresses(_ ids: [NodeID]) -> String {
      ids.compactMap { member($0)?.address }.joined(separator: ", ")
    }
    var words = "the voters are \(addresses(voters))"
    if isJoint { words += ", in joint consensus with the former voters: \(addresses(outgoingVoters))" }
    let others = learners.filter { !outgoingVoters.contains($0) }
    if !others.isEmpty { words += "; learners: \(addresses(others))" }
    return words
  }
}
