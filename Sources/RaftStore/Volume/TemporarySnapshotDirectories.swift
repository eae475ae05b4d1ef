import RaftCore
import Synchronization

/// The directories for the files of snapshots: `copy-1`, and so on. They are temporary. If any are left behind,
/// the next start removes them.
final class TemporarySnapshotDirectories: Sendable {
  private static let prefix = "copy-"

  private let volume: VolumeDirectory
  private let last = Mutex<UInt64>(0)

  /// Removes directories left by a former process.
  init(in volume: VolumeDirectory) throws(StoreError) {
    self.volume = volume
    for name in try VolumeDirectory.names(in: volume.path) where name.hasPrefix(Self.prefix) {
      try VolumeDirectory.removeDirectory("\(volume.path)/\(name)")
    }
  }

  /// Whether a directory in a volume is one of these.
  static func contains(_ name: String) -> Bool { name.hasPrefix(prefix) }

  private func nextPath() -> String {
    let number = last.withLock { last in
      last += 1
      return last
    }
    return "\(volume.path)/\(Self.prefix)\(number)"
  }

  /// Copies the current files of a database.
  func copy(_ database: RocksDatabase) throws(StoreError) -> SnapshotFolder {
    let path = nextPath()
    do throws(StoreError) {
      try database.checkpoint(to: path)
      return SnapshotFolder(try SnapshotFileList(of: path), at: path, of: volume)
    } catch {
      try? VolumeDirectory.removeDirectory(path)
      throw error
    }
  }

  /// Begins to receive files. `bytes` is the total size, including the file list.
  func receive(bytes: UInt64) throws(StoreError) -> DirectorySnapshotReceiver {
    try DirectorySnapshotReceiver(at: nextPath(), of: volume, bytes: bytes)
  }
}
