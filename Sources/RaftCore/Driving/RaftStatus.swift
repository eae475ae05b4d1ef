/// A status summary of a node, for operators.
public struct RaftStatus: Hashable, Sendable {
  /// The node's ID.
  public let id: NodeID
  /// The node's role.
  public let role: Role
  /// The node's term.
  public let term: Term
  /// The known leader, which may be this node.
  public let leader: NodeID?
  /// The last entry in the log, durable or not.
  public let lastEntry: EntryID
  /// The highest index that is durable on this node.
  public let durableIndex: LogIndex
  /// The highest index known to be committed.
  public let commitIndex: LogIndex
  /// The highest index that the state machine has applied.
  public let appliedIndex: LogIndex
  /// The index of the entry before the first retained one.
  public let baseIndex: LogIndex
  /// The configuration in force.
  public let configuration: Configuration
  /// The number of reads waiting for confirmation.
  public let pendingReads: Int
  /// The voter that this node is transferring leadership to.
  public let transferTarget: NodeID?
  /// The newest snapshot that can be sent to peers.
  public let snapshot: Snapshot?
  /// The number of bytes received and stored of the incoming snapshot, if there is one.
  public let receivedSnapshotBytes: UInt64?
  /// The time of the last contact with a leader, or zero if there was none. Meaningless on a leader.
  public let lastLeaderContact: Ticks
  /// The time since which the oldest change that isn't durable has been waiting; nil if there is none.
  public let oldestWrite: Ticks?
  /// The leader's view of its peers, by ID. Empty on other nodes.
  public let peers: [PeerStatus]
}

/// A leader's view of a peer.
public struct PeerStatus: Hashable, Sendable {
  /// The peer's ID.
  public let id: NodeID
  /// The highest index known to be durable on the peer.
  public let matchIndex: LogIndex
  /// The index of the next entry to send.
  public let nextIndex: LogIndex
  /// The way in which entries are sent to the peer.
  public let replication: Replication
  /// Whether the peer has been keeping up with the log, so that it would not hold up commitment as a voter
  /// (thesis §4.2.1).
  public let isCaughtUp: Bool
  /// The number of appends in flight to the peer.
  public let inflightMessages: Int
  /// The payload bytes in flight to the peer.
  public let inflightBytes: Int
  /// Whether the peer needs compacted entries but no snapshot is available yet.
  public var isLeftBehind: Bool { replication == .needsSnapshot }
  /// The time of the last message from the peer.
  public let lastHeard: Ticks

  /// The ways in which entries are sent to a peer.
  public enum Replication: Hashable, Sendable {
    /// The leader doesn't know yet where the logs match, so it sends one message at a time.
    case probe
    /// The leader sends messages without waiting for replies.
    case pipeline
    /// The peer needs compacted entries, and the driver has not provided a snapshot yet.
    case needsSnapshot
    /// The peer is receiving a snapshot, and has acknowledged `sent` of its `bytes`.
    case snapshot(sent: UInt64, bytes: UInt64)
  }
}

extension Consensus {
  var status: RaftStatus {
    RaftStatus(
      id: id, role: role, term: hardState.term, leader: leader, lastEntry: log.last,
      durableIndex: writes.durableIndex, commitIndex: commitIndex, appliedIndex: appliedIndex,
      baseIndex: log.base.index, configuration: configuration, pendingReads: reads.count,
      transferTarget: transfer?.target, snapshot: snapshot,
      receivedSnapshotBytes: incoming.map { $0.stored ?? 0 },
      lastLeaderContact: lastLeaderContact, oldestWrite: writes.oldestWaiting,
      peers: progress.peers.filter { $0.removedAt == nil }.map(status(of:)))
  }

  private func status(of peer: FollowerProgress) -> PeerStatus {
    PeerStatus(
      id: peer.id, matchIndex: peer.match, nextIndex: peer.next, replication: replication(to: peer),
      isCaughtUp: isCaughtUp(peer.id), inflightMessages: peer.inflight.messages,
      inflightBytes: peer.inflight.bytes, lastHeard: peer.lastHeard)
  }

  private func replication(to peer: FollowerProgress) -> PeerStatus.Replication {
    switch peer.state {
    case .probe: return .probe
    case .pipeline: return .pipeline
    case .needsSnapshot: return .needsSnapshot
    case .snapshot:
      guard let sending = snapshotsUnderWay.first(where: { $0.peer == peer.id }) else {
        return .needsSnapshot
      }
      return .snapshot(sent: sending.acknowledged, bytes: sending.snapshot.bytes)
    }
  }
}
