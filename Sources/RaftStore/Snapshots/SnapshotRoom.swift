import RaftSystem

/// The part of a disk that one snapshot may fill. The log has everything that a node has promised, so a snapshot gives way to it.
struct SnapshotRoom: Sendable {
  private let volume: String?
  /// The space that stays free for the log. A fixed amount would keep a small snapshot from relieving a small disk.
  private let reservedBytes: UInt64

  /// - Parameter volume: The node's directory; nil if the store has none.
  init(in volume: String?) {
    self.volume = volume
    reservedBytes = min((volume.flatMap(PlatformFileOperations.space(at:))?.free ?? 0) / 4, 64 << 20)
  }

  /// Throws as a full disk does, if the snapshot has reached the log's share.
  func expectSpace() throws(StoreError) {
    guard let volume, let free = PlatformFileOperations.space(at: volume)?.free, free < reservedBytes
    else { return }
    throw .failed("the log in \(volume) needs the last \(free) bytes: \(systemReason(ENOSPC))")
  }
}

// A label marks these errors, because a new case would break the switches of programs.
extension StoreError {
  private static var dropLabel: String { "the disk has no room for a snapshot: " }

  /// Whether the store has removed a snapshot that didn't fit. Unlike after any other error, it may be used again.
  package var isDroppedSnapshot: Bool {
    if case .failed(let reason) = self { reason.hasPrefix(Self.dropLabel) } else { false }
  }

  /// The error for a snapshot that is dropped after this one; nil unless this one is a lack of space.
  var asDroppedSnapshot: StoreError? {
    guard case .failed(let reason) = self,
      [ENOSPC, EDQUOT].contains(where: { reason.hasSuffix(systemReason($0)) })
    else { return nil }
    return .failed(Self.dropLabel + reason)
  }
}
