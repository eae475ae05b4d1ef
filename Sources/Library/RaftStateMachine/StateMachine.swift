import RaftCore
import RaftStore

/// A deterministic state machine to replicate. Commands change it, and queries read it.
///
/// Every replica applies the same commands in the same order, and must reach the same state and the same
/// results. A machine must therefore not read the clock, draw random numbers, or depend on the order of a
/// `Dictionary` or `Set`. Use ``ApplyContext/time`` instead of a clock. The leader stamps it into the log.
///
/// A machine must be a value, because snapshots are taken from a copy. If its state is in a file, use
/// ``DurableStateMachine``.
public protocol StateMachine: Sendable {
  /// A command, which changes the state. It travels through the log. If decoding it fails or leaves bytes over, it
  /// is rejected as ``ReplicaError/Reason/unreadable``.
  associatedtype Command: ByteCodable
  /// The result of a command. A client session stores it, in case the command is repeated.
  associatedtype Outcome: ByteCodable
  /// A query, which reads the state without changing it. It doesn't travel, but runs on the node that
  /// received it.
  associatedtype Query: Sendable
  /// The result of a query.
  associatedtype Answer: Sendable

  /// Applies a command to the state. Return expected errors as values of `Outcome`, which must be the same on
  /// every replica. Calls come one at a time, but not always from the same thread.
  mutating func apply(_ command: Command, at context: ApplyContext) -> Outcome

  /// The version of this code, 1 or more. Raise it when you add a command or change what one does. The default is 1.
  ///
  /// A cluster has a version too, which rises once every member runs a higher one, and never falls. From then on,
  /// a node with older code stops, or isn't allowed to join. To keep the way back open, set
  /// ``ReplicaOptions/heldMachineVersion``.
  static var version: Int { get }

  /// Returns the first ``version`` that knows the command. Until the cluster has reached it, proposing the command
  /// fails with ``ReplicaError/Reason/notSupportedYet``. By default, returns 1.
  static func version(of command: Command) -> Int

  /// Throws if a command must not be proposed. It runs only where the command is proposed, and never on the log, so its
  /// rules may change with any release. By default, does nothing.
  static func validate(_ command: Command) throws

  /// Returns the lowest ``FeatureLevel`` that supports the command. By default, returns ``FeatureLevel/lowest``.
  ///
  /// Levels count the releases of this package, and a new cluster starts at the highest. For commands that your
  /// own code adds, use ``version(of:)``.
  static func level(of command: Command) -> UInt8

  /// Answers a query from the current state.
  func read(_ query: Query) -> Answer

  /// The approximate size of the data in bytes, for ``ReplicaOptions/dataBytesMax``. It is read often. The
  /// default is 0.
  var dataBytes: Int { get }

  /// Notifies the machine that its state, loaded from the node's store or from a snapshot, is the one after
  /// the command with this revision. By default, does nothing.
  mutating func resume(after revision: UInt64)

  /// Writes the whole state, for a restart, or for a replica that is new or lags behind.
  ///
  /// The method runs on a copy, concurrently with further commands. Write equal states as equal bytes, so
  /// that an interrupted transfer can resume from another replica.
  func snapshot(into writer: inout SnapshotWriter)

  /// Replaces the state with one that ``snapshot(into:)`` wrote on any replica. The method is called on a
  /// machine in its initial state.
  ///
  /// - Throws: `MalformedBytes` if the state can't be read. The replica then stops, or rejects the snapshot.
  mutating func restore(from reader: inout SnapshotReader) throws(MalformedBytes)
}

extension StateMachine {
  /// The first version.
  public static var version: Int { 1 }

  /// Returns the first version.
  public static func version(of command: Command) -> Int { 1 }

  /// Accepts every command.
  @inlinable public static func validate(_ command: Command) {}

  /// Returns the level that every version supports.
  @inlinable public static func level(of command: Command) -> UInt8 { FeatureLevel.lowest }

  /// Returns 0, so the data counts as empty.
  public var dataBytes: Int { 0 }

  /// Does nothing.
  public mutating func resume(after revision: UInt64) {}
}

/// A state machine whose state can live in its node's store. The state can be larger than memory, and is
/// still there after a restart.
///
/// On a node with a durable store, ``keep(in:)`` is called once, before anything else. On other nodes it
/// isn't called, and the machine keeps its state in memory. All of them write equal snapshots.
public protocol StoredStateMachine: StateMachine {
  /// Makes `state` the machine's storage, including any data already in it.
  mutating func keep(in state: MachineState)

  /// Returns the machine as of `view`, for ``StateMachine/snapshot(into:)`` on another thread.
  func frozen(in view: MachineStateView) -> Self
}

/// The inputs of a command besides the state.
public struct ApplyContext: Hashable, Sendable {
  /// A number that increases with every command and is the same on every replica. Use it to identify what the
  /// command creates.
  public package(set) var revision: UInt64
  /// The time in milliseconds since 1970, from the clock of the leader that proposed the command. It never
  /// decreases from one command to the next.
  ///
  /// Use it for lifetimes and deadlines. A correction of the cluster's time doesn't move it, but only ``timeOfDay``.
  public let time: UInt64
  /// The time in milliseconds since 1970, to show or to compare with dates from outside. It equals ``time`` until an
  /// operator runs `raftnode clock correct`, which may move it in either direction.
  public var timeOfDay: UInt64 { timeOffset.date(of: time) }
  package var timeOffset = LogToWallClockOffset.zero
  /// The cluster's ``FeatureLevel`` at this point in the log.
  public let level: UInt8
  /// The cluster's ``StateMachine/version`` at this point in the log. If a new version changes what an existing
  /// command does, it must keep the old behavior below that version, because older code has applied those entries.
  public var machineVersion = 1
  /// Whether version 0.2 wrote the entry, in batch format 1. The level can't tell, because later versions also
  /// write entries at level 1.
  package var isOfFirstFormat = false
  /// Whether no observer or session gets the outcome. It differs between replicas, so it may only choose between two forms of
  /// the same outcome.
  package var isOutcomePrivate = false
  /// Whether an earlier command of the same entry has run. A state can't be flushed between the two.
  package var continuesEntry = false
  /// A number that stands for the batch of the command, and so differs between two histories; 0 unless the machine has an outbox
  /// or timers.
  package var origin: UInt64 = 0

  /// Creates the context of one command.
  public init(revision: UInt64, time: UInt64, level: UInt8 = FeatureLevel.highest) {
    self.revision = revision
    self.time = time
    self.level = level
  }
}
