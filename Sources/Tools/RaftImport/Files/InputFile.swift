import RaftCore
import RaftKVClient
import RaftKVExport
import RaftOperator
import RaftProcess
import RaftRDB
import RaftStore
import RaftSystem

/// Bytes that can be read several times. What has been read from a pipe is kept in a temporary file.
struct InputFile {
  let name: String
  /// Returns the chunk at an offset, and no bytes at the end.
  let read: (_ offset: UInt64) throws -> Bytes

  static let chunkBytes = 1 << 20
  private static let standardInputName = "standard input"

  /// Opens a file, or standard input for `-`.
  static func open(_ path: String) throws -> InputFile {
    let descriptor = path == "-" ? STDIN_FILENO : RaftSystem.open(path, O_RDONLY | O_CLOEXEC)
    let start = path == "-" ? try StandardInput.take() : []
    func piece(at offset: UInt64?) throws(StoppedNodeDirectoryError) -> Bytes {
      if descriptor >= 0, let bytes = FileSystemCalls.read(chunkBytes, at: offset, from: descriptor) {
        return bytes
      }
      throw .noVolume("the file \(path) cannot be read: \(systemReason())")
    }
    var file = InputFile(name: path == "-" ? standardInputName : path) { try piece(at: $0) }
    if descriptor >= 0, lseek(descriptor, 0, SEEK_CUR) < 0 {
      let copy = try ScratchFile()
      try copy.append(start[...])
      var hasEnded = false
      file = InputFile(name: file.name) { offset in
        // Readers expect a whole chunk at the beginning, not only the bytes that have told the format.
        while !hasEnded, copy.bytes <= max(offset, UInt64(start.count)) {
          let next = try piece(at: nil)
          try copy.append(next[...])
          hasEnded = next.count < chunkBytes
        }
        return try copy.read(chunkBytes, at: offset)
      }
    }
    guard try file.read(0).starts(with: GzipReader.mark) else { return file }
    return InputFile(name: file.name, read: GzipReader(file).read)
  }

  /// Returns the error for a file that is refused as a whole.
  func refusal(_ reason: String) -> StoppedNodeDirectoryError {
    let isCut =
      name == Self.standardInputName
      && (reason.hasPrefix(RDBError.truncated.description) || StandardInput.start.count < 8)
    return .unfit(
      "\(name) can't be imported: \(reason). \(isCut ? StandardInput.adviceOnEarlyEnd + ". " : "")Nothing was written"
    )
  }
}

extension InputFile {
  init(_ file: ScratchFile, named name: String) {
    self.init(name: name) { try file.read(Self.chunkBytes, at: $0) }
  }
}
