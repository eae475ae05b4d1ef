import Dispatch
import Logging
import RaftCore
import RaftKVClient
import RaftKVMachine
import RaftReplica

/// Decides what a node logs about lasting conditions, for which the replica has no events.
package struct LastingProblemLogger {
  typealias Line = (level: Logger.Level, text: String)

  /// The number of looks after which data beyond its limit counts as full. Keys may expire a moment later.
  private static let looksUntilFull = 3

  private var level: UInt8?
  /// The limit on the data that was last logged, and whether evictions were logged since.
  private var toldLimit: Int?
  private var hasToldOfEvictions = false
  private var fullLooks = 0
  private var wasCutOff = false

  /// Returns the lines for a new status.
  ///
  /// - Parameter source: What sets the limit on the data.
  mutating func lines(for status: NodeStatus, limitedBy source: String, isCutOff: Bool) -> [Line] {
    guard status.clusterID != nil else { return [] }
    var lines: [Line] = []
    if let level, status.level > level {
      lines.append(
        (
          .notice,
          "the feature level has risen to \(status.level), so no node can be downgraded to a version without it"
        ))
    } else if level == nil, status.heldLevel == status.level {
      lines.append((.notice, "this node holds the feature level at \(status.level) (--hold-level)"))
    }
    level = status.level
    if isCutOff, !wasCutOff {
      lines.append(
        (.warning, "no leader for several seconds: clients that need one are rejected or disconnected"))
    }
    wasCutOff = isCutOff
    return lines + (status.dataBytesMax.map { linesOfData(status, limit: $0, source) } ?? [])
  }

  private mutating func linesOfData(_ status: NodeStatus, limit: Int, _ source: String) -> [Line] {
    let words = "\(limit) bytes (\(source))"
    if abs(limit - (toldLimit ?? 0)) > (toldLimit ?? 0) / 8 {
      hasToldOfEvictions = false
      guard let former = exchange(&toldLimit, with: limit), limit < former else {
        return [(.info, "the data can grow to \(words)")]
      }
      return [(.notice, "the limit on the data has fallen from \(former) to \(words)")]
    }
    let isNearLimit = status.dataBytes > limit - limit / 20
    if status.evicts == true, isNearLimit, !exchange(&hasToldOfEvictions, with: true) {
      return [(.info, "keys are evicted to keep the data within \(words)")]
    }
    let before = fullLooks
    fullLooks = status.isDataFull ? before + 1 : 0
    if fullLooks == Self.looksUntilFull {
      let effect = "writes that add data are rejected, except into reserved room"
      return [(.warning, "the data has reached its limit of \(words): \(effect)")]
    }
    return before >= Self.looksUntilFull && fullLooks == 0
      ? [(.info, "the data is below its limit again: writes are accepted")] : []
  }

  private static func source(of limit: Int?, in replica: KeyValueReplica) -> String {
    if limit == replica.dataPolicy.bytesMax { return "maxmemory" }
    return limit == replica.chosenDataBytesMax
      ? "--data-bytes-max" : "its share of the disks; the rest is for the log and for compactions"
  }

  /// Looks every second, until the task is released. Call this on the replica's loop.
  package static func follow(_ replica: KeyValueReplica, _ logger: Logger) -> ThrottledTask {
    var notes = LastingProblemLogger()
    // Writing a line can block.
    let queue = DispatchQueue(label: "raftnode.notes")
    return ThrottledTask(following: replica, period: 1_000) {
      let status = replica.currentStatus
      let source = source(of: status.dataBytesMax, in: replica)
      for line in notes.lines(for: status, limitedBy: source, isCutOff: replica.isCutOff) {
        queue.async { logger.log(level: line.level, "\(line.text)") }
      }
    }
  }
}
