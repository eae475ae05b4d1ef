import Synchronization

/// The directory of a database. It lives at least until the database is closed, and keeps the volume locked.
final class DatabaseDirectory: Sendable {
  let path: String
  private let volume: (any Sendable)?
  private let isLeaving = Mutex(false)

  init(_ path: String, holding volume: (any Sendable)?) { (self.path, self.volume) = (path, volume) }

  deinit {
    // If the directory remains, the next start removes it.
    if isLeaving.withLock({ $0 }) { try? VolumeDirectory.removeDirectory(path) }
  }

  /// Removes the directory once the database is no longer used.
  func leave() { isLeaving.withLock { $0 = true } }
}
