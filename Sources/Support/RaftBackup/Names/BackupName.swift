import RaftCore
import RaftText

/// The name of a backup: `CLUSTER/20260131T080000Z-INDEX.snapshot`.
///
/// Names sort by time, keep clusters in a shared bucket apart, and avoid any character that object stores
/// sign differently. The time and index belong to the log entry that began the run, not to the data. If
/// another node repeats the run, the name is therefore the same, and one object replaces the other. Only an attempt after a
/// reported failure has its own time.
///
/// Counter-example to naming an object by its contents: a node is cut off while it uploads. Another node
/// repeats the run, both finish, and the bucket has two backups from one run.
package struct BackupName: Hashable, Sendable, CustomStringConvertible {
  package static let suffix = ".snapshot"
  /// The minimum number of backups to keep, regardless of the settings.
  package static let keptMin = 3

  /// The cluster id, as written in logs.
  package let cluster: String
  /// The start of the run, in seconds since 1970.
  package let seconds: UInt64
  /// The revision of the command that began the run. The cluster never reuses it.
  package let index: UInt64

  package init(cluster: ClusterID, milliseconds: UInt64, index: UInt64) {
    self.cluster = cluster.description
    seconds = min(milliseconds / 1_000, CalendarTime.lastSecond)
    self.index = index
  }

  /// Parses a name. Returns nil if it does not have this form.
  package init?(_ text: some StringProtocol) {
    let parts = text.split(separator: "/", omittingEmptySubsequences: false)
    guard parts.count == 2, parts[0].first == "c", parts[1].hasSuffix(Self.suffix) else { return nil }
    let words = parts[1].dropLast(Self.suffix.count).split(separator: "-", omittingEmptySubsequences: false)
    guard words.count == 2, let time = CalendarTime(compact: words[0]), let index = UInt64(words[1]) else {
      return nil
    }
    (cluster, seconds, self.index) = (String(parts[0]), time.seconds, index)
    // `+7` and `007` would also parse as numbers.
    guard description == text else { return nil }
  }

  package var description: String {
    "\(cluster)/\(CalendarTime(seconds: seconds).compact)-\(index)\(Self.suffix)"
  }

  /// Compares by revision. Counter-example to the time: backups from a clock that was a year ahead count as the newest,
  /// so a restore takes them, and the rotation deletes the good ones.
  static func isOlder(_ one: BackupName, _ other: BackupName) -> Bool {
    (one.index, one.seconds) < (other.index, other.seconds)
  }

  /// Returns the backups of a cluster beyond the number to keep, oldest first.
  ///
  /// - Parameters:
  ///   - names: All names in a location. Only those of the same cluster count.
  ///   - newest: The latest backup.
  ///   - count: The number of backups to keep.
  package static func surplus(of names: [String], after newest: BackupName, keeping count: Int)
    -> [BackupName]
  {
    let own = names.compactMap { BackupName($0) }.filter { $0.cluster == newest.cluster }.sorted(by: isOlder)
    return own.dropLast(max(count, keptMin)).filter { isOlder($0, newest) }
  }
}
