/// State that must be on stable storage before any message that depends on it is sent (thesis §3.8,
/// fig. 3.1).
///
/// The core issues a write from ``RaftNode/takeWrite()``. A log store makes it durable and returns the proof,
/// which the driver redeems with ``RaftNode/didPersist(_:into:)``. A write can't be copied, and dropping one
/// traps, because a dropped write is lost durability.
///
/// The store carries out these steps in order, all or nothing:
/// 1. If ``installs`` names a snapshot, replace the state machine and the whole log with it.
/// 2. Replace the hard state.
/// 3. Truncate the log after ``after``.
/// 4. Append the entries `(after, through]`.
public struct PendingWrite: ~Copyable, Sendable {
  /// The term and vote.
  public let hardState: HardState
  /// The highest index known to be committed when the write was taken. It is worth storing as a hint, but
  /// needs no sync of its own.
  public let commitIndex: LogIndex
  /// The last entry of a completely received snapshot, which replaces the state machine and the log once this
  /// write is durable. ``RaftNode/installingSnapshot`` describes the snapshot. A crash before the write
  /// leaves the old state, and a crash after it the new one.
  public let installs: EntryID?
  /// The index after which the store must truncate its log.
  public let after: LogIndex
  /// The index of the last entry to append. Equal to ``after`` if only the hard state changed.
  public let through: LogIndex
  let replica: WriteTokenOwnerID
  let sequence: UInt64

  /// Turns the write into the proof that it is durable. Only log stores may call this, and only after the
  /// sync has returned. There is no other way to get a ``DurableWrite``, so this is the one name to look for
  /// in a review.
  public consuming func assumeDurable() -> DurableWrite {
    let durable = DurableWrite(replica: replica, sequence: sequence)
    discard self
    return durable
  }

  /// Discards the write because the node is stopping, either on shutdown or after a store failure.
  public consuming func abandon() { discard self }

  deinit { tokenDropped("PendingWrite") }
}

/// Proof that a ``PendingWrite`` and all writes taken before it are durable.
public struct DurableWrite: ~Copyable, Sendable {
  let replica: WriteTokenOwnerID
  let sequence: UInt64

  /// Discards the proof because the node is stopping.
  public consuming func abandon() { discard self }

  consuming func redeem(for replica: WriteTokenOwnerID) -> UInt64 {
    precondition(
      self.replica == replica, "a write's proof is redeemed in the replica that the write came from")
    let redeemed = sequence
    discard self
    return redeemed
  }

  deinit { tokenDropped("DurableWrite") }
}

/// An identifier that distinguishes tokens of one node's lifetime from all others.
struct WriteTokenOwnerID: Hashable, BitwiseCopyable, Sendable {
  let id: NodeID
  let life: UInt64
}

/// Traps. The call is wrapped in a function that appears to return, because a never-returning call in a
/// `deinit` causes a compiler warning.
@inline(never)
private func tokenDropped(_ what: StaticString) {
  preconditionFailure("\(what) was dropped before it was redeemed: the durability that it stands for is lost")
}
