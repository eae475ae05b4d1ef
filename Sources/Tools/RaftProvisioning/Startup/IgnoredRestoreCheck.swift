import RaftCore
import RaftServer

/// The part of ``NodeStartup`` that reports a `--restore-from` without effect, because the cluster exists.
///
/// The option may stay after a restore. To tell that from a new request, the data directory has the *origin*: the source with which
/// the node last ran, or an empty line.
struct IgnoredRestoreCheck {
  private enum Phase {
    case comparing
    /// `isNew` says that the source has changed while the cluster existed.
    case awaitingLeader(isNew: Bool)
    case asking(about: ClusterID, isRaised: Bool)
    case done
  }

  private let source: NodeStartup.Source?
  private let origin: String?
  private var phase: Phase
  private var request = RepeatedRequest(pauses: 1_000...300_000)

  init(_ options: NodeStartup.Options, origin: String?) {
    (source, self.origin, phase) = (options.source, origin, options.isDurable ? .comparing : .done)
  }

  var isDone: Bool { if case .done = phase { true } else { false } }

  private var line: String { (source?.text ?? "") + "\n" }

  mutating func look(at cluster: NodeStartup.ClusterState, now: UInt64) -> [NodeStartup.Step] {
    var steps: [NodeStartup.Step] = []
    if case .comparing = phase { steps += compare(isInCluster: cluster.id != nil) }
    guard let source else { return steps }
    if case .awaitingLeader(let isNew) = phase, let id = cluster.id, let isSuccessor = cluster.isSuccessor {
      let isIgnored = isNew || !isSuccessor
      phase = isIgnored && source.isOpenEnded ? .asking(about: id, isRaised: false) : .done
      if isIgnored, !source.isOpenEnded { steps += Self.report(source, ignoredBy: id) }
    }
    if case .asking = phase, request.begin(at: now) { steps.append(.findSourceCluster) }
    return steps
  }

  private mutating func compare(isInCluster: Bool) -> [NodeStartup.Step] {
    // An empty node may still get a source that takes effect.
    guard origin != nil || source != nil || isInCluster else { return [] }
    var steps: [NodeStartup.Step] = []
    let isChanged = isInCluster && origin != line
    if isChanged, let source {
      steps.append(.notice("this node restores nothing from \(source.name), because it is in a cluster"))
    }
    // Without an origin, an earlier version or `snapshot restore` may have restored from that source.
    let isNew = isChanged && origin != nil
    if origin != line, !isNew || source == nil { steps.append(.saveOrigin(line)) }
    phase = source == nil ? .done : .awaitingLeader(isNew: isNew)
    return steps
  }

  mutating func take(sourceCluster: String?, now: UInt64) -> [NodeStartup.Step] {
    guard case .asking(let id, let isRaised) = phase, let source else { return [] }
    request.didAnswer(at: now)
    // A destination with the cluster's own backups is a precaution for the next disaster.
    if sourceCluster == "\(id)" {
      phase = .done
      return [.clear(.restoreIgnored), .saveOrigin(line)]
    }
    phase = .asking(about: id, isRaised: true)
    return isRaised ? [] : Self.report(source, ignoredBy: id)
  }

  private static func report(_ source: NodeStartup.Source, ignoredBy cluster: ClusterID) -> [NodeStartup.Step]
  {
    let problem = Problem(
      .restoreIgnored, at: nil,
      "--restore-from \(source.name) has no effect, because the cluster \(cluster) exists and didn't start from it.",
      advice:
        "To restore, stop all nodes, move their directories aside, and start them again. To keep the present data, remove the option."
    )
    return [.warning(problem), .raise(problem)]
  }
}
