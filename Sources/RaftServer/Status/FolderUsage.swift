import RaftSystem

/// The size of a node's folder, and the space beside it. Their sum limits the data, so nothing may count twice.
struct FolderUsage {
  /// The size of the files in the folder and its subfolders.
  let bytes: UInt64
  let space: VolumeSpace?

  /// Measures a folder whose files may come and go in the meantime.
  ///
  /// Counter-example to asking for the free space only afterwards: a compaction removes files that were just counted.
  init(at path: String, space: (String) -> VolumeSpace? = { VolumeSpace(at: $0) }) {
    let before = space(path)
    var seen: Set<ino_t> = []
    bytes = Self.bytes(in: path, depth: 4, &seen)
    self.space = [before, space(path)].compactMap { $0 }.min { $0.freeBytes < $1.freeBytes }
  }

  /// Counter-example to counting each name: a snapshot consists of links to the files of the database, so the disk
  /// seems to grow by the size of the data while a member joins.
  private static func bytes(in path: String, depth: Int, _ seen: inout Set<ino_t>) -> UInt64 {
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
      case S_IFREG where seen.insert(file.st_ino).inserted:
        sum &+= UInt64(max(file.st_size, 0))
      case S_IFDIR where depth > 0: sum &+= bytes(in: "\(path)/\(name)", depth: depth - 1, &seen)
      default: break
      }
    }
    return sum
  }
}
