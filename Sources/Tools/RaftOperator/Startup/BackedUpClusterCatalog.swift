import RaftBackup
import RaftCore
import RaftServer

/// The clusters that have backups in a destination. Every call blocks.
struct BackedUpClusterCatalog {
  let destination: BackupLocation
  /// In the order in which they began their backups.
  let clusters: [BackedUpCluster]
  private let store: any BackupStore

  init(_ destination: BackupLocation) throws(BackupError) {
    (self.destination, store) = (destination, try destination.open())
    clusters = BackedUpCluster.listed(in: try store.names(below: ""))
  }

  /// Returns the cluster that a node with a name restores; nil if there is any doubt.
  ///
  /// Each restore and recovery makes a new cluster under the same name, so the last of them has the data. But a staging copy
  /// may have that name too, and so does a cluster that started empty by mistake. The last one therefore counts only if it began
  /// with earlier data, at the same addresses, and no other has been active since. A cluster without a name may be any of them.
  ///
  /// A cluster that a failover has replaced never counts, even if it went on making backups until it was fenced.
  func choice(for name: String?) throws(BackupError) -> BackedUpCluster? {
    let clusters = clusters.filter { $0.successor == nil }
    guard clusters.count > 1 else { return clusters.first }
    // A copy under a new name may start from a destination that has only the original's name.
    let isUniform = clusters.allSatisfy { $0.name == clusters[0].name }
    guard let name = isUniform ? clusters[0].name : name, let last = clusters.last(where: { $0.name == name })
    else { return nil }
    let rivals = clusters.filter { $0 != last && ($0.name ?? name) == name }
    if rivals.contains(where: { $0.peersDigest != nil && $0.peersDigest != last.peersDigest }) { return nil }
    if !rivals.isEmpty, try !isSuccessor(last) { return nil }
    for rival in rivals where try isActive(rival, after: last.firstSeconds) { return nil }
    return last
  }

  /// Returns whether a restore or a recovery has made a cluster.
  func isSuccessor(_ cluster: BackedUpCluster) throws(BackupError) -> Bool {
    let term = try BackupPosition(of: cluster.lastBackup.description, in: store).term
    return ClusterID(cluster.id)?.isSuccessor(in: term) ?? false
  }

  /// Returns whether a cluster has stored a backup or a write after a time, in seconds since 1970.
  func isActive(_ cluster: BackedUpCluster, after seconds: UInt64) throws(BackupError) -> Bool {
    if cluster.lastBackup.seconds > seconds { return true }
    do throws(BackupError) {
      let log = try LogArchive(at: try BackupLocation("\(destination)/\(cluster.id)"))
      guard let base = try log.newestBackup(where: { _, _ in true }) else { return false }
      let changes = ChangesAfterBackup(in: log, after: base)
      if let failure = changes.failure, failure.code != LogArchive.gapCode { throw failure }
      return changes.time / 1_000 > seconds
    } catch {
      // What can't be read leaves doubt.
      guard error.isPassing else { return true }
      throw error
    }
  }
}
