import RaftBackup
import RaftCore
import RaftKVClient
import RaftServer
import RaftText

/// The changes that the log archive has after a backup. Finding them reads and checks the segments, but applies nothing.
struct ChangesAfterBackup {
  /// The number of commands, apart from the cluster's housekeeping. Short writes share one.
  private(set) var count = 0
  /// The last entry that was read, and the time of day of the last change.
  private(set) var index: UInt64
  private(set) var time: UInt64
  /// The time of the log at the last entry of any kind.
  private(set) var logTime: UInt64
  /// The corrections of the cluster's time: the time of day just after each, and its offset from the time of the log.
  private(set) var corrections: [(time: UInt64, offset: Int64)] = []
  /// The reason why the log can't be read any further.
  private(set) var failure: BackupError?

  /// Reads to the end of the log, or until it has passed the entry `limit`.
  init(in log: LogArchive, after base: BackupPosition, through limit: UInt64 = .max, isKeyValue: Bool = true)
  {
    (index, time, logTime) = (base.index, base.time, base.logTime)
    do throws(BackupError) {
      while index < limit, case let entries = try log.entries(after: index, of: base.cluster),
        let last = entries.last
      {
        index = last.id.index.rawValue
        for case .payload(let payload) in entries.map(\.content) {
          guard var batch = try? WriteBatchReader(payload) else { continue }
          logTime = max(logTime, batch.time)
          while let operation = try? batch.next() {
            var body = operation.command
            if operation.kind == .timeOffset, let offset = try? LogToWallClockOffset(from: &body) {
              corrections.append((offset.date(of: batch.time), offset.milliseconds))
            }
            let offset = LogToWallClockOffset(milliseconds: corrections.last?.offset ?? base.timeOffset)
            let isChange =
              operation.kind == .command
              ? !isKeyValue || !KeyValueCommand.isHousekeeping(operation.command)
              : operation.kind == .part || operation.kind.isKeyed
            if isChange { (count, time) = (count + 1, offset.date(of: batch.time)) }
          }
        }
      }
    } catch {
      failure = error
    }
  }
}

extension BackupPosition {
  /// The milliseconds by which the time of day was later than the time of the log.
  var timeOffset: Int64 { Int64(bitPattern: time &- logTime) }
}

extension LogArchive {
  /// Returns the offset that the latest clock correction has left.
  func latestTimeOffset() throws(BackupError) -> LogToWallClockOffset {
    guard let newest = try newestBackup(where: { _, _ in true }) else { return .zero }
    let corrections = ChangesAfterBackup(in: self, after: newest).corrections
    return LogToWallClockOffset(milliseconds: corrections.last?.offset ?? newest.timeOffset)
  }

  /// Returns the newest backup if a replay has reached the end of the log before it.
  func backup(beyond replay: PointInTimeReplay) throws(BackupError) -> BackupPosition? {
    guard replay.isAtEndOfLog, let newest = try newestBackup(where: { _, _ in true }) else { return nil }
    return newest.index > replay.reached.index ? newest : nil
  }
}
