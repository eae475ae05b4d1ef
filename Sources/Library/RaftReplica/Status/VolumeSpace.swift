import RaftSystem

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
    return freeBytes > count + min(count, 1 << 30) + min(bytes / 16, 64 << 20)
  }

  /// Measures the file system that contains `path`. Returns nil if the system doesn't provide the numbers.
  init?(at path: String) {
    guard let space = PlatformFileOperations.space(at: path) else { return nil }
    (freeBytes, bytes) = (space.free, space.total)
  }
}
