import RaftStore
import RaftTransport

extension Replica {
  /// The clients that this node has dropped since it started. Use this on ``loop``.
  package var droppedClients: DroppedClients { host.transport.droppedClients }

  /// Sets the time after which an idle client is dropped; 0 for never. Call this on ``loop``.
  package func dropIdleClients(afterSeconds seconds: Int) { host.transport.idleSecondsMax = seconds }

  package var clientTrust: ClientTrust { host.trust }

  /// Whether the node is still fetching its cluster's state. Use this on ``loop``.
  package var isStillJoining: Bool { host.isJoining }

  /// A number that changes whenever the node drops its state, and starts again empty. Use this on ``loop``.
  package var stateLife: Int { host.driversEnded }

  /// Nil unless the node keeps its data in memory, and has a file for its members.
  package var loginRequirementFile: LoginRequirementFile? {
    host.membership.memberFile.map { LoginRequirementFile(path: $0.path + ".login") }
  }

  /// Writes ``loginRequirementFile``, if there is one. Call this on ``loop``.
  package func save(_ requirement: LoginRequirement) {
    do throws(StoreError) { try loginRequirementFile?.write(requirement) } catch {
      host.report(.hintFailed(reason: "\(error)"))
    }
  }
}
