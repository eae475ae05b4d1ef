import Dispatch
import RaftSystem

/// The lines that a long-running command writes to standard error, in the order of their causes. Otherwise, a watch could
/// report missed changes before the reconnection that revealed them.
enum Notices {
  private static let queue = DispatchQueue(label: "raftnode.notices")

  /// Writes a line after all earlier ones, and waits for that.
  static func write(_ line: String) { queue.sync { StandardError.write(line) } }

  /// Writes a line without waiting, because a full pipe must not block the store's loop.
  static func post(_ line: String) { queue.async { StandardError.write(line) } }
}
