import RaftStore
import RaftSystem

/// The size of a node's directory, and the space beside it. Their sum limits the data, so nothing may count twice.
struct DirectoryUsage {
  /// The size of the files in the directory and its subdirectories.
  let bytes: UInt64
  let space: VolumeSpace?

  /// Measures a directory whose files may come and go in the meantime.
  ///
  /// Counter-example to asking for the free space only afterwards: a compaction removes files that were just counted.
  init(at path: String, space: (String) -> VolumeSpace? = { VolumeSpace(at: $0) }) {
    let before = space(path)
    // Data that was moved aside leaves no room for new data.
    let sizes = FileSystemCalls.sizes(in: path, depth: 4) {
      !$0.hasPrefix(RejoinFile.asidePrefix) && !VolumeContents.isIgnored($0)
    }
    bytes = sizes?.bytes ?? 0
    self.space = [before, space(path)].compactMap { $0 }.min { $0.freeBytes < $1.freeBytes }
  }
}
