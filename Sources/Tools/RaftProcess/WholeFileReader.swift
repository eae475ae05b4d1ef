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
  /// Returns the bytes of a file of options, keys or certificates.
  package static func smallFile(at path: String) throws(UsageError) -> Bytes {
    guard let bytes = bytes(of: path) else {
      throw UsageError("\(path) cannot be read: \(systemReason())")
    }
    return bytes
  }

  /// Returns the bytes of a file; nil if it can't be read or exceeds the limit, with the reason in `errno`.
  package static func bytes(of path: String, upTo limit: Int = 64 << 20) -> Bytes? {
    guard let bytes = FileSystemCalls.contents(of: path, upTo: limit + 1) else { return nil }
    guard bytes.count > limit else { return bytes }
    errno = EFBIG
    return nil
  }
}
