import RaftSystem

/// Keeps a database from closing while the process exits, which destroys the global objects of RocksDB.
///
/// Counter-example: a program drops its replica and returns from `main`. The replica's thread closes the database
/// at that moment, uses a destroyed mutex, and crashes the process. A database that stays open loses nothing.
final class DatabaseExitLock: Sendable {
  /// The gate of this process.
  static let shared = DatabaseExitLock()

  private static let handler = atexit { DatabaseExitLock.shared.shut() }

  private let state = ContendedMutex((inside: 0, isShut: false))

  /// Makes `exit` shut the gate. Call this after opening a database, because the latest handler runs first, and the
  /// library registers some of its own only then.
  static func install() { _ = handler }

  /// Runs `body`, unless the gate is shut.
  func pass(_ body: () -> Void) {
    let isOpen = state.withLock { state in
      if !state.isShut { state.inside += 1 }
      return !state.isShut
    }
    guard isOpen else { return }
    body()
    state.withLock { $0.inside -= 1 }
  }

  /// Shuts the gate, and waits for the threads inside. It gives up after five seconds, because a disk may hang.
  func shut() {
    state.withLock { $0.isShut = true }
    for _ in 0..<500 where state.withLock({ $0.inside > 0 }) { usleep(10_000) }
  }
}
