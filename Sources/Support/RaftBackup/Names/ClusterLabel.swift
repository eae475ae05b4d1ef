import RaftCore
import RaftText

/// An object that records the name of a cluster beside its backups: `CLUSTER/20260131T080000Z-NAME.name`.
///
/// Everything is in the object's name, so one listing tells all clusters of a destination apart. The backups themselves keep
/// their format, which earlier versions can read.
package struct ClusterLabel: CustomStringConvertible {
  private static let suffix = ".name"

  let cluster: String
  /// The start of the first backup under this name, in seconds since 1970. Unlike that backup, it outlasts the rotation.
  let seconds: UInt64
  let name: String

  package var description: String {
    "\(cluster)/\(CalendarTime(seconds: seconds).compact)-\(name)\(Self.suffix)"
  }

  /// Returns whether a name is safe to store, and to print. It has room for a namespace and a name of Kubernetes.
  package static func isValid(_ name: String) -> Bool {
    (1...128).contains(name.utf8.count)
      && name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || ".-_".contains($0)) }
  }

  /// Records the name of a backup's cluster, unless that is its latest name already. It blocks.
  package static func record(_ name: String, for backup: BackupName, in store: any BackupStore)
    throws(BackupError)
  {
    let latest = listed(in: try store.names(below: backup.cluster)).last
    guard latest?.name != name else { return }
    // The new name must sort last, even if the clock was set back.
    let seconds = min(max(backup.seconds, latest.map { $0.seconds + 1 } ?? 0), CalendarTime.lastSecond)
    let label = ClusterLabel(cluster: backup.cluster, seconds: seconds, name: name)
    try store.putOnce(Bytes("\(name)\n".utf8), as: label.description)
  }

  /// Returns the labels among the names of a destination, oldest first.
  static func listed(in names: [String]) -> [ClusterLabel] {
    names.filter { $0.hasSuffix(suffix) }.compactMap { text -> ClusterLabel? in
      let path = text.dropLast(suffix.count).split(separator: "/")
      guard path.count == 2, case let words = path[1].split(separator: "-", maxSplits: 1), words.count == 2,
        let time = CalendarTime(compact: words[0]), isValid(String(words[1]))
      else { return nil }
      return ClusterLabel(cluster: String(path[0]), seconds: time.seconds, name: String(words[1]))
    }.sorted { ($0.seconds, $0.name) < ($1.seconds, $1.name) }
  }
}
