import RaftCore

/// The progress of reapplying the log entries beyond the recovered state.
struct LogReplayProgress {
  /// The last entry that was known to be committed.
  let through: LogIndex
  /// The number of entries to reapply.
  let entries: Int
  /// The start time in milliseconds.
  let beganAt: UInt64
  var reportedAt: UInt64
  /// Nil unless the state is in memory.
  let memory: StartupMemoryCheck?
  /// Whether the node waits for a decision about a command that has crashed it.
  var isWaiting = false
}
