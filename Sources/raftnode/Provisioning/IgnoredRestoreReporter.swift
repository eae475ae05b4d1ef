import Logging
import RaftCore
import RaftKV
import RaftOperator
import RaftProcess
import RaftServer
import RaftStore
import RaftSystem

/// Reports a `--restore-from` that has no effect, because the cluster exists.
///
/// The option may stay after a restore. To tell that from a new request, the file `ORIGIN` in the data directory has the source
/// with which the node last ran, or an empty line.
struct IgnoredRestoreReporter: Sendable {
  private let path: String?
  private let source: RestoreSource?
  private let logger: Logger

  init(_ settings: NodeSettings, _ logger: Logger) {
    path = settings.store == .durable ? "\(settings.volume.path)/ORIGIN" : nil
    (source, self.logger) = (settings.restoreSource, logger)
  }

  func follow(_ replica: KeyValueReplica) async {
    guard let path else { return }
    let stored = FileSystemCalls.text(of: path)
    // An empty node may still get a source that takes effect.
    while stored == nil, source == nil, await replica.status().clusterID == nil {
      guard (try? await Task.sleep(for: .milliseconds(100))) != nil else { return }
    }
    let isChanged = await replica.status().clusterID != nil && stored != line
    if isChanged, let source {
      logger.notice("this node restores nothing from \(source.source), because it is in a cluster")
    }
    // Without the file, an earlier version or `snapshot restore` may have restored from that source.
    let isNew = isChanged && stored != nil
    if stored != line, !isNew || source == nil { await save(as: path) }
    guard let source, let status = await statusWithLeader(of: replica), let cluster = status.clusterID,
      isNew || !status.term.isOfSuccessor
    else { return }

    let problem = Problem(
      .restoreIgnored, at: nil,
      "--restore-from \(source.source) has no effect, because the cluster \(cluster) exists and didn't start from it.",
      advice:
        "To restore, stop all nodes, move their directories aside, and start them again. To keep the present data, remove the option."
    )
    var (retries, isRaised) = (Backoff(), false)
    repeat {
      // A destination with the cluster's own backups is a precaution for the next disaster.
      if source.isOpenEnded, (try? await BlockingWork.run { try source.cluster() }) == "\(cluster)" {
        replica.raise(problem, for: 0)
        return await save(as: path)
      }
      if !isRaised { logger.warning("\(problem.what) \(problem.advice)") }
      replica.raise(problem)
      isRaised = true
      if !source.isOpenEnded { return }
    } while await retries.wait()
  }

  private var line: String { (source?.text ?? "") + "\n" }

  /// A full disk must not stop the node here, since the file only serves a warning.
  private func save(as path: String) async {
    try? await BlockingWork.run { [line] in try PrivateFile.replace(path, with: line) }
  }

  /// Only a leader tells the cluster's term. Returns nil if the task is cancelled.
  private func statusWithLeader(of replica: KeyValueReplica) async -> NodeStatus? {
    repeat {
      let status = await replica.status()
      if status.leaderAddress != nil { return status }
    } while (try? await Task.sleep(for: .milliseconds(200))) != nil
    return nil
  }
}
