import RaftCore
import RaftSystem

/// The contents of a small directory, as a process that is killed at this moment would leave them.
package struct DirectoryCrashImage: Sendable {
  private var files: [(name: String, content: Bytes)] = []
  private var folders: [(name: String, content: DirectoryCrashImage)] = []

  /// Creates the image of an empty directory.
  package init() {}

  package init(of path: String) throws(StoreError) {
    for name in try VolumeDirectory.names(in: path) {
      if VolumeDirectory.isDirectory("\(path)/\(name)") {
        folders.append((name, try DirectoryCrashImage(of: "\(path)/\(name)")))
      } else if let content = FileSystemCalls.contents(of: "\(path)/\(name)") {
        files.append((name, content))
      } else {
        throw .file("\(path)/\(name)", cannotBe: "read")
      }
    }
  }

  /// Writes the contents into a new directory inside `parent`, and returns its path.
  package func write(in parent: String) throws(StoreError) -> String {
    var name = Array("\(parent)/raft-XXXXXX".utf8CString)
    guard mkdtemp(&name) != nil else { throw Self.failure("no directory can be created in \(parent)") }
    let path = String(decoding: name.dropLast().map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
    try fill(path)
    return path
  }

  private func fill(_ path: String) throws(StoreError) {
    for (name, content) in files { try SequentialFileWriter("\(path)/\(name)").append(content[...]) }
    for (name, content) in folders {
      try VolumeDirectory.makeDirectory("\(path)/\(name)")
      try content.fill("\(path)/\(name)")
    }
  }

  /// Removes a directory with everything in it, without following links.
  package static func remove(_ path: String) throws(StoreError) {
    var status = stat()
    let isDirectory = lstat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
    if isDirectory { for name in try VolumeDirectory.names(in: path) { try remove("\(path)/\(name)") } }
    guard (isDirectory ? rmdir(path) : unlink(path)) == 0 || errno == ENOENT else {
      throw failure("\(path) cannot be removed")
    }
  }

  private static func failure(_ text: String) -> StoreError {
    .failed("\(text): \(systemReason())")
  }
}
