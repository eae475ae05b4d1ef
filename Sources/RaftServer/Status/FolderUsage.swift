import RaftSystem

/// The size of a node's folder, and the space beside it. Their sum limits the data, so nothing may count twice.
struct FolderUsage {
  /// The size of the files in the folder and its subfolders.
  let bytes: UInt64
  /// The space that these files take. Counter-example to going by their size: a compaction reserves 35 MB for a new
  /// file, which looks like another program's use of a small disk, and a cache rejects writes instead of evicting.
  let takenBytes: UInt64
  let space: VolumeSpace?

  /// Measures a folder whose files may come and go in the meantime.
  ///
  /// Counter-example to asking for the free space only afterwards: a compaction removes files that were just counted.
  init(at path: String, space: (String) -> VolumeSpace? = { VolumeSpace(at: $0) }) {
    let before = space(path)
    let sizes = SystemFile.sizes(in: path, depth: 4)
    bytes = sizes?.bytes ?? 0
    takenBytes = bytes &+ (sizes?.reserved ?? 0)
    self.space = [before, space(path)].compactMap { $0 }.min { $0.freeBytes < $1.freeBytes }
  }
}
