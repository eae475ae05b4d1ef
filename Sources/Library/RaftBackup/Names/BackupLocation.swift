import RaftCore

#if canImport(FoundationEssentials)
internal import FoundationEssentials
#else
internal import Foundation
#endif

/// A location for backups, either part of a bucket or a directory.
package enum BackupLocation: Hashable, Sendable, CustomStringConvertible {
  /// The objects in `bucket` whose names begin with `prefix`. The prefix is empty or ends with a slash.
  case bucket(String, prefix: String)
  /// A directory, given by its absolute path without a trailing slash.
  case folder(String)

  /// The maximum length of an address in bytes.
  package static let bytesMax = 1_024
  private static let allowed =
    "a backup destination is s3://BUCKET/PREFIX or file:///DIRECTORY, of ASCII letters, digits and - _ . /"

  /// Parses an address.
  ///
  /// - Throws: ``BackupError`` with a message that states the allowed form.
  package init(_ text: String) throws(BackupError) {
    guard text.utf8.count <= Self.bytesMax else {
      throw BackupError("the address has \(text.utf8.count) bytes; the limit is \(Self.bytesMax)")
    }
    // Object stores disagree on how to sign other characters.
    guard text.utf8.allSatisfy({ Self.isPlain($0) || $0 == UInt8(ascii: ":") }) else {
      throw BackupError("'\(text)' has invalid characters: \(Self.allowed)")
    }
    guard let url = URLComponents(string: text), let host = url.host, url.port == nil,
      url.scheme == "s3" || (url.scheme == "file" && host.isEmpty)
    else { throw BackupError("'\(text)' is not a backup destination: \(Self.allowed)") }
    let parts = url.path.split(separator: "/")
    try Self.check(parts + [host[...]], of: text)
    if url.scheme == "s3" {
      guard !host.isEmpty else { throw BackupError("'\(text)' names no bucket: \(Self.allowed)") }
      self = .bucket(host, prefix: parts.map { $0 + "/" }.joined())
    } else {
      guard !parts.isEmpty else { throw BackupError("'\(text)' names no directory: \(Self.allowed)") }
      self = .folder(parts.map { "/" + $0 }.joined())
    }
  }

  private static func check(_ parts: [Substring], of text: String) throws(BackupError) {
    guard parts.allSatisfy({ $0 != "." && $0 != ".." && !$0.contains(":") }) else {
      throw BackupError("'\(text)' has an invalid path component: \(allowed)")
    }
  }

  private static func isPlain(_ byte: UInt8) -> Bool {
    switch byte {
    case 0x30...0x39, 0x41...0x5A, 0x61...0x7A: true
    default: "-_./".utf8.contains(byte)
    }
  }

  /// The address as written on a command line.
  package var description: String {
    switch self {
    case .bucket(let bucket, let prefix):
      "s3://\(bucket)" + (prefix.isEmpty ? "" : "/" + prefix.dropLast())
    case .folder(let path): "file://\(path)"
    }
  }

  /// The location and name of a single backup, or nil if the address is not that of a single backup.
  package var splitName: (place: BackupLocation, name: String)? {
    switch self {
    case .bucket(let bucket, let prefix):
      var parts = prefix.split(separator: "/")
      guard let name = parts.popLast(), name.hasSuffix(BackupName.suffix) else { return nil }
      return (.bucket(bucket, prefix: parts.map { $0 + "/" }.joined()), String(name))
    case .folder(let path):
      var parts = path.split(separator: "/")
      guard let name = parts.popLast(), name.hasSuffix(BackupName.suffix), !parts.isEmpty else { return nil }
      return (.folder(parts.map { "/" + $0 }.joined()), String(name))
    }
  }
}
