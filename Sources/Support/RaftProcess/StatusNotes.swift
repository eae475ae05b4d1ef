import Logging
import RaftCore
import RaftKV
import RaftKVMachine
import RaftServer

/// Decides what a node logs about lasting conditions, for which the replica has no events.
package struct StatusNotes {
  typealias Line = (level: Logger.Level, text: String)

  /// The number of looks after which data beyond its limit counts as full. A cache exceeds it for moments all the time.
  private static let looksUntilFull = 3

  private var level: UInt8?
  private var hasToldOfRoom = false
  private var fullLooks = 0
  private var wasCutOff = false

  /// Returns the lines for a new status.
  ///
  /// - Parameter isLimitChosen: Whether an option limits the data, instead of the disks.
  mutating func lines(for status: NodeStatus, isLimitChosen: Bool, isCutOff: Bool) -> [Line] {
    guard status.clusterID != nil else { return [] }
    var lines: [Line] = []
    if let level, status.level > level {
      lines.append(
        (
          .notice,
          "the feature level has risen to \(status.level), so no node can go back to a version without it"
        ))
    } else if level == nil, status.heldLevel == status.level {
      lines.append((.notice, "this node holds the feature level at \(status.level) (--hold-level)"))
    }
    level = status.level
    if isCutOff, !wasCutOff {
      lines.append((.warning, "no leader for some seconds: clients that need one are sent away"))
    }
    wasCutOff = isCutOff
    return lines + (status.dataBytesMax.map { linesOfData(status.dataBytes, limit: $0, isLimitChosen) } ?? [])
  }

  private mutating func linesOfData(_ bytes: Int, limit: Int, _ isLimitChosen: Bool) -> [Line] {
    let source =
      isLimitChosen
      ? "--data-bytes-max" : "its share of the disks; the rest is for the log and for compactions"
    if !isLimitChosen, !exchange(&hasToldOfRoom, with: true) {
      return [(.info, "the data can grow to \(limit) bytes (\(source))")]
    }
    let before = fullLooks
    fullLooks = bytes > limit ? before + 1 : 0
    if fullLooks == Self.looksUntilFull {
      return [
        (
          .warning,
          "the data has reached its limit of \(limit) bytes (\(source)): writes that add data are rejected, or evict keys"
        )
      ]
    }
    return before >= Self.looksUntilFull && fullLooks == 0
      ? [(.info, "the data is below its limit again")] : []
  }

  /// Looks every second, until the task is cancelled.
  package static func follow(_ replica: KeyValueReplica, _ logger: Logger) async {
    var notes = StatusNotes()
    repeat {
      let status = await replica.status()
      for line in notes.lines(
        for: status, isLimitChosen: replica.chosenDataBytesMax != nil, isCutOff: replica.isCutOff)
      {
        logger.log(level: line.level, "\(line.text)")
      }
    } while (try? await Task.sleep(for: .seconds(1))) != nil
  }
}
