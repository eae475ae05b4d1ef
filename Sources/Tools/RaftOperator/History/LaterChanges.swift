import RaftBackup
import RaftCore
import RaftKV
import RaftServer
import RaftText

/// The changes that the stored log has after a backup. Finding them reads and checks the pieces, but applies nothing.
struct LaterChanges {
  /// The number of commands, apart from the cluster's housekeeping. Short writes share one.
  private(set) var count = 0
  /// The last entry that was read, and the time of day of the last change.
  private(set) var index: UInt64
  private(set) var time: UInt64
  /// The reason why the log can't be read any further.
  private(set) var failure: BackupError?

  /// Reads to the end of the log, or until it has passed the entry `limit`.
  init(in log: StoredLog, after base: BackupPosition, through limit: UInt64 = .max, isKeyValue: Bool = true) {
    (index, time) = (base.index, base.time)
    do throws(BackupError) {
      while index < limit, case let entries = try log.entries(after: index, of: base.cluster),
        let last = entries.last
      {
        index = last.id.index.rawValue
        for case .payload(let payload) in entries.map(\.content) {
          guard var batch = try? BatchReader(payload) else { continue }
          while let operation = try? batch.next() {
            let isChange =
              operation.kind == .command
              ? !isKeyValue || !KeyValueCommand.isHousekeeping(operation.command)
              : operation.kind == .part || operation.kind.isKeyed
            if isChange { (count, time) = (count + 1, batch.time &+ base.time &- base.logTime) }
          }
        }
      }
    } catch {
      failure = error
    }
  }
}
