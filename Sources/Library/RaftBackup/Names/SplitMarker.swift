import RaftCore

/// An object beside a cluster's backups with the record of a split: `CLUSTER/CHILD.split`. The backups from before the split have
/// the moved namespaces, which a restore must not serve.
package enum SplitMarker {
  static let suffix = ".split"

  /// Records a committed split for the clusters whose backups it concerns. It blocks.
  package static func record(_ split: Split, for clusters: [ClusterID], in store: any BackupStore)
    throws(BackupError)
  {
    for cluster in clusters {
      try store.putOnce(split.entering(.contested).encoded(), as: "\(cluster)/\(split.fork.child)\(suffix)")
    }
  }

  /// Returns a cluster's splits, oldest first. It blocks.
  ///
  /// - Parameter store: A destination, or the cluster's directory in it.
  package static func splits(of cluster: ClusterID, in store: any BackupStore) throws(BackupError) -> [Split]
  {
    var splits: [Split] = []
    for name in try store.names(below: "")
    where name.hasSuffix(suffix) && (!name.contains("/") || name.hasPrefix("\(cluster)/")) {
      let content = try store.content(of: name)
      guard let split = try? Split(decoding: content) else {
        throw BackupError(
          "\(name) is damaged, so it is unknown which namespaces have moved; to restore all, delete it")
      }
      splits.append(split)
    }
    return splits.sorted { $0.id < $1.id }
  }
}
