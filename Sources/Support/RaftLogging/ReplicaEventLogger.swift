import Logging
import RaftReplica

/// Converts the events of a replica to log lines.
///
/// It is a value without a clock or a logger, so tests see what an operator would. Peers and strangers can
/// cause any number of rejections and violations. The log repeats each one only occasionally, so that they
/// can't fill a disk.
package struct ReplicaEventLogger: Sendable {
  package struct Line: Hashable, Sendable {
    package var level: Logger.Level
    package var message: String
  }

  /// The time after which a repeated rejection is logged again.
  package static let repetitionMilliseconds: UInt64 = 60_000
  /// The maximum number of violations and rejections that are logged per ``repetitionMilliseconds``.
  package static let noticesMax = 20

  private var periodStart: UInt64 = 0
  /// The notices logged in the current period, at most ``noticesMax``.
  private var logged: [String] = []
  private var suppressed = 0

  package init() {}

  /// Returns the lines for an event. `now` is in milliseconds of any monotonic clock.
  package mutating func lines(for event: ReplicaEvent, at now: UInt64) -> [Line] {
    var lines = endPeriod(at: now)
    let line = Line(
      level: Logger.Level(rawValue: event.severity.rawValue) ?? .error, message: event.description)
    switch event {
    case .refused, .violation, .absentKept, .joinWaits, .joinRefused, .newcomerRefused, .foundersDiffer,
      .diskAlmostFull:
      guard !logged.contains(line.message) else { return lines }
      guard logged.count < Self.noticesMax else {
        suppressed += 1
        return lines
      }
      logged.append(line.message)
    case .waiting, .founded, .foundingFailed, .hintFailed, .joining, .joined, .configurationChanged, .removed,
      .roleChanged,
      .left, .leaveFailed, .removingAbsent, .moved, .leaderChanged, .memberReachable, .memberUnreachable,
      .memberLeftBehind, .clockDiffers, .snapshotInstalled, .tooOld, .entriesLost, .entriesRegained,
      .gaveUp, .resumed, .replaying, .recovered, .storeHangs, .storeGoesOn, .storeFailed, .stopped:
      break
    }
    lines.append(line)
    return lines
  }

  private mutating func endPeriod(at now: UInt64) -> [Line] {
    guard now >= periodStart + Self.repetitionMilliseconds else { return [] }
    let left = suppressed
    periodStart = now
    logged.removeAll(keepingCapacity: true)
    suppressed = 0
    guard left > 0 else { return [] }
    return [Line(level: .warning, message: "\(left) more rejections or invalid messages were not logged")]
  }
}

extension Logger {
  /// Logs a replica's notable changes, until it stops.
  package func follow(_ lines: AsyncStream<String>, metadata: Metadata? = nil) async {
    for await line in lines { notice("\(line)", metadata: metadata) }
  }

  /// Logs a replica's notices about checks and repairs, until it stops.
  package func follow(_ notices: AsyncStream<CheckNotice>, metadata: Metadata? = nil) async {
    for await notice in notices {
      let level: Level =
        switch notice.kind {
        case .passed, .backup: .info
        case .warning, .deliveryFailed, .workerRestarted: .warning
        default: notice.isError ? .error : .notice
        }
      log(level: level, "\(notice)", metadata: metadata)
    }
  }
}
