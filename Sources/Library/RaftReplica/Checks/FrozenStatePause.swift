import RaftStore
import RaftSystem
import RaftTransport

/// The pause of a thread that reads a frozen state in the background, for a snapshot or a check.
enum FrozenStatePause {
  /// The longest pause, in nanoseconds. A node that stops waits for its end.
  static var nanosecondsMax: UInt64 { 50_000_000 }

  /// Sleeps for a time, but at most for the longest pause. Returns false if the reader goes on at once instead.
  ///
  /// - Parameter isInMemory: Whether the state keeps every value that is replaced meanwhile. Its reader hurries when memory is short.
  @discardableResult
  static func sleep(nanoseconds: UInt64, isInMemory: Bool, beside loop: EventLoop) -> Bool {
    // A simulated clock stands still during this call.
    guard nanoseconds > 0, loop.world == nil, !isInMemory || MemoryBudget.shared.hasPlenty else {
      return false
    }
    usleep(UInt32(min(nanoseconds, nanosecondsMax) / 1_000))
    return true
  }
}
