import RaftCore
import RaftProcess
import RaftStore
import RaftSystem
import RaftTransport

/// The file `RECOVERIES` in a data directory. Each line has the cluster that a recovery has left, and the recovery's `--id`.
///
/// A deployment tool stores the command, and runs it again at a restart or a rollback. Without the record, the node would
/// then leave the cluster that the first run has made.
struct RecoveryHistoryFile {
  private static let linesMax = 100

  private let path: String
  private let id: String
  private let lines: [Substring]

  init(of id: String, in volume: String) throws(StoreError) {
    (path, self.id) = ("\(volume)/RECOVERIES", id)
    let text = FileSystemCalls.text(of: path)
    guard text != nil || errno == ENOENT else { throw .file(path, cannotBe: "read") }
    lines = (text ?? "").split(separator: "\n")
  }

  static func id(_ text: String) throws(UsageError) -> String {
    guard ClusterName.isValid(text) else {
      throw UsageError("the ID of a recovery must be \(ClusterName.rule)")
    }
    return text
  }

  /// Returns whether the recovery has run. A line is written first, so it counts only once the node has left that cluster.
  func isDone(nowIn cluster: ClusterID) -> Bool {
    lines.contains { $0.hasSuffix(" \(id)") && !$0.hasPrefix("\(cluster) ") }
  }

  func begin(leaving cluster: ClusterID) throws(StoreError) {
    // An interrupted attempt must not pass for done when another recovery leaves the same cluster.
    let done = lines.filter { !$0.hasPrefix("\(cluster) ") }.suffix(Self.linesMax - 1)
    try PrivateFile.replace(path, with: (done + ["\(cluster) \(id)\n"]).joined(separator: "\n"))
  }
}
