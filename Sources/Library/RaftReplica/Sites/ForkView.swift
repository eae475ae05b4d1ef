import RaftCore
import RaftTransport

/// What a node knows of itself at one moment, as far as forks depend on it.
struct ForkView {
  /// The state of the node's protocol.
  struct Log {
    let configuration: Configuration
    let committedConfiguration: Configuration?
    let report: SurvivorReport
    let isLeader: Bool
    let lacksForkEntry: Bool
    var ticksWithoutLeader: UInt64

    init(_ node: borrowing RaftNode<Bytes>) {
      configuration = node.configuration
      committedConfiguration = node.configuration(at: node.commitIndex)?.configuration
      report = SurvivorReport(node)
      isLeader = node.isLeader
      lacksForkEntry = node.lacksForkEntry
      ticksWithoutLeader = node.ticksWithoutLeader
    }
  }

  /// The loop's time, in milliseconds.
  var now: UInt64
  var identity: LocalIdentity
  let address: String
  let site: String
  let tickMilliseconds: UInt64
  let electionTimeoutTicksMax: UInt64
  /// Nil while the node isn't in a cluster, and after it has stopped.
  var log: Log?
  var linkedPeers: [RemotePeer] = []
  var hasJoined = true
  var isStopped = false

  var standing: ForkStanding? { identity.fork }
  /// The fork that the node has left its cluster for, and doesn't know to be committed.
  var unfinished: Fork? { standing.flatMap { $0.isUnfinished ? $0.latest : nil } }
  var isSplitting: Bool { unfinished?.isSplit == true }
  /// The time without a leader after which a node no longer counts as hearing one.
  var quietMilliseconds: UInt64 { max(1_000, electionTimeoutTicksMax * tickMilliseconds) }

  func member(at address: String) -> Member? { log?.configuration.members.first { $0.address == address } }

  func isLinked(_ node: NodeID) -> Bool {
    linkedPeers.contains { $0.node == node && $0.cluster == identity.cluster }
  }

  /// The fork of the unfinished split of this node's site, unless the node has left that split's parent.
  var plannedSplit: Fork? {
    guard let split = log?.configuration.sites.split, split.isOpen, split.parent == identity.cluster,
      split.includes(identity.node), standing?.phase != .fenced
    else { return nil }
    return split.fork
  }

  var witness: ForkWitness? {
    guard let cluster = identity.cluster, let report else { return nil }
    return ForkWitness(
      cluster: cluster, standing: standing, site: site, committed: report.committed,
      mayLeave: unfinished == nil && report.obstacle == nil && report.waitMilliseconds == 0,
      split: plannedSplit)
  }

  /// What the node tells the coordinator of a failover.
  var report: SurvivorReport? {
    guard let log else { return nil }
    let silence = log.ticksWithoutLeader * tickMilliseconds
    var report = log.report
    report.hasJoined = hasJoined
    guard unfinished == nil else {
      // A follower can't tell. It never campaigns, so it would take any slow frame of a former leader for a sign of life.
      report.hearsLeader = log.isLeader
      return report
    }
    // Both count. A configuration that isn't committed may yet be overwritten, or may have been committed without this node.
    let known = [log.configuration, log.committedConfiguration].compactMap { $0 }
    let limit = max(quietMilliseconds, UInt64(known.map(\.sites.lagTicksMax).max() ?? 0) * tickMilliseconds)
    (report.hearsLeader, report.waitMilliseconds) = (silence < quietMilliseconds, limit - min(silence, limit))
    if identity.store == .memory {
      report.obstacle =
        "in-memory nodes cannot fail over; save their data with raftnode snapshot save --stale"
    } else if hasJoined {
      report.obstacle = known.compactMap { $0.obstacle(toFailoverOf: site) }.first
    }
    return report
  }
}
