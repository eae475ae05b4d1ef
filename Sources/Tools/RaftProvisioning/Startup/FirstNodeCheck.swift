import RaftCore
import RaftServer

/// The part of ``NodeStartup`` that stops a cluster of one if it has only come about because a member lost its disk.
///
/// A cluster's first node has no peers in its options. If it loses its disk while the other members are cut off, it bootstraps a
/// second cluster, which grants the locks that the first one has granted. Only a cluster that began in this way ever stops: a
/// restored, recovered or moved one is the operator's choice, whatever other nodes say.
struct FirstNodeCheck {
  private let options: NodeStartup.Options
  private var record: FirstNodeRecord?
  private var hasYielded = false

  init(_ options: NodeStartup.Options, in directory: NodeStartup.Directory) {
    (self.options, record) = (options, directory.firstNode)
  }

  mutating func look(at cluster: NodeStartup.ClusterState) -> [NodeStartup.Step] {
    guard let id = cluster.id, cluster.isAlone, !hasYielded else { return [] }
    let stored = record
    if cluster.hasBootstrappedAlone, record?.cluster != id {
      record = FirstNodeRecord(cluster: id, address: options.address)
    }
    guard var own = record, own.cluster == id else { return [] }
    if own.address == options.address { own.claimant = own.claimant ?? cluster.claimant }
    record = own
    let steps: [NodeStartup.Step] = options.isDurable && own != stored ? [.saveFirstNode(own)] : []
    guard let claimant = own.claimant else { return steps }
    hasYielded = true
    let problem = problem(claimedBy: claimant)
    return steps + [.yieldToClaim, .warning(problem), .raise(problem)]
  }

  private func problem(claimedBy claimant: String) -> Problem {
    let rejoin =
      options.isDurable
      ? "Then stop it, move its --volume aside, and start it with --peers \(claimant). To keep it as a cluster of its own "
        + "instead, stop it, and run raftnode recover --force-new-cluster --volume DIR."
      : "Then restart it with --peers \(claimant), or with another --cluster-name for a cluster of its own."
    return Problem(
      .claimed, at: options.address,
      "\(options.address) has stopped serving, and keeps its data: it has started an empty cluster, although the cluster of "
        + "\(claimant) has a member at its address.",
      advice:
        "Save what clients have written to it: \(Problem.staleSnapshotCommand(at: options.address)). \(rejoin)"
    )
  }
}

/// A node's record that it has bootstrapped a cluster alone.
package struct FirstNodeRecord: Hashable, Sendable {
  let cluster: ClusterID
  /// The node's address at that time.
  let address: String
  /// The address of a node whose cluster has turned out to have a member there.
  var claimant: String?

  package var text: String { "\(cluster) \(address)\(claimant.map { " " + $0 } ?? "")\n" }
}

extension FirstNodeRecord {
  package init?(text: String) {
    let words = text.split(whereSeparator: \.isWhitespace).map(String.init)
    guard words.count >= 2, let cluster = ClusterID(words[0]) else { return nil }
    self.init(cluster: cluster, address: words[1], claimant: words.dropFirst(2).first)
  }
}
