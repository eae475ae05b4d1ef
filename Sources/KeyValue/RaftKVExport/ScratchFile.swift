import RaftCore
import RaftStore
import RaftSystem

/// A temporary file without a name, which vanishes with this object or with the process.
package final class ScratchFile {
  package private(set) var bytes: UInt64 = 0
  private let descriptor: Int32
  private let folder: String
  private let space: (String) -> (free: UInt64, total: UInt64)?

  /// Creates the file in `TMPDIR`, or else in `/var/tmp`. The directory `/tmp` is often in memory.
  package init(space: @escaping (String) -> (free: UInt64, total: UInt64)? = PlatformFileOperations.space)
    throws(StoppedNodeDirectoryError)
  {
    self.space = space
    folder = getenv("TMPDIR").map { String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 } ?? "/var/tmp"
    var path = Array("\(folder)/raftnode-XXXXXX".utf8CString)
    descriptor = mkstemp(&path)
    guard descriptor >= 0 else { throw failure("created") }
    unlink(path)
  }

  deinit { if descriptor >= 0 { close(descriptor) } }

  package func append(_ content: ArraySlice<UInt8>) throws(StoppedNodeDirectoryError) {
    let end = bytes + UInt64(content.count)
    // A node may use the same disk. A short file leaves only its own size, so that it also fits on a crowded one.
    if end >> 20 > bytes >> 20, let (free, total) = space(folder),
      free < UInt64(content.count) + min(end, total / 4, 2 << 30)
    {
      throw failure("written", "after \(bytes >> 20) MiB, its disk is almost full")
    }
    guard FileSystemCalls.write(content, at: bytes, to: descriptor) else { throw failure("written") }
    bytes += UInt64(content.count)
  }

  /// Returns up to `count` bytes; none at the end of the file.
  package func read(_ count: Int, at offset: UInt64) throws(StoppedNodeDirectoryError) -> Bytes {
    guard let content = FileSystemCalls.read(count, at: offset, from: descriptor) else {
      throw failure("read")
    }
    return content
  }

  package func removeAll() throws(StoppedNodeDirectoryError) {
    guard ftruncate(descriptor, 0) == 0 else { throw failure("emptied") }
    bytes = 0
  }

  private func failure(_ action: String, _ reason: String = systemReason()) -> StoppedNodeDirectoryError {
    .failed(
      "a temporary file in \(folder) cannot be \(action): \(reason); set TMPDIR to use another directory")
  }
}
