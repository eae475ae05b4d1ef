import RaftCore
import RaftStore
import RaftSystem

/// A temporary file without a name, which vanishes with this object or with the process.
package final class ScratchFile {
  package private(set) var bytes: UInt64 = 0
  private let descriptor: Int32
  private let folder: String

  /// Creates the file in `TMPDIR`, or else in `/var/tmp`. The folder `/tmp` is often in memory.
  package init() throws(VolumeRefusal) {
    folder = getenv("TMPDIR").map { String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 } ?? "/var/tmp"
    var path = Array("\(folder)/raftnode-XXXXXX".utf8CString)
    descriptor = mkstemp(&path)
    guard descriptor >= 0 else { throw failure("made") }
    unlink(path)
  }

  deinit { if descriptor >= 0 { close(descriptor) } }

  package func append(_ content: ArraySlice<UInt8>) throws(VolumeRefusal) {
    var rest = content
    while !rest.isEmpty {
      let count = rest.withUnsafeBytes { pwrite(descriptor, $0.baseAddress, $0.count, off_t(bytes)) }
      if count < 0, errno == EINTR { continue }
      guard count > 0 else { throw failure("written") }
      rest = rest.dropFirst(count)
      bytes += UInt64(count)
    }
  }

  /// Returns up to `count` bytes; none at the end of the file.
  package func read(_ count: Int, at offset: UInt64) throws(VolumeRefusal) -> Bytes {
    guard let content = Bytes(upTo: count, at: offset, of: descriptor) else { throw failure("read") }
    return content
  }

  package func removeAll() throws(VolumeRefusal) {
    guard ftruncate(descriptor, 0) == 0 else { throw failure("emptied") }
    bytes = 0
  }

  private func failure(_ action: String) -> VolumeRefusal {
    let reason = String(cString: strerror(errno))
    return .failed(
      "a temporary file in \(folder) cannot be \(action): \(reason); TMPDIR names another folder")
  }
}

extension Bytes {
  /// Reads from a file at an offset, or from a pipe if it's nil. Returns nil on failure, with the reason in `errno`.
  package init?(upTo count: Int, at offset: UInt64?, of descriptor: Int32) {
    var result = 0
    self.init(unsafeUninitializedCapacity: count) { buffer, filled in
      let start = buffer.baseAddress
      repeat {
        result = offset.map { pread(descriptor, start, count, off_t($0)) } ?? read(descriptor, start, count)
      } while result < 0 && errno == EINTR
      filled = Swift.max(result, 0)
    }
    if result < 0 { return nil }
  }
}
