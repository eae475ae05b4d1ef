import RaftBackup
import RaftCore
import RaftServer
import RaftText

/// The clusters that have backups in a destination. Every call blocks.
package struct BackedUpClusterCatalog {
  package let destination: BackupLocation
  /// In the order in which they began their backups.
  package let clusters: [BackedUpCluster]
  private let failovers: [FailoverMarker]
  private let store: any BackupStore

  package init(_ destination: BackupLocation) throws(BackupError) {
    try self.init(destination, in: destination.open())
  }

  package init(_ destination: BackupLocation, in store: any BackupStore) throws(BackupError) {
    let names = try store.names(below: "")
    (self.destination, self.store) = (destination, store)
    (clusters, failovers) = (BackedUpCluster.listed(in: names), FailoverMarker.listed(in: names))
  }

  /// Returns the cluster that a node with a name restores; nil if there is any doubt.
  ///
  /// Each restore and recovery makes a new cluster under the same name, so the last of them has the data. But a staging copy
  /// may have that name too, and so does a cluster that started empty by mistake. The last one therefore counts only if it began
  /// with earlier data, at the same addresses, and no other has been active since. A cluster without a name may be any of them.
  ///
  /// A cluster that has ended with a failover doesn't count. If it has gone on, the failover may have been a drill.
  package func choice(for name: String?) throws(BackupError) -> BackedUpCluster? {
    let clusters = try survivors(among: clusters)
    guard clusters.count > 1 else { return clusters.first }
    // A copy under a new name may start from a destination that has only the original's name.
    let isUniform = clusters.allSatisfy { $0.name == clusters[0].name }
    guard let name = isUniform ? clusters[0].name : name, let last = clusters.last(where: { $0.name == name })
    else { return nil }
    if clusters.contains(where: last.isRelated) { return nil }
    let rivals = clusters.filter { $0 != last && ($0.name ?? name) == name }
    if rivals.contains(where: { $0.peersDigest != nil && $0.peersDigest != last.peersDigest }) { return nil }
    if !rivals.isEmpty, try !isSuccessor(last) { return nil }
    for rival in rivals where try isActive(rival, after: last.firstSeconds) { return nil }
    return last
  }

  /// Returns whether a restore or a recovery has made a cluster.
  package func isSuccessor(_ cluster: BackedUpCluster) throws(BackupError) -> Bool {
    let term = try BackupPosition(of: cluster.lastBackup.description, in: store).term
    return ClusterID(cluster.id)?.isSuccessor(in: term) ?? false
  }

  /// Returns whether a cluster has stored a backup or a write after a time, in seconds since 1970.
  package func isActive(_ cluster: BackedUpCluster, after seconds: UInt64) throws(BackupError) -> Bool {
    guard cluster.lastBackup.seconds <= seconds else { return true }
    return try lastChanges(of: cluster).map { $0.time / 1_000 > seconds } ?? true
  }

  /// Reads the end of a cluster's history, as far as it has no gap. Returns nil if it can't be read, which leaves doubt.
  private func lastChanges(of cluster: BackedUpCluster) throws(BackupError) -> ChangesAfterBackup? {
    do throws(BackupError) {
      let log = try LogArchive(in: store, of: cluster.id)
      guard let base = try log.newestBackup(where: { _, _ in true }) else { return nil }
      let changes = ChangesAfterBackup(in: log, after: base)
      if let failure = changes.failure, failure.code != LogArchive.gapCode { throw failure }
      return changes
    } catch {
      guard error.isPassing else { return nil }
      throw error
    }
  }
}

// MARK: - Failovers

extension BackedUpClusterCatalog {
  /// Returns the other histories that have gone on since a failover, beside a cluster that has too.
  package func rivals(of cluster: BackedUpCluster) throws(BackupError) -> [BackedUpCluster] {
    try hasEnded(cluster) ? [] : survivors(among: clusters.filter(cluster.isRelated))
  }

  /// Returns the histories that have gone on side by side, and how to choose one; nil if there are none.
  package func dispute() throws(BackupError) -> String? {
    let survivors = try survivors(among: clusters)
    var lines = ""
    for cluster in survivors where survivors.contains(where: cluster.isRelated) {
      let end = try lastChanges(of: cluster).map {
        ", data as of \(CalendarTime.text(milliseconds: $0.time))"
      }
      lines += "\n  " + cluster.line(at: "\(destination)/") + (end ?? "")
    }
    guard !lines.isEmpty else { return nil }
    return
      "there are backups of several clusters that have all gone on after a failover, as after a drill. To choose one, give "
      + "its address as the source. To choose for good, move the directories of the others out of the destination:"
      + lines
  }

  private func survivors(among clusters: [BackedUpCluster]) throws(BackupError) -> [BackedUpCluster] {
    var survivors: [BackedUpCluster] = []
    for cluster in clusters where try !hasEnded(cluster) { survivors.append(cluster) }
    return survivors
  }

  /// Returns whether a failover has replaced a cluster, which has stored nothing since then, or since it was fenced.
  private func hasEnded(_ cluster: BackedUpCluster) throws(BackupError) -> Bool {
    let descendants = clusters.filter { $0.ancestors.contains(cluster.id) }
    // A later failover within a drill says nothing about the cluster that the drill has left.
    let children = descendants.filter { child in !descendants.contains { child.ancestors.contains($0.id) } }
    for child in children where try !hasGoneOn(cluster, beside: child) { return true }
    return false
  }

  private func hasGoneOn(_ cluster: BackedUpCluster, beside child: BackedUpCluster) throws(BackupError)
    -> Bool
  {
    let markers = failovers.filter {
      $0.former == cluster.id && (child.ancestors + [child.id]).contains($0.successor)
    }
    // Version 0.9 has recorded no time, but a child makes its first backup at once.
    guard let end = markers.map(\.time).max() else { return try isActive(cluster, after: child.firstSeconds) }
    // A gap may hide later entries.
    return try lastChanges(of: cluster).map { $0.logTime > end || $0.failure != nil } ?? true
  }
}
