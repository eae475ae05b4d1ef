import RaftText

/// A cluster that has backups in a destination, as the listing describes it.
package struct BackedUpCluster: Hashable, Sendable {
  package let id: String
  /// The latest name that it has recorded.
  package let name: String?
  /// The checksum of its initial nodes' addresses, which is recorded with the name.
  package let peersDigest: UInt32?
  /// The start of its first known backup, in seconds since 1970.
  package let firstSeconds: UInt64
  package let lastBackup: BackupName
  /// The clusters that it descends from through failovers.
  package let ancestors: [String]

  /// Returns the clusters among the names of a destination, in the order in which they began their backups.
  package static func listed(in names: [String]) -> [BackedUpCluster] {
    let (backups, labels) = (BackupName.listed(in: names).map(\.backup), ClusterNameMarker.listed(in: names))
    let replaced = ReplacedClusterMarker.listed(in: names)
    var seen = Set<String>()
    return backups.reversed().filter { seen.insert($0.cluster).inserted }.map { last in
      let own = labels.filter { $0.cluster == last.cluster }
      let times = backups.filter { $0.cluster == last.cluster }.map(\.seconds) + own.map(\.seconds)
      return BackedUpCluster(
        id: last.cluster, name: own.last?.name, peersDigest: own.last?.peersDigest,
        firstSeconds: times.min() ?? last.seconds, lastBackup: last,
        ancestors: replaced.filter { $0.successor == last.cluster }.map(\.former))
    }.sorted { ($0.firstSeconds, $0.lastBackup.index, $0.id) < ($1.firstSeconds, $1.lastBackup.index, $1.id) }
  }

  /// Returns whether failovers connect it with another cluster.
  package func isRelated(to other: BackedUpCluster) -> Bool {
    id != other.id && !Set(ancestors + [id]).isDisjoint(with: other.ancestors + [other.id])
  }

  /// Returns whether neither the name nor the addresses of another cluster show that this one is only a copy of it.
  package func mayContinue(_ other: BackedUpCluster) -> Bool {
    id != other.id && (other.name == nil || other.name == name && other.peersDigest == peersDigest)
  }

  /// Returns its line in a list from which the operator chooses.
  package func line(at prefix: String) -> String {
    let (first, last) = (CalendarTime(seconds: firstSeconds), CalendarTime(seconds: lastBackup.seconds))
    return "\(prefix)\(id)  last backup \(last.text()), first \(first.text()), "
      + (name.map { "named \($0)" } ?? "without a name")
      + (ancestors.isEmpty ? "" : ", failed over from \(ancestors.joined(separator: " and "))")
  }
}
