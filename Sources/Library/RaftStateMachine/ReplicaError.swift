/// The error of a failed request. Callers should first check which of the two cases it is. After
/// ``notExecuted(_:)``, the command did not and will not take effect. After ``unknown(_:)``, it might have.
public enum ReplicaError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The request was rejected before it was proposed, was withdrawn before it was sent, or lost its place in
  /// the log to an entry of another term.
  case notExecuted(Reason)
  /// The request was sent, but this node has not seen it applied.
  ///
  /// A change of leader alone never causes this, because the node sends the write again if it was lost. The
  /// node only gives up, in `DriverCore+Writes.swift`, for these reasons:
  /// - ``Reason/deadline``: time ran out, although the node knew a leader.
  /// - ``Reason/noLeader``: time ran out after the leader that had the write was gone.
  /// - ``Reason/snapshot``: a snapshot replaced the entries that would have shown the outcome.
  /// - ``Reason/stopping``: the node stopped first.
  /// - ``Reason/notReady``: a check outvoted the node first, or its repair began.
  ///
  /// A write in a session can also end with ``Reason/sessionExpired``, ``Reason/dataFull`` or
  /// ``Reason/unreadable``, because an earlier copy of it may have run.
  case unknown(Reason)

  /// The reason for the failure.
  public enum Reason: String, Hashable, Sendable {
    /// No leader was found before the deadline, or the node has had none for some seconds.
    case noLeader = "no_leader"
    /// The deadline passed, or the calling task was cancelled.
    case deadline
    /// A queue is full. Try again later.
    case busy
    /// The request is larger than the limit.
    case tooLarge = "too_large"
    /// The leader changed before a membership change was committed.
    case leaderChanged = "leader_changed"
    /// The node was so far behind that it received a snapshot, which doesn't include the outcome of each
    /// request.
    case snapshot
    /// This node or the leader couldn't decode the request, ``StateMachine/validate(_:)`` has rejected it, or this node
    /// couldn't decode the response.
    case unreadable
    /// Some members run a version that doesn't support the request yet.
    case notSupportedYet = "not_supported_yet"
    /// This node is stopping.
    case stopping
    /// The client session doesn't exist or has expired. It is unknown whether the command ran earlier.
    case sessionExpired = "session_expired"
    /// This node can't serve now, but another one may. It isn't in a cluster yet, is still catching up, waits before a command
    /// that has crashed it, has met another cluster, or has a state that differs from the others'.
    case notReady = "not_ready"
    /// The data has reached its limit, and the request may make it grow.
    case dataFull = "data_full"
    /// This node's disk has no room for a copy of its data.
    case diskFull = "disk_full"
    /// The command has crashed the nodes, so the cluster has skipped it. A retry with the same idempotency key, or in the same
    /// session, gets this error too. Any other would crash them again.
    case skipped
  }

  /// The reason for the failure, in either case.
  public var reason: Reason {
    switch self {
    case .notExecuted(let reason), .unknown(let reason): reason
    }
  }

  /// Whether the command may have taken effect, or still may. If not, it is safe to send it again.
  public var mayHaveRun: Bool { if case .unknown = self { true } else { false } }

  /// A description for logs.
  public var description: String {
    switch self {
    case .notExecuted(let reason): "not executed: \(reason.explanation)"
    case .unknown(let reason): "outcome unknown: \(reason.explanation)"
    }
  }
}

extension ReplicaError.Reason {
  /// A human-readable explanation.
  public var explanation: String {
    switch self {
    case .noLeader: "no leader was found"
    case .deadline: "the deadline passed"
    case .busy: "too many requests are waiting; try again later"
    case .tooLarge: "the request is larger than the limit"
    case .leaderChanged: "the leader changed before it confirmed the request"
    case .snapshot: "the node was caught up by a snapshot, which does not include the outcome of the request"
    case .unreadable:
      "the request or its answer could not be read: it is invalid, the nodes run "
        + "different versions, or data was damaged. If this was a retry with an idempotency "
        + "key, the command has run, but its reply no longer fits into idempotencyKeyBytesMax"
    case .notSupportedYet: "some members run a version that does not know this yet: upgrade them first"
    case .stopping: "the node is stopping"
    case .sessionExpired: "the client session is unknown or has expired"
    case .notReady:
      "the node is in no cluster yet, is still catching up, waits before a command that has crashed it, has met another cluster, or has data that differs from the others' and needs repair; use another node, and see raftnode status"
    case .dataFull:
      "the data has reached its limit, which is the lower of maxmemory and its share of the memory or the disks, or --data-bytes-max. "
        + "The unused maxmemory of other namespaces counts as data; delete something, or see raftnode status"
    case .skipped: "the command crashed the nodes, so the cluster has skipped it; do not send it again"
    case .diskFull: "the disk of this node has no room for a copy of its data"
    }
  }
}
