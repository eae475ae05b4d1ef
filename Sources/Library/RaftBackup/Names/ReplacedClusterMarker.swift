import RaftCore

/// An object that says, beside a cluster's backups, which cluster it has replaced in a failover: `CLUSTER/FORMER.replaced`.
package struct ReplacedClusterMarker: CustomStringConvertible {
  private static let suffix = ".replaced"

  let successor: String
  let former: String

  package var description: String { "\(successor)/\(former)\(Self.suffix)" }

  /// Records the clusters that a backup's cluster has replaced. It blocks.
  package static func record(_ formers: [ClusterID], for backup: BackupName, in store: any BackupStore)
    throws(BackupError)
  {
    guard !formers.isEmpty else { return }
    let known = listed(in: try store.names(below: backup.cluster)).map(\.former)
    for former in formers.map(\.description) where !known.contains(former) {
      try store.putOnce(
        Bytes("\(former)\n".utf8), as: Self(successor: backup.cluster, former: former).description)
    }
  }

  static func listed(in names: [String]) -> [ReplacedClusterMarker] {
    names.sorted().filter { $0.hasSuffix(suffix) }.compactMap { name in
      let path = name.dropLast(suffix.count).split(separator: "/")
      return path.count == 2 ? Self(successor: String(path[0]), former: String(path[1])) : nil
    }
  }
}
