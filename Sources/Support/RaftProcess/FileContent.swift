import RaftCore
import RaftSystem

/// The environment variables of the process.
package enum Environment {
  /// The value of a variable; nil if it is not set.
  package static func value(of variable: String) -> String? { getenv(variable).map { String(cString: $0) } }
}

/// Reads whole files.
package enum FileContent {
  /// Returns the bytes of a file; nil if it can't be read, with the reason in `errno`.
  package static func bytes(of path: String) -> Bytes? {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { return nil }
    var bytes = Bytes()
    var piece = Bytes(repeating: 0, count: 64 << 10)
    while true {
      let count = read(descriptor, &piece, piece.count)
      if count < 0, errno == EINTR { continue }
      guard count > 0 else {
        let reason = errno
        close(descriptor)
        errno = reason
        return count == 0 ? bytes : nil
      }
      bytes += piece[..<count]
    }
  }
}
