import Logging
import RaftServer

/// Converts the events of a replica to log lines.
///
/// It is a value without a clock or a logger, so tests see what an operator would. Peers and strangers can
/// cause any number of rejections and violations. The log repeats each one only occasionally, so that they
/// can't fill a disk.
struct EventLog: Sendable {
  struct Line: Hashable, Sendable {
    var level: Logger.Level
    var message: String
  }

  /// The time after which a repeated rejection is logged again.
  static let repetitionMilliseconds: UInt64 = 60_000
  /// The maximum number of violations and rejections that are logged per ``repetitionMilliseconds``.
  static let noticesMax = 20

  private var periodStart: UInt64 = 0
  /// The notices logged in the current period, at most ``noticesMax``.
  private var logged: [String] = []
  private var suppressed = 0

  /// Returns the lines for an event. `now` is in milliseconds of any monotonic clock.
  mutating func lines(for event: ReplicaEvent, at now: UInt64) -> [Line] {
    var lines = endPeriod(at: now)
    let line = Line(level: Self.level(of: event), message: event.description)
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

  static func level(of event: ReplicaEvent) -> Logger.Level {
    switch event {
    case .waiting, .founded, .joining, .joined, .joinWaits, .configurationChanged, .resumed, .replaying,
      .recovered, .memberReachable, .snapshotInstalled, .entriesRegained, .left, .stopped:
      .info
    case .gaveUp: .debug
    case .roleChanged(let role, _): role == .candidate ? .debug : .info
    case .leaderChanged(let address, _): address == nil ? .notice : .info
    case .removingAbsent, .moved, .foundingFailed: .notice
    case .clockDiffers, .diskAlmostFull, .entriesLost, .storeHangs, .storeGoesOn, .leaveFailed,
      .absentKept, .memberUnreachable, .memberLeftBehind, .foundersDiffer, .joinRefused, .newcomerRefused,
      .hintFailed,
      .refused, .violation:
      .warning
    case .removed: .error
    case .tooOld, .storeFailed: .critical
    }
  }
}
