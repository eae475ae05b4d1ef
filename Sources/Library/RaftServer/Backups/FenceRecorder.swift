import RaftBackup
import RaftCore
import RaftTransport

/// Records in the destination that this node is fenced. Otherwise, a site that has gone on for a moment after a failover would
/// make every later restore ask which history to take.
///
/// `@unchecked Sendable`: confined to the replica's loop.
final class FenceRecorder: @unchecked Sendable {
  private static var retryMilliseconds: UInt64 { 10_000 }

  private let loop: EventLoop
  private let tell: @Sendable (_ line: String, _ isFailure: Bool) -> Void
  private var waitsUntil: UInt64 = 0
  private var hasFailed = false

  init(beside loop: EventLoop, tell: @escaping @Sendable (String, Bool) -> Void) {
    (self.loop, self.tell) = (loop, tell)
  }

  /// Stores the marker, if that is due.
  func look(at replica: any BackupSource) {
    guard let standing = replica.forkStanding, standing.phase == .fenced, loop.milliseconds >= waitsUntil,
      case let cluster = replica.currentStatus.clusterID,
      let fork = standing.forks.first(where: { $0.parent == cluster && !$0.isSplit }),
      let state = replica.backupsBeforeFence, !state.isPaused, let place = state.schedule?.place
    else { return }
    waitsUntil = .max
    let (worker, time) = (BackupWorker(label: "raftnode.backup.fence", beside: loop), replica.proposalTime)
    worker.async { [self] in
      do throws(BackupError) {
        try FailoverMarker.record(fork, at: time, in: try worker.open(place))
      } catch {
        loop.async { [self] in
          if !hasFailed { tell("the end of this cluster was not recorded at \(place): \(error)", true) }
          (hasFailed, waitsUntil) = (true, loop.milliseconds + Self.retryMilliseconds)
        }
      }
    }
  }
}
