/// A report about checks, repairs, backups and workers, for a log. ``NodeStatus/checks`` has the details of checks.
public struct CheckNotice: Hashable, Sendable, CustomStringConvertible {
  /// The subject of a notice. Later versions may add kinds.
  public struct Kind: RawRepresentable, Hashable, Sendable {
    /// The name of the kind.
    public let rawValue: String

    /// Creates a kind from its name.
    public init(rawValue: String) { self.rawValue = rawValue }

    /// All members have the same state.
    public static let passed = Kind(rawValue: "passed")
    /// The states of some members differ.
    public static let difference = Kind(rawValue: "difference")
    /// This replica's state differs from that of the majority, so it has stopped serving.
    public static let outvoted = Kind(rawValue: "outvoted")
    /// This replica agrees with the majority again.
    public static let reinstated = Kind(rawValue: "reinstated")
    /// A repair of this replica has begun.
    public static let repairBegan = Kind(rawValue: "repair_began")
    /// A repair has ended without changing the state.
    public static let repairFailed = Kind(rawValue: "repair_failed")
    /// A repair or a leader's snapshot has replaced a state that was in doubt.
    public static let replaced = Kind(rawValue: "replaced")
    /// Replicas may come to differ unnoticed: old data lacks a field that has no default, or the state can't be hashed.
    public static let warning = Kind(rawValue: "warning")
    /// This replica has begun or completed a backup. Only a replica with ``ReplicaOptions/servesOperators`` reports backups.
    public static let backup = Kind(rawValue: "backup")
    /// This replica could not copy its state, write a backup, or remove old ones.
    public static let backupFailed = Kind(rawValue: "backup_failed")
    /// This replica waits before a command that has crashed it; see ``NodeStatus/crashedCommands``.
    public static let commandCrashed = Kind(rawValue: "command_crashed")
    /// This replica has skipped such a command, as the cluster has decided.
    public static let commandSkipped = Kind(rawValue: "command_skipped")
    /// The work of a ``LeaderWorker`` has thrown a passing error, and starts again after a pause.
    public static let workerRestarted = Kind(rawValue: "worker_restarted")
    /// The receiver of an outbox has thrown, and gets the batch again.
    public static let deliveryFailed = Kind(rawValue: "delivery_failed")
  }

  /// The subject of the notice.
  public let kind: Kind
  /// The notice in words.
  public let description: String

  package init(kind: Kind, description: String) { (self.kind, self.description) = (kind, description) }

  /// Whether an operator has to act.
  public var isError: Bool {
    [.difference, .outvoted, .repairFailed, .backupFailed, .commandCrashed, .commandSkipped].contains(kind)
  }
}
