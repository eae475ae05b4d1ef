import RaftCore

/// A replica as its operations see it, whatever its state machine is. Use it on its loop.
package protocol OperatorReplicaAccess: BackupSource {
  var clusterName: String? { get }
  var currentMetrics: ReplicaMetrics { get }
  var memoryUsage: MemoryUsage { get }
  var admission: AdmissionGate { get }
  var recentActivity: StatusPageHistory { get }
  var unreadyReason: String? { get }
  var isProtected: Bool { get }
  var clientTrust: ClientTrust { get }
  var isWithdrawn: Bool { get }
  var isStateInDoubt: Bool { get }
  /// Whether this node is testing whether it can write backups. Only one test runs at a time.
  var isTestingBackups: Bool { get set }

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
  func change(_ change: SiteChange, then handler: @escaping (Result<Void, MembershipError>) -> Void)
  func failOver(to site: String, then handler: @escaping (Result<Void, MembershipError>) -> Void)
  func rejoin(site: String, then handler: @escaping (Result<Void, MembershipError>) -> Void)
  func readLostEntries(
    after index: LogIndex, includesShared: Bool,
    then handler: @escaping (Result<LostEntries, MembershipError>) -> Void)

  /// Takes and holds a snapshot for a file, of what this node has applied. It needs no majority.
  func holdStaleSnapshot(then handler: @escaping (Result<HeldSnapshot, ReplicaError>) -> Void)

  func beginCheck() -> Result<LogIndex, MembershipError>
  func beginRepair(from member: NodeID) -> Result<Void, RepairError>
  func beginDecision(_ decision: CrashedCommand.Decision, revision: UInt64) -> Result<Void, MembershipError>
  func correctTime(then handler: @escaping (Result<Void, ReplicaError>) -> Void)
}
