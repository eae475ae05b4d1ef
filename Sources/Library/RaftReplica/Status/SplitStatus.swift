import RaftCore
import RaftJSON
import RaftText

/// The latest split, as a node reports it.
package struct SplitStatus: Hashable, Sendable {
  package enum State: String, JSONConvertible, Sendable {
    case frozen, forking, orphaned, abandoned, forced, moved, contested, taken
  }

  /// The cluster's time at its beginning, in milliseconds since 1970.
  package var id: UInt64 = 0
  package var state = State.frozen
  /// The site that leaves, the addresses of its nodes, and the cluster that it becomes.
  package var site = ""
  package var addresses: [String] = []
  package var cluster: ClusterID?
  package var namespaces: [String] = []
  /// In the new cluster, whether the old one's data is gone from this node; nil if the node can't erase it.
  package var isErased: Bool?

  package init() {}

  init(_ split: Split) {
    (id, site, cluster, namespaces) = (split.id, split.site, split.fork.child, split.labels)
    addresses = split.members.map(\.address).sorted()
    state =
      switch split.phase {
      case .frozen: .frozen
      case .forking: .forking
      case .orphaned: .orphaned
      case .abandoned: .abandoned
      case .forced: .forced
      case .moved: .moved
      case .contested: .contested
      case .taken: .taken
      }
  }

  /// Whether the namespaces are frozen.
  package var isOpen: Bool { state == .frozen || state == .forking || state == .orphaned }

  /// Whether the new cluster may still have the old one's data, and therefore pauses its backups by itself.
  package var mayHoldBackups: Bool { state == .taken && isErased != true }

  /// The namespaces as the subject of a sentence.
  package var title: String {
    "namespace\(namespaces.count == 1 ? "" : "s") \(TextFormatting.list(namespaces.map { Bytes($0.utf8).quotedName }))"
  }
}

extension SplitStatus: JSONRecord {
  package mutating func pass(_ fields: inout JSONFields) {
    fields.pass("id", &id)
    fields.pass("state", &state)
    fields.pass("site", &site)
    fields.pass("nodes", &addresses)
    fields.pass("cluster", &cluster)
    fields.pass("namespaces", &namespaces)
    fields.pass("erased", ifAny: &isErased)
  }
}

extension Problem {
  /// Returns the problem of a split that takes much longer than it should.
  static func unfinished(_ split: SplitStatus) -> Problem {
    let cause =
      switch split.state {
      case .frozen: "It goes on once a majority of each standby is up to date."
      case .orphaned:
        "A failover has interrupted it. It ends by itself once a majority of that site's nodes answer, and aren't fenced."
      default: "It goes on once a majority of that site's nodes run, and the leader reaches one of them."
      }
    return Problem(
      .splitUnfinished, at: nil,
      "The split of the site '\(split.site)' has not finished, so this cluster does not serve the \(split.title).",
      advice: cause + " To give it up:",
      commands: [TextFormatting.command("raftnode", "site", "split", split.site, "--abandon")])
  }

  /// Returns the problem of a cluster that has served namespaces beside their new owner.
  static func contested(_ split: SplitStatus) -> Problem {
    Problem(
      .splitContested, at: nil,
      "The site '\(split.site)' has split off, although its split was abandoned by force. Both clusters may have taken writes for the "
        + "\(split.title), which this cluster has now closed.",
      advice:
        "This cluster has kept its copy. To go on with that, stop the other cluster, and see raftnode namespaces reopen --help. "
        + "To delete it, see raftnode namespaces remove --help.")
  }
}
