/// The kinds of random faults in a search. To narrow down the cause of a failure, leave some out.
public struct TestFaults: OptionSet, Sendable {
  public let rawValue: UInt32

  public init(rawValue: UInt32) { self.rawValue = rawValue }

  /// One node or all of them crash, lose what their disks haven't synced, and restart.
  public static let crashes = Self(rawValue: 1 << 0)
  /// A node is cut off from some or all others, in one or both directions, or its connections are reset.
  public static let partitions = Self(rawValue: 1 << 1)
  /// A node's disk or network is slow.
  public static let slowdowns = Self(rawValue: 1 << 2)
  /// The log keeps only a few entries, so a node that lags gets a snapshot, and its observers get `ChangesMissed`.
  public static let snapshots = Self(rawValue: 1 << 3)
  /// Your tasks resume late after an `await`, so other things happen between two of their steps.
  public static let taskDelays = Self(rawValue: 1 << 4)
  /// A node or a client is suspended together with its tasks, for longer than an election and the leases of its locks.
  public static let pauses = Self(rawValue: 1 << 5)

  /// All kinds, including those that later versions add.
  public static let all: Self = [.crashes, .partitions, .slowdowns, .snapshots, .taskDelays, .pauses]
}
