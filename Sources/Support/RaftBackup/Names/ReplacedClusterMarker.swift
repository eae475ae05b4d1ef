import RaftCore

/// An object that says, beside a cluster's backups, which cluster it has replaced in a failover: `CLUSTER/FORMER.replaced`.
package struct ReplacedClusterMarker: CustomStringConvertible {
  private static let suffix = ".replaced"

  let successor: String
  let former: String

  package var description: String { "\(successor)/\(former)\(Self.suffix)" }

  /// Records the clusters that a backup's cluster has replaced, in its directory and in theirs. It blocks.
  ///
  /// - Parameter forks: The forks that have led to that cluster, oldest first.
  package static func record(_ forks: [Fork], for backup: BackupName, in store: any BackupStore)
    throws(BackupError)
  {
    let failovers = forks.filter { !$0.isSplit }
    guard !failovers.isEmpty else { return }
    let known = listed(in: try store.names(below: backup.cluster)).map(\.former)
    for fork in failovers where !known.contains("\(fork.parent)") {
      try FailoverMarker.record(fork, at: fork.time, in: store)
      let marker = Self(successor: backup.cluster, former: "\(fork.parent)")
      try store.putOnce(Bytes("\(fork.parent)\n".utf8), as: marker.description)
    }
  }

  static func listed(in names: [String]) -> [ReplacedClusterMarker] {
    names.sorted().filter { $0.hasSuffix(suffix) }.compactMap { name in
      let path = name.dropLast(suffix.count).split(separator: "/")
      return path.count == 2 ? Self(successor: String(path[0]), former: String(path[1])) : nil
    }
  }
}
