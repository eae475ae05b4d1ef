import RaftCore
import RaftSystem

/// The contents of a small folder, as a process that is killed at this moment would leave them.
package struct FolderImage: Sendable {
  private var files: [(name: String, content: Bytes)] = []
  private var folders: [(name: String, content: FolderImage)] = []

  /// Creates the image of an empty folder.
  package init() {}

  package init(of path: String) throws(StoreError) {
    for name in try VolumeFolder.names(in: path) {
      if VolumeFolder.isFolder("\(path)/\(name)") {
        folders.append((name, try FolderImage(of: "\(path)/\(name)")))
      } else {
        files.append((name, try Self.content(of: "\(path)/\(name)")))
      }
    }
  }

  /// Writes the contents into a new folder inside `parent`, and returns its path.
  package func write(in parent: String) throws(StoreError) -> String {
    var name = Array("\(parent)/raft-XXXXXX".utf8CString)
    guard mkdtemp(&name) != nil else { throw Self.failure("no folder can be made in \(parent)") }
    let path = String(decoding: name.dropLast().map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
    try fill(path)
    return path
  }

  private func fill(_ path: String) throws(StoreError) {
    for (name, content) in files { try WrittenFile("\(path)/\(name)").append(content[...]) }
    for (name, content) in folders {
      try VolumeFolder.makeFolder("\(path)/\(name)")
      try content.fill("\(path)/\(name)")
    }
  }

  /// Removes a folder with everything in it, without following links.
  package static func remove(_ path: String) throws(StoreError) {
    var status = stat()
    let isFolder = lstat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
    if isFolder { for name in try VolumeFolder.names(in: path) { try remove("\(path)/\(name)") } }
    guard (isFolder ? rmdir(path) : unlink(path)) == 0 || errno == ENOENT else {
      throw failure("\(path) cannot be removed")
    }
  }

  private static func content(of path: String) throws(StoreError) -> Bytes {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { throw failure("the file \(path) cannot be opened") }
    defer { close(descriptor) }
    var (content, buffer) = (Bytes(), Bytes(repeating: 0, count: 16 << 10))
    while true {
      let count = read(descriptor, &buffer, buffer.count)
      if count == 0 { return content }
      guard count > 0 else { throw failure("the file \(path) cannot be read") }
      content += buffer[..<count]
    }
  }

  private static func failure(_ text: String) -> StoreError {
    .failed("\(text): \(String(cString: strerror(errno)))")
  }
}
