import RaftCore
import RaftSystem

/// The environment variables of the process.
package enum Environment {
  /// The value of a variable; nil if it is not set.
  package static func value(of variable: String) -> String? { getenv(variable).map { String(cString: $0) } }

  /// The value of a variable without the white space and quotes around it; nil if that leaves nothing.
  package static func text(of variable: String) -> String? {
    value(of: variable).map { ArgumentParsing.unquoted(TextFile.trimmed($0)) }.flatMap {
      $0.isEmpty ? nil : $0
    }
  }

  /// All variables.
  package static var all: [String: String] {
    var all: [String: String] = [:]
    for entry in EnvironmentVariables.entries {
      let name = entry.prefix { $0 != "=" }
      all[String(name)] = String(entry[name.endIndex...].dropFirst())
    }
    return all
  }
}

/// Reads whole files.
package enum WholeFileReader {
  package static let bytesMax = 64 << 20

  /// Files of options, keys and certificates are read again to detect changes, so this keeps the bytes.
  private static let standardInput = Result { () throws(UsageError) in try smallInput() }

  /// Takes standard input as a small file.
  package static func smallInput() throws(UsageError) -> Bytes {
    let bytes = try StandardInput.contents(upTo: bytesMax + 1)
    guard bytes.count <= bytesMax else {
      throw UsageError("standard input has more than \(bytesMax >> 20) MiB")
    }
    return bytes
  }

  /// Returns the bytes of a file; `-` is standard input.
  package static func smallFile(at path: String) throws(UsageError) -> Bytes {
    guard path != "-" else { return try standardInput.get() }
    guard let bytes = bytes(of: path) else {
      throw UsageError("\(path) cannot be read: \(systemReason())")
    }
    return bytes
  }

  /// Returns the text of a file that a person has written; `-` is standard input.
  package static func text(at path: String) throws(UsageError) -> String {
    guard let text = text(of: try smallFile(at: path), at: path) else {
      throw UsageError("\(path == "-" ? "standard input" : path) is not UTF-8 text; save it as UTF-8")
    }
    return text
  }

  /// Returns a file of keys or certificates in UTF-8. One that isn't text stays as it is, because it may be in DER.
  package static func certificates(at path: String) throws(UsageError) -> Bytes {
    let bytes = try smallFile(at: path)
    return text(of: bytes, at: path).map { Bytes($0.utf8) } ?? bytes
  }

  /// A pipe can't be read again, so its text comes from the bytes that it has given.
  private static func text(of bytes: Bytes, at path: String) -> String? {
    path == "-" || TextFile.size(ofRegularFile: path) == nil
      ? TextFile.text(of: bytes) : TextFile.text(at: path, upTo: bytesMax)
  }

  /// Returns the bytes of a file; nil if it can't be read or exceeds the limit, with the reason in `errno`.
  package static func bytes(of path: String, upTo limit: Int = bytesMax) -> Bytes? {
    guard path != "-" else { return try? standardInput.get() }
    guard let bytes = FileSystemCalls.contents(of: path, upTo: limit + 1) else { return nil }
    guard bytes.count > limit else { return bytes }
    errno = EFBIG
    return nil
  }
}
