import Dispatch
import RaftSystem
import RaftTransport

/// The space on the file system of a node's directory.
public struct VolumeSpace: Hashable, Sendable {
  /// The number of bytes that the node can still write.
  public var freeBytes: UInt64
  /// The size of the file system in bytes.
  public var bytes: UInt64

  /// Creates a value from the free space and the total size.
  public init(freeBytes: UInt64, bytes: UInt64) {
    self.freeBytes = freeBytes
    self.bytes = bytes
  }

  /// Whether the node needs more space before a write fails. The threshold is a twentieth of the file system,
  /// within limits. It is at least what the compactions of a small database take, and at most what is
  /// unlikely to fill up overnight.
  public var isLow: Bool { freeBytes < min(max(bytes / 20, 512 << 20), 10 << 30, bytes / 4) }

  /// Whether a copy of `count` bytes can be written while the node keeps running. The same amount must remain
  /// free afterwards, up to one gibibyte.
  ///
  /// Counter-example to requiring that the disk isn't low afterwards: a small cluster on a large disk that
  /// other programs have nearly filled could never be backed up.
  public func hasRoom(for count: Int) -> Bool {
    let count = UInt64(max(count, 0))
    return freeBytes > count + min(count, 1 << 30) + 64 << 20
  }

  /// Measures the file system that contains `path`. Returns nil if the system doesn't provide the numbers.
  init?(at path: String) {
    var system = statvfs()
    guard statvfs(path, &system) == 0 else { return nil }
    freeBytes = UInt64(system.f_bavail).multipliedReportingOverflow(by: UInt64(system.f_frsize)).partialValue
    bytes = UInt64(system.f_blocks).multipliedReportingOverflow(by: UInt64(system.f_frsize)).partialValue
  }
}

extension ReplicaHost {
  /// Returns the total size of the files in a folder and its subfolders. Ignores files that are deleted in
  /// the meantime.
  private static func bytes(in path: String, depth: Int) -> UInt64 {
    guard let folder = opendir(path) else { return 0 }
    defer { closedir(folder) }
    var sum: UInt64 = 0
    while let entry = readdir(folder) {
      let name = withUnsafeBytes(of: &entry.pointee.d_name) {
        String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self)
      }
      var file = stat()
      guard name != ".", name != "..", lstat("\(path)/\(name)", &file) == 0 else { continue }
      switch file.st_mode & S_IFMT {
      case S_IFREG: sum &+= UInt64(max(file.st_size, 0))
      case S_IFDIR where depth > 0: sum &+= bytes(in: "\(path)/\(name)", depth: depth - 1)
      default: break
      }
    }
    return sum
  }

  /// Starts measuring the space in the node's directory every two seconds. The measurement runs on a separate
  /// thread, so a file system that hangs blocks nothing else.
  func watchSpace(of path: String) {
    DispatchQueue(label: "raftnode.space").async { [weak self, loop] in
      let space = VolumeSpace(at: path)
      let used = Self.bytes(in: path, depth: 4)
      loop.async { [weak self] in
        guard let self, !isStopped else { return }
        if let space, space.isLow, self.space?.isLow != true {
          report(.diskAlmostFull(freeBytes: space.freeBytes))
        }
        self.space = space
        running?.driver.core.space = space
        measurements.metrics.databaseBytes = used
        spaceTimer = loop.schedule(after: 2_000) { [weak self] in self?.watchSpace(of: path) }
      }
    }
  }
}
