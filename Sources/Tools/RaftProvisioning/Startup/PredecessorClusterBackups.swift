import RaftBackup
import RaftCore
import RaftOperator
import RaftProcess
import RaftServer

/// The backups that a new cluster finds in its own destination, and that may hold the data of its lost predecessor. Every call
/// blocks.
package struct PredecessorClusterBackups: Sendable {
  package let destination: String
  private let name: String?
  /// The cluster whose backups the operator has chosen not to restore.
  ///
  /// The choice names a cluster, so that it works once. A mere flag would stay in the options, and discard the data of the next
  /// cluster too.
  private let ignored: String?

  package init(in destination: String, named name: String?, ignoring ignored: String?) {
    (self.destination, self.name, self.ignored) = (destination, name, ignored)
  }

  /// Returns the name for `--backup-name`.
  package static func name(_ text: String) throws(UsageError) -> String {
    guard ClusterNameMarker.isValid(text) else {
      throw UsageError("it must be 1 to 128 ASCII letters, digits, dots, hyphens or underscores")
    }
    return text
  }

  /// Returns the cluster for `--ignore-backups-of`, which may be given as the address of its backups.
  package static func cluster(_ text: String) throws(UsageError) -> String {
    guard let id = RestoreSource.cluster(in: ArgumentParsing.word(text)) else {
      throw UsageError("it must be the ID of a cluster, as raftnode status shows it while the nodes wait")
    }
    return id
  }

  /// Returns the reason to wait instead of bootstrapping a cluster, either empty or from a source.
  package func obstacle(restoring source: RestoreSource?) throws -> Problem? {
    let catalog = try BackedUpClusterCatalog(try BackupLocation(destination))
    var own = catalog.clusters.filter { source == nil ? mayBeOwn($0) : $0.name == name }
    if let source, !own.isEmpty {
      // In doubt, the restore itself refuses.
      guard let id = try source.cluster() else { return nil }
      // The source of the last restore may still be in the options, while the cluster that it made has newer data.
      let restored = own.first { $0.id == id }
      // Among histories that went on side by side, the source is the operator's choice.
      let rivals = try restored.map(catalog.rivals) ?? []
      own = try own.filter { other in
        guard other.id != id, !rivals.contains(other), try catalog.isSuccessor(other) else { return false }
        // One that ran beside a source of the same name is a copy of it. Under another name, it may have replaced the source.
        return try restored.map { try !catalog.isActive($0, after: other.firstSeconds) } ?? true
      }
    }
    guard let last = own.last, last.id != ignored else { return nil }
    let ignore = "--ignore-backups-of \(last.id)"
    return Problem(
      .bootstrapWaits, at: nil,
      "All initial nodes are empty, and wait: \(description(of: last))"
        + (source == nil ? "." : ", which --restore-from would leave out."),
      advice: "To restore, restart all nodes with --restore-from \(destination) --restore-at latest. "
        + (source == nil
          ? "To start empty, restart all nodes with \(ignore)."
          : "To use the present source anyway, add \(ignore)."))
  }

  /// Returns the warning for a cluster that has just started empty.
  package func warning(for cluster: ClusterID) throws -> Problem? {
    let catalog = try BackedUpClusterCatalog(try BackupLocation(destination))
    guard let last = catalog.clusters.last(where: { $0.id != "\(cluster)" && mayBeOwn($0) }),
      last.id != ignored
    else { return nil }
    // The newest cluster may be that of a drill.
    let sources = try (catalog.rivals(of: last) + [last]).map { "--restore-from \(destination)/\($0.id)" }
    return Problem(
      .startedEmpty, at: nil, "This cluster has started empty, although \(description(of: last)).",
      advice:
        "If that is your data, stop all nodes, move their directories aside, and start durable nodes with "
        + "\(sources.joined(separator: " or ")) --restore-at latest; or load its keys with raftnode import. "
        + "Otherwise, this warning ends after a day, or with a rolling restart.")
  }

  /// Only two different names prove that a cluster is a neighbor.
  private func mayBeOwn(_ cluster: BackedUpCluster) -> Bool {
    name == nil || cluster.name == nil || cluster.name == name
  }

  private func description(of cluster: BackedUpCluster) -> String {
    "\(destination) has backups of the cluster \(cluster.id)\(cluster.name.map { " (\($0))" } ?? ""), "
      + "the last from \(cluster.lastBackup.time)"
  }
}
