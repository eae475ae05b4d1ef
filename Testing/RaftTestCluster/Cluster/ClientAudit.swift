import RaftCore
import RaftReplica

/// Compares what the clients of a ``TestCluster`` promise their callers with what the nodes apply.
///
/// `@unchecked Sendable` because it is confined to the scheduler's thread.
package final class ClientAudit: @unchecked Sendable {
  /// A command as one node has applied it.
  package struct Run: Sendable {
    let stamp: SessionStamp
    let revision: UInt64
    let cluster: ClusterID?
    let command: any Sendable

    package init(stamp: SessionStamp, revision: UInt64, cluster: ClusterID?, command: any Sendable) {
      (self.stamp, self.revision, self.cluster, self.command) = (stamp, revision, cluster, command)
    }
  }

  private struct CallID: Hashable {
    let client: Int
    let call: UInt64
  }

  private struct Client: RemoteCallObserver {
    let audit: ClientAudit
    let number: Int

    func didNumber(call: UInt64, as stamp: SessionStamp) {
      audit.calls[ClientAudit.identity(of: stamp)] = CallID(client: number, call: call)
    }

    func didRuleOut(call: UInt64) {
      let id = CallID(client: number, call: call)
      audit.ruledOut.insert(id)
      if let run = audit.runs[id]?.first?.run { audit.reportRuledOut(run) }
    }
  }

  private let fail: (String) -> Void
  private var clientCount = 0
  private var calls: [SessionStamp: CallID] = [:]
  private var runs: [CallID: [(run: Run, process: Int)]] = [:]
  private var ruledOut: Set<CallID> = []
  private var processCount = 0

  package init(fail: @escaping (String) -> Void) { self.fail = fail }

  package func addClient() -> any RemoteCallObserver {
    clientCount += 1
    return Client(audit: self, number: clientCount)
  }

  /// Returns the receiver of the commands that one life of a node applies.
  package func addProcess() -> @Sendable (Run) -> Void {
    processCount += 1
    return { [self, processCount] in note($0, by: processCount) }
  }

  /// The copies of one command acknowledge more and more.
  private static func identity(of stamp: SessionStamp) -> SessionStamp {
    SessionStamp(
      session: stamp.session, sequence: stamp.sequence, lowestUnacknowledged: 0, owner: stamp.owner)
  }

  private func note(_ run: Run, by process: Int) {
    guard let id = calls[Self.identity(of: run.stamp)] else { return }
    if ruledOut.contains(id) { reportRuledOut(run) }
    // A failover gives the cluster another ID, and a node that takes part stays in one history.
    let earlier = runs[id]?.first {
      $0.run.revision != run.revision && ($0.run.cluster == run.cluster || $0.process == process)
    }
    if let earlier {
      fail(
        "a client's command has run twice, at revisions \(earlier.run.revision) and \(run.revision): \(run.command)"
      )
    }
    runs[id, default: []].append((run, process))
  }

  private func reportRuledOut(_ run: Run) {
    fail("a client has ruled out a command that has run, at revision \(run.revision): \(run.command)")
  }
}
