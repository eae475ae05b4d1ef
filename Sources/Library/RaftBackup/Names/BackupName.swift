import RaftCore
import RaftText

/// The name of a backup: `CLUSTER/20260131T080000Z-INDEX.snapshot`.
///
/// Names sort by time, keep clusters in a shared bucket apart, and avoid any character that object stores
/// sign differently. The time and index belong to the log entry that began the run, not to the data. If
/// another node repeats the run, the name is therefore the same, and the first complete object stays. Only an attempt after a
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

  /// Compares two backups of one cluster by revision. Counter-example to the time: backups from a clock that was a year ahead count as the newest,
  /// so a restore takes them, and the rotation deletes the good ones.
  static func isOlder(_ one: BackupName, _ other: BackupName) -> Bool {
    (one.index, one.seconds) < (other.index, other.seconds)
  }

  /// Returns the backups among the names of a place, oldest first.
  ///
  /// Between clusters, the time decides. Counter-example to the revision: a cluster whose clock was once ahead keeps
  /// its high revisions, and stays the newest long after another has replaced it.
  static func listed(in names: [String]) -> [(name: String, backup: BackupName)] {
    let found = names.compactMap { name in
      // If the place is the directory of a cluster, names do not include that directory.
      (BackupName(name) ?? BackupName("c/\(name)")).map { (name: name, backup: $0) }
    }.sorted { isOlder($0.backup, $1.backup) }
    // No backup counts as later than the next one of its cluster.
    var (times, earliest) = (found.map(\.backup.seconds), [String: UInt64]())
    for place in found.indices.reversed() {
      times[place] = min(times[place], earliest[found[place].backup.cluster] ?? .max)
      earliest[found[place].backup.cluster] = times[place]
    }
    return found.indices.sorted { (times[$0], $0) < (times[$1], $1) }.map { found[$0] }
  }

  /// Returns the same list, if it has backups of exactly one cluster.
  static func ofOneCluster(in names: [String], at prefix: String) throws(BackupError)
    -> [(name: String, backup: BackupName)]
  {
    let found = listed(in: names)
    guard !found.isEmpty else { throw BackupError("there is no backup") }
    guard found.allSatisfy({ $0.backup.cluster == found[0].backup.cluster }) else {
      let lines = BackedUpCluster.listed(in: names).map { "\n  " + $0.line(at: prefix) }
      throw BackupError("there are backups of several clusters; name one of them:" + lines.joined())
    }
    return found
  }
}
