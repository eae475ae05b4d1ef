import RaftCore
import RaftTransport

/// A replica as its operations see it, whatever its state machine is. Use it on its loop.
package protocol OperatedReplica: AnyObject, Sendable {
  var loop: EventLoop { get }
  var currentStatus: NodeStatus { get }
  var currentMetrics: ReplicaMetrics { get }
  var recentActivity: RecentActivity { get }
  var unreadyReason: String? { get }
  var proposalTime: UInt64 { get }
  var isLeader: Bool { get }
  var isProtected: Bool { get }
  var isWithdrawn: Bool { get }
  var isStopped: Bool { get }

  func alsoWhenApplied(_ handler: @escaping () -> Void)
  /// Calls the handler once the replica has applied everything that was committed before the call.
  func whenCurrent(within milliseconds: UInt64?, then handler: @escaping (Result<Void, ReplicaError>) -> Void)

  /// Has all connected nodes log a change that an operator has made.
  func announceChangeOfMembers(_ text: String)
  func beginTransfer(to target: NodeID?) -> Result<Void, MembershipError>
  func beginPermission(at address: String) -> Result<Void, MembershipError>
  func departingMember(named name: String) -> NodeID?
  func replaceMember(
    _ member: NodeID, at address: String, then handler: @escaping (Result<Void, MembershipError>) -> Void)
  func changeMembers(
    _ changes: [ConfigurationChange], within milliseconds: UInt64?,
    then handler: @escaping (Result<Void, MembershipError>) -> Void)

  func beginCheck() -> Result<LogIndex, MembershipError>
  func beginRepair(from member: NodeID) -> Result<Void, RepairError>

  /// Takes and holds a snapshot for a file. It includes everything committed before the call.
  func holdCurrentSnapshot(then handler: @escaping (Result<HeldSnapshot, ReplicaError>) -> Void)
  func readSnapshot(
    _ id: UInt64, from offset: UInt64, then handler: @escaping (Result<Bytes?, ReplicaError>) -> Void)
  func releaseSnapshot(_ id: UInt64)

  /// The backup schedule and results, as far as this node has applied them.
  var appliedBackups: Result<BackupState, ReplicaError> { get }
  var appliedLog: any AppliedLog { get }
  /// Whether this node is testing whether it can write backups. Only one test runs at a time.
  var isTestingBackups: Bool { get set }
  func changeBackups(
    _ change: BackupChange, within milliseconds: UInt64?,
    then handler: @escaping (Result<Void, ReplicaError>) -> Void)
}
