import RaftStore

/// The options of the checks by which replicas prove that their states are equal.
///
/// Each replica hashes what ``StateMachine/snapshot(into:)`` writes, at the same entry of the log. Unless your
/// machine writes equal states as equal bytes, in all of its versions, turn off ``stopsOutvotedReplica``. Otherwise,
/// sound replicas are outvoted, and stop serving.
public struct StateCheckOptions: Hashable, Sendable {
  /// The time from one check to the next, in milliseconds, 1,000 or more. Default 3,600,000, one hour.
  public var intervalMilliseconds: UInt64 = 3_600_000
  /// The maximum number of bytes that the replica hashes per second, 65,536 or more. Default 32 MiB.
  public var bytesPerSecond: UInt64 = 32 << 20
  /// The directory in which the replica records a difference, and sets a state aside before it is replaced.
  ///
  /// The default, nil, means the directory of ``ReplicaStore/durable(_:)``, or that of the file in
  /// ``ReplicaStore/memory(hint:)``. A durable store of your own needs one. A replica in memory that has none
  /// sets nothing aside.
  public var folder: String?
  /// Whether a replica whose state differs from the majority's stops serving, and a difference keeps the
  /// ``FeatureLevel`` from rising. If false, a difference is only reported, and no store needs a ``folder``. Default true.
  public var stopsOutvotedReplica = true
  /// Whether an outvoted replica serves nothing until it has copied the state of the majority by itself. If true, it replaces
  /// ``stopsOutvotedReplica``. The default checks of a ``CodableStateMachine`` have it; see
  /// <doc:CodableMachines#Replicas-that-diverge>. Default false.
  public var repairsOutvotedReplica = false

  /// Whether the replica has these checks without asking. Its machine may then write another format in each version.
  var isImplied = false

  /// Whether an outvoted replica serves nothing until an operator repairs it.
  var awaitsOperator: Bool { stopsOutvotedReplica && !repairsOutvotedReplica }
  /// Whether every difference counts as damage.
  var isEnforced: Bool { awaitsOperator && !isImplied }

  /// Creates the default options.
  public init() {}

  /// One sentence for each invalid option.
  var faults: [String] {
    [("intervalMilliseconds", intervalMilliseconds, 1_000), ("bytesPerSecond", bytesPerSecond, 65_536)]
      .filter { (_, value: UInt64, lowest: UInt64) in value < lowest }
      .map { "checks.\($0) is \($1) and must be at least \($2)" }
  }
}

extension ReplicaOptions {
  /// Returns the options with the directory for checks that `store` implies, unless they name one.
  ///
  /// - Throws: ``ReplicaOptionsError`` if a node that keeps its state couldn't record that it is outvoted.
  func placingChecks(in store: ReplicaStore) throws(ReplicaOptionsError) -> ReplicaOptions {
    guard checks != nil, checks?.folder == nil else { return self }
    var options = self
    switch store {
    case .durable(let volume): options.checks?.folder = volume.path
    case .memory(let hint): options.checks?.folder = hint.map(PrivateFile.folder(of:))
    case .custom(.memory, _): break
    case .custom(.durable, _):
      // It would have no place for its former state.
      options.checks?.repairsOutvotedReplica = false
      guard checks?.stopsOutvotedReplica == true else { break }
      throw ReplicaOptionsError(faults: ["checks.folder must name a directory for a custom durable store"])
    }
    return options
  }
}
