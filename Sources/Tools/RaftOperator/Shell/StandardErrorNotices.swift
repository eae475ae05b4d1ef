import Dispatch
import RaftSystem
import Synchronization

/// The lines that a long-running command writes to standard error, in the order of their causes. Otherwise, a watch could
/// report missed changes before the reconnection that revealed them.
enum StandardErrorNotices {
  private static let queue = DispatchQueue(label: "raftnode.notices")
  private static let isClosed = Atomic(false)

  /// Writes a line after all earlier ones, and waits for that.
  static func write(_ line: String) { queue.sync { emit(line) } }

  /// Writes a line without waiting, because a full pipe must not block the store's loop.
  static func post(_ line: String) { queue.async { emit(line) } }

  /// Waits for the earlier lines, and drops all later ones. Otherwise, "still trying" could follow a command's final error.
  static func close() { queue.sync { isClosed.store(true, ordering: .relaxed) } }

  private static func emit(_ line: String) {
    if !isClosed.load(ordering: .relaxed) { StandardError.write(line) }
  }
}
