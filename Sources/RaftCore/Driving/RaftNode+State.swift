// The getters that a driver calls in every turn are inlinable, because a call would first copy the whole node.

extension RaftNode {
  /// This incarnation of the node.
  public var id: NodeID { engine.id }
  /// The node's current role.
  @inlinable public var role: Role { engine.role }
  /// Whether this node is the leader.
  @inlinable public var isLeader: Bool { engine.isLeader }
  /// The known leader, which may be this node.
  @inlinable public var leader: NodeID? { engine.leader }
  /// Whether this node is transferring leadership. Until the transfer ends, it rejects proposals.
  public var isTransferring: Bool { engine.transfer != nil }
  /// The best transfer target: of the voters heard from recently, the one with the most complete log. Nil if
  /// this node isn't the leader or hears from no other voter.
  public var bestTransferTarget: NodeID? { engine.bestTransferTarget }
  /// The current term.
  @inlinable public var term: Term { engine.hardState.term }
  /// The highest index known to be committed. Never decreases.
  @inlinable public var commitIndex: LogIndex { engine.commitIndex }
  /// The highest index that the driver has reported as applied. Never decreases.
  @inlinable public var appliedIndex: LogIndex { engine.appliedIndex }
  /// The last entry in the log, durable or not.
  @inlinable public var lastEntry: EntryID { engine.log.last }
  /// The index of the entry before the first retained one.
  @inlinable public var baseIndex: LogIndex { engine.log.base.index }
  /// The configuration in force: the latest one in the log, committed or not.
  @inlinable public var configuration: Configuration { engine.configuration }
  /// The index of that configuration.
  @inlinable package var configurationIndex: LogIndex { engine.configurations.currentIndex }
  /// A status summary for operators.
  public var status: RaftStatus { engine.status }
  /// The highest index that this node has applied and every member is known to hold durably. Compacting the
  /// log up to here never makes a member need a snapshot.
  @inlinable public var compactableIndex: LogIndex { min(engine.heldByAll, engine.appliedIndex) }
  /// The number of snapshots that this node, as leader, has sent to peers.
  public var sentSnapshots: UInt64 { engine.sentSnapshots }
  /// The total size of the retained applied entries, in bytes.
  @inlinable public var appliedBytes: UInt64 {
    engine.log.bytes(after: engine.log.base.index, through: engine.appliedIndex)
  }
  /// The total size of the entries that are committed but not applied, in bytes.
  @inlinable package var unappliedBytes: UInt64 {
    let base = engine.log.base.index
    return engine.log.bytes(after: max(engine.appliedIndex, base), through: max(engine.commitIndex, base))
  }
  /// Returns the lowest index to compact through so that the applied entries left take at most `bytes` bytes.
  @inlinable
  public func compactionIndex(keepingAppliedBytes bytes: UInt64) -> LogIndex {
    engine.log.firstIndex(through: engine.appliedIndex, bytesAtMost: bytes)
  }
  /// The number of ticks until the node next acts on time alone. A driver can sleep that long.
  @inlinable public var ticksUntilNextDeadline: UInt64 {
    let deadline = engine.nextDeadline
    return deadline > engine.now ? deadline.rawValue - engine.now.rawValue : 0
  }

  /// Whether the log may lack entries that this node has acknowledged. Until the node has caught up with what
  /// was committed when it noticed, its vote counts only if all other voters grant theirs too.
  @inlinable public var isRegaining: Bool { engine.regaining != nil }

  /// Whether a change has been waiting to become durable for longer than ``RaftOptions/writeOverdueTicks``.
  public var isWriteOverdue: Bool { engine.isWriteOverdue }

  /// Excuses a pause in applying that the driver itself causes, so that the state machine doesn't count as
  /// stalled. Call it repeatedly while the pause lasts.
  public mutating func excuseApplier() { engine.applying.excuse(engine.now) }

  /// Moves heartbeats forward to round times, at which the timers of a node share their wake-ups, and halves their
  /// rate while the cluster is unused.
  package mutating func alignHeartbeats() { engine.alignsHeartbeats = true }

  /// Whether there are changes for ``takeWrite()`` to return.
  @inlinable public var hasUnsavedChanges: Bool { engine.writes.isDirty }
}
