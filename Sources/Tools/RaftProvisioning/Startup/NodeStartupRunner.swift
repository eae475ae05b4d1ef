import RaftCore
import RaftKVClient
import RaftServer
import RaftTransport

/// The files, backups and log of a starting node: real ones, or those of a simulation.
package protocol NodeStartupEnvironment: AnyObject, Sendable {
  /// Carries out the part of a step that doesn't concern the replica. It runs on the replica's loop, so it must not block.
  ///
  /// - Parameter answer: Takes the step's result, if it has one. Any thread may call it.
  func perform(_ step: NodeStartup.Step, answer: @escaping @Sendable (NodeStartup.Answer) -> Void)
}

/// The shell around ``NodeStartup``. It runs for as long as it exists.
///
/// `@unchecked Sendable`: confined to the replica's loop, but any thread may release it.
package final class NodeStartupRunner: @unchecked Sendable {
  private var startup: NodeStartup
  private weak let replica: KeyValueReplica?
  private let environment: any NodeStartupEnvironment
  private var timer: LoopTimer?
  /// The node whose claim is the reason for the next look.
  private var claimant: String?

  package init(
    _ startup: NodeStartup, of replica: KeyValueReplica, in environment: any NodeStartupEnvironment
  ) {
    (self.startup, self.environment) = (startup, environment)
    self.replica = replica
    replica.loop.async { [weak self, weak replica] in
      replica?.whenClaimed { [weak self] in self?.noteClaim(by: $0) }
      self?.look(after: nil)
    }
  }

  /// Decides in a later turn, because the transport is in the middle of a handshake.
  private func noteClaim(by address: String) {
    claimant = address
    replica?.loop.async { [weak self] in self?.look(after: nil) }
  }

  /// The state and the steps share a turn of the loop, so the replica can't join a cluster in between.
  private func look(after answer: NodeStartup.Answer?) {
    guard let replica else { return }
    let loop = replica.loop
    var state = Self.state(of: replica)
    state.claimant = claimant.take()
    for step in startup.look(at: state, after: answer, now: loop.milliseconds) {
      // The environment comes first, so that it knows why the replica stops.
      environment.perform(step) { [weak self] answer in
        loop.async { [weak self] in self?.look(after: answer) }
      }
      Self.perform(step, on: replica)
    }
    timer?.cancel()
    timer = startup.pause.map { loop.schedule(after: $0) { [weak self] in self?.look(after: nil) } }
  }

  private static func state(of replica: KeyValueReplica) -> NodeStartup.ClusterState {
    let status = replica.currentStatus
    var state = NodeStartup.ClusterState()
    (state.id, state.bootstrappedMembers) = (status.clusterID, replica.bootstrappedMembers)
    (state.isBootstrapDue, state.isInitialMember) = (replica.isBootstrapDeferred, replica.isInitialMember)
    state.isSuccessor = status.leaderAddress == nil ? nil : status.clusterID?.isSuccessor(in: status.term)
    state.members = status.members.map(\.address)
    state.voters = status.members.filter(\.isVoter).map(\.address)
    return state
  }

  private static func perform(_ step: NodeStartup.Step, on replica: KeyValueReplica) {
    switch step {
    case .bootstrap: replica.resumeBootstrap()
    case .restartRestored: replica.stopInsteadOfBootstrap()
    case .yieldToClaim: replica.yieldToClaim()
    case .stop: replica.stop(within: nil) {}
    case .admit(let addresses): replica.permitJoiningIfLeader(at: addresses)
    case .finishRestore: replica.releaseReadiness(from: NodeStartup.hold)
    case .raise(let problem, let milliseconds): replica.raise(problem, for: milliseconds)
    case .clear(let kind): replica.raise(Problem(kind, at: nil, ""), for: 0)
    case .findObstacle, .findEarlierBackups, .findSourceCluster, .restore, .discardDraft, .saveOrigin,
      .markUnlisted, .saveFirstNode, .removeMemberFile,
      .notice, .warning:
      break
    }
  }
}
