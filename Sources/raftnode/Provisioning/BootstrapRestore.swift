import Logging
import RaftCore
import RaftKV
import RaftOperator
import RaftProcess
import RaftServer
import RaftStore
import RaftTransport

/// Bootstraps a cluster from a backup.
///
/// The node starts empty, and restores only where it would otherwise bootstrap an empty cluster. If an empty directory
/// were reason enough, a node that lost its disk would form a second cluster. Only one node bootstraps, and the others get
/// its snapshot. If each restored by itself, they could see different ends of a growing log archive.
actor BootstrapRestore {
  enum Outcome {
    case unused
    case running
    case restored
    case failed(any Error)
  }

  /// Until the others vote, acknowledged writes are on a single disk.
  static let hold = "the other initial nodes have not joined the restored cluster yet"
  private static let pause = Duration.milliseconds(200)

  private let source: RestoreSource
  private let staging: RestoreStaging
  private let address: Endpoint
  private let logger: Logger
  private var outcome = Outcome.unused

  init(from source: RestoreSource, in staging: RestoreStaging, at address: Endpoint, _ logger: Logger) {
    self.source = source
    self.staging = staging
    self.address = address
    self.logger = logger
  }

  /// Restores if the replica's turn to bootstrap comes, and then stops it. Meanwhile, it answers probes.
  func follow(_ replica: KeyValueReplica, _ bootstrap: EmptyBootstrapGuard) async {
    guard await replica.status().clusterID == nil else { return staging.discard() }
    var hasDraft = false
    while await replica.status().clusterID == nil {
      if !hasDraft, await bootstrap.isDue(at: replica) {
        do { try await makeDraft(backingUpTo: bootstrap.destination) } catch {
          staging.discard()
          outcome = .failed(error)
          return await replica.stop()
        }
        hasDraft = true
      }
      // A member of an existing cluster may have appeared during the restore.
      if hasDraft, replica.stopInsteadOfBootstrap() {
        outcome = .restored
        return
      }
      guard (try? await Task.sleep(for: Self.pause)) != nil else { return }
    }
    staging.discard()
    logger.notice(
      """
      this node restores nothing, because it has joined an existing cluster. \
      That cluster started from the backup only if its initial nodes had --restore-from
      """)
  }

  private func makeDraft(backingUpTo destination: String?) async throws {
    logger.notice("all initial nodes are empty: restoring the cluster from \(source.source)")
    outcome = .running
    defer { outcome = .unused }
    try await BlockingWork.run { [source, staging, address] in
      try staging.begin()
      try source.restore(into: staging.draft, at: address.description, backingUpTo: destination)
    }
  }

  /// Commits a restore, if there was one. Call this after the replica has stopped.
  func finish() -> Outcome {
    guard case .restored = outcome else { return outcome }
    do { try staging.commit() } catch { return .failed(error) }
    logger.notice(
      "restored; starting with that data. A backup schedule in it is paused, unless --provision declares one")
    return .restored
  }

  /// Lets the other initial nodes join the restored cluster, and waits until they vote.
  static func admit(_ peers: [Endpoint], to replica: KeyValueReplica, _ staging: RestoreStaging) async {
    repeat {
      let voters = await replica.status().members.filter(\.isVoter).map(\.address)
      let missing = peers.map(\.description).filter { !voters.contains($0) }
      guard !missing.isEmpty else {
        staging.end()
        return replica.releaseReadiness(from: hold)
      }
      // This fails until the node leads.
      for address in missing { try? await replica.permitJoining(at: address) }
    } while (try? await Task.sleep(for: pause)) != nil
  }
}
