import RaftStore
import RaftSystem
import RaftTransport

/// The file `NAME` in a replica's directory, with the name of its cluster.
///
/// Without it, a program that is given another shard's directory would serve that shard's data under its own name.
struct ClusterNameFile {
  private let folder: String
  private var path: String { "\(folder)/NAME" }

  init(in folder: String) { self.folder = folder }

  /// Records the name. Until the replica is a member, its operator may still correct the name.
  ///
  /// - Throws: `StoreError` if the directory belongs to a cluster of another name.
  func claim(for name: String?, isMember: Bool) throws(StoreError) {
    let text = FileSystemCalls.text(of: path, upTo: ClusterName.bytesMax + 1)
    guard text != nil || errno == ENOENT else { throw .file(path, cannotBe: "read") }
    let stored = text?.split(whereSeparator: \.isWhitespace).first.map(String.init)
    if isMember, let stored {
      guard name != stored else { return }
      let own = name.map { "the cluster name '\($0)'" } ?? "no cluster name"
      throw .failed(
        "the directory \(folder) belongs to the cluster '\(stored)', and this node has \(own). "
          + "Give it that name, or another directory; or, to rename the cluster, write the new name into \(path)"
      )
    }
    if name != stored { try PrivateFile.replace(path, with: (name ?? "") + "\n") }
  }
}
