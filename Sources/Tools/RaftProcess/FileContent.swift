import RaftCore
import RaftSystem

/// The environment variables of the process.
package enum Environment {
  /// The value of a variable; nil if it is not set.
  package static func value(of variable: String) -> String? { getenv(variable).map { String(cString: $0) } }

  /// The value of a variable without the white space and quotes around it; nil if that leaves nothing.
  package static func text(of variable: String) -> String? {
    value(of: variable).map { TypedText.unquoted(TextFile.trimmed($0)) }.flatMap { $0.isEmpty ? nil : $0 }
  }

  /// All variables.
  package static var all: [String: String] {
    var all: [String: String] = [:]
    for entry in SystemEnvironment.entries {
      let name = entry.prefix { $0 != "=" }
      all[String(name)] = String(entry[name.endIndex...].dropFirst())
    }
    return all
  }
}

/// Reads whole files.
package enum FileContent {
  /// Returns the bytes of a file of options, keys or certificates.
  package static func smallFile(at path: String) throws(UsageError) -> Bytes {
    guard let bytes = bytes(of: path, upTo: 64 << 20) else {
      throw UsageError("\(path) cannot be read: \(String(cString: strerror(errno)))")
    }
    return bytes
  }

  /// Returns the bytes of a file; nil if it can't be read or exceeds the limit, with the reason in `errno`.
  package static func bytes(of path: String, upTo limit: Int = .max) -> Bytes? {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { return nil }
    var bytes = Bytes()
    var piece = Bytes(repeating: 0, count: 64 << 10)
    while true {
      let count = read(descriptor, &piece, piece.count)
      if count < 0, errno == EINTR { continue }
      guard count > 0, count <= limit - bytes.count else {
        let reason = count > 0 ? EFBIG : errno
        close(descriptor)
        errno = reason
        return count == 0 ? bytes : nil
      }
      bytes += piece[..<count]
    }
  }
}
