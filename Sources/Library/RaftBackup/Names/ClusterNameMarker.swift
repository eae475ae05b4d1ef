import RaftCore
import RaftText

/// An object that records the name of a cluster beside its backups: `CLUSTER/20260131T080000Z-DIGEST-NAME.name`.
///
/// Everything is in the object's name, so one listing tells all clusters of a destination apart. The backups themselves keep
/// their format, which earlier versions can read.
package struct ClusterNameMarker: CustomStringConvertible {
  private static let suffix = ".name"

  let cluster: String
  /// The start of the first backup under this name, in seconds since 1970. Unlike that backup, it outlasts the rotation.
  let seconds: UInt64
  /// A checksum of the initial nodes' addresses, which tells a successor from a copy with the same name.
  let peersDigest: UInt32
  let name: String

  package var description: String {
    "\(cluster)/\(CalendarTime(seconds: seconds).compact)-\(String(peersDigest, radix: 16))-\(name)\(Self.suffix)"
  }

  /// Returns whether a name is safe to store, and to print. It has room for a namespace and a name of Kubernetes.
  package static func isValid(_ name: String) -> Bool {
    (1...128).contains(name.utf8.count)
      && name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || ".-_".contains($0)) }
  }

  /// Records the name of a backup's cluster, unless that is its latest name already. It blocks.
  package static func record(
    _ name: String, peers: [String], for backup: BackupName, in store: any BackupStore
  )
    throws(BackupError)
  {
    let latest = listed(in: try store.names(below: backup.cluster)).last
    guard latest?.name != name else { return }
    // The new name must sort last, even if the clock was set back.
    let seconds = min(max(backup.seconds, latest.map { $0.seconds + 1 } ?? 0), CalendarTime.lastSecond)
    let addresses = Bytes(Set(peers).sorted().joined(separator: ",").utf8)
    let digest = Checksum.crc32c(addresses, in: 0..<addresses.count)
    let label = ClusterNameMarker(cluster: backup.cluster, seconds: seconds, peersDigest: digest, name: name)
    try store.putOnce(Bytes("\(name)\n".utf8), as: label.description)
  }

  /// Returns the labels among the names of a destination, oldest first.
  static func listed(in names: [String]) -> [ClusterNameMarker] {
    names.filter { $0.hasSuffix(suffix) }.compactMap { text -> ClusterNameMarker? in
      let path = text.dropLast(suffix.count).split(separator: "/")
      guard path.count == 2, case let words = path[1].split(separator: "-", maxSplits: 2), words.count == 3,
        let time = CalendarTime(compact: words[0]), let digest = UInt32(words[1], radix: 16),
        isValid(String(words[2]))
      else { return nil }
      return ClusterNameMarker(
        cluster: String(path[0]), seconds: time.seconds, peersDigest: digest, name: String(words[2]))
    }.sorted { ($0.seconds, $0.name) < ($1.seconds, $1.name) }
  }
}
