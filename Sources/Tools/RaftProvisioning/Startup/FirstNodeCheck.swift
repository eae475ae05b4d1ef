import RaftCore
import RaftServer

/// The part of ``NodeStartup`` that stops a cluster if it has only come about because its initial members lost their disks.
///
/// If they do while the other members are away, they bootstrap a second cluster, which grants the locks that the first one has
/// granted. So they stop for a survivor that would have prevented the bootstrap, had it come in time. Only a cluster that began
/// empty ever stops: a restored, recovered or moved one is the operator's choice, whatever other nodes say.
struct FirstNodeCheck {
  private let options: NodeStartup.Options
  private var record: FirstNodeRecord?
  private var hasYielded = false

  init(_ options: NodeStartup.Options, in directory: NodeStartup.Directory) {
    (self.options, record) = (options, directory.firstNode)
  }

  mutating func look(at cluster: NodeStartup.ClusterState) -> [NodeStartup.Step] {
    guard let id = cluster.id, !hasYielded else { return [] }
    let stored = record
    if !cluster.bootstrappedMembers.isEmpty, record?.cluster != id {
      let others = cluster.bootstrappedMembers.filter { $0 != options.address }
      record = FirstNodeRecord(cluster: id, addresses: [options.address] + others)
    }
    guard var own = record, own.cluster == id else { return [] }
    own.claimant = own.claimant ?? survivor(in: cluster, startedAt: own.addresses)
    record = own
    let steps: [NodeStartup.Step] = options.isDurable && own != stored ? [.saveFirstNode(own)] : []
    guard let claimant = own.claimant else { return steps }
    hasYielded = true
    let problem = problem(claimedBy: claimant, isAlone: cluster.members.count == 1)
    return steps + [.yieldToClaim, .warning(problem), .raise(problem)]
  }

  /// Returns the claimant if this node must yield to it.
  ///
  /// A claim from the address of a present or initial member doesn't count. Otherwise, one member that starts with a directory
  /// of an earlier cluster would stop the healthy others, at the latest when they remove it. Nor does any claim count once the
  /// cluster can serve without its initial members.
  private func survivor(in cluster: NodeStartup.ClusterState, startedAt initial: [String]) -> String? {
    guard let claimant = cluster.claimant, !(cluster.members + initial).contains(claimant),
      initial.first == options.address,
      2 * cluster.voters.count(where: initial.contains) > cluster.voters.count
    else { return nil }
    return claimant
  }

  private func problem(claimedBy claimant: String, isAlone: Bool) -> Problem {
    let rejoin =
      switch (options.isDurable, isAlone) {
      case (true, true):
        "Then stop it, move its --volume aside, and start it with --peers \(claimant). To keep it as a cluster of its own "
          + "instead, stop it, and run raftnode recover --force-new-cluster --volume DIR."
      case (true, false):
        "To go on with the data of \(claimant), stop all nodes of this cluster, move their directories aside, and follow "
          + "raftnode status --ip \(claimant). To keep this cluster instead, see raftnode recover --help."
      case (false, true):
        "Then restart it with --peers \(claimant), or with another --cluster-name for a cluster of its own."
      case (false, false):
        "Then stop all nodes of this cluster, and follow raftnode status --ip \(claimant), or start them with another "
          + "--cluster-name for a cluster of their own."
      }
    return Problem(
      .claimed, at: options.address,
      "\(options.address) has stopped serving, and keeps its data: it has started an empty cluster, although the cluster of "
        + "\(claimant) has a member at its address.",
      advice:
        "Save what clients have written to it: \(Problem.staleSnapshotCommand(at: options.address)). \(rejoin)"
    )
  }
}

/// A node's record that it has bootstrapped an empty cluster.
package struct FirstNodeRecord: Hashable, Sendable {
  let cluster: ClusterID
  /// The addresses of the initial members at that time, beginning with the node's own.
  let addresses: [String]
  /// The address of a node whose cluster has turned out to have a member there.
  var claimant: String?

  /// The addresses form one word, because version 0.10 takes any third one for a claimant.
  package var text: String {
    "\(cluster) \(addresses.joined(separator: ","))\(claimant.map { " " + $0 } ?? "")\n"
  }
}

extension FirstNodeRecord {
  package init?(text: String) {
    let words = text.split(whereSeparator: \.isWhitespace).map(String.init)
    guard words.count >= 2, let cluster = ClusterID(words[0]) else { return nil }
    let addresses = words[1].split(separator: ",").map(String.init)
    self.init(cluster: cluster, addresses: addresses, claimant: words.dropFirst(2).first)
  }
}
