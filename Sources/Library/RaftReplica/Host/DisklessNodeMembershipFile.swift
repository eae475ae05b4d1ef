import Dispatch
import RaftStore
import RaftSystem
import RaftTransport

/// The file in which a node without stable storage keeps its ``MemoryNodeSavedMembership``. After a restart, the node uses
/// it to find the other members instead of bootstrapping a cluster of its own.
///
/// Counter-example that this prevents: node A is started alone, B and C join it, and A is killed and
/// restarted with the same command. It would bootstrap a second cluster and accept writes that the first one
/// never sees.
///
/// ``ClusterMembership`` decides what to write and when.
final class DisklessNodeMembershipFile: Sendable {
  /// The path of the file.
  let path: String
  /// The file's content at startup; nil if it names no other member.
  let note: MemoryNodeSavedMembership?
  /// Whether the file exists but is damaged. The node may then have been in a cluster, but can't tell which
  /// one.
  let isDamaged: Bool
  private let own: String
  private let queue = DispatchQueue(label: "raftnode.members")

  /// The maximum file size in bytes, which leaves room for 64 addresses.
  private static let bytesMax = 1 << 16

  /// Reads the file, if it exists, for the node at `own`.
  ///
  /// - Throws: `StoreError` if the file exists but can't be read.
  init(at path: String, for own: String) throws(StoreError) {
    self.path = path
    self.own = own
    guard let text = FileSystemCalls.text(of: path, upTo: Self.bytesMax) else {
      guard errno == ENOENT || errno == ENOTDIR else { throw .file(path, cannotBe: "read") }
      (note, isDamaged) = (nil, false)
      return
    }
    let content = MemoryNodeSavedMembership.read(text, for: own)
    note = content?.note
    isDamaged = content == nil
  }

  /// Replaces the content with `note` without blocking the loop. Calls `done` on the loop, with the error if
  /// the write failed.
  func write(
    _ note: MemoryNodeSavedMembership?, on loop: EventLoop,
    then done: @escaping @Sendable (StoreError?) -> Void
  ) {
    queue.async { [path, own] in
      var failure: StoreError?
      do throws(StoreError) {
        try Self.replace(path, with: note?.text(for: own))
      } catch {
        failure = error
      }
      loop.async { [failure] in done(failure) }
    }
  }

  static func replace(_ path: String, with text: String?) throws(StoreError) {
    if let text {
      try VolumeDirectory.makeDirectory(PrivateFile.folder(of: path))
      try PrivateFile.replace(path, with: text)
    } else if unlink(path) == 0 {
      try VolumeDirectory.syncDirectory(PrivateFile.folder(of: path))
    }
  }
}
