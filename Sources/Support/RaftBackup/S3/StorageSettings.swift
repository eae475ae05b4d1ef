import RaftCore
import RaftSystem

/// The settings that S3 tools share, from the environment and the files in `~/.aws`. They are read again for
/// each run.
package struct StorageSettings: Sendable {
  private let variable: @Sendable (String) -> String?
  private let file: @Sendable (String) -> String?

  /// The settings from the process's environment and its user's files.
  package static let ofProcess = StorageSettings(
    variable: { name in getenv(name).map { String(cString: $0) } },
    file: { path in FileText.read(path).map { String(decoding: $0, as: UTF8.self) } })

  /// Creates settings from another source.
  package init(
    variable: @escaping @Sendable (String) -> String?, file: @escaping @Sendable (String) -> String?
  ) {
    (self.variable, self.file) = (variable, file)
  }

  /// An environment variable, or nil if it is empty.
  subscript(_ name: String) -> String? { variable(name).flatMap { $0.isEmpty ? nil : $0 } }

  /// Returns the contents of a file without surrounding white space.
  func word(in path: String) -> String? {
    file(path).flatMap { $0.split(whereSeparator: \.isWhitespace).first }.map { String($0) }
  }

  private var profile: String { self["AWS_PROFILE"] ?? "default" }

  private func path(_ name: String, _ standard: String) -> String? {
    self[name] ?? self["HOME"].map { "\($0)/.aws/\(standard)" }
  }

  /// The region of the bucket, if set.
  package var region: String? {
    if let region = self["AWS_REGION"] ?? self["AWS_DEFAULT_REGION"] { return region }
    guard let text = path("AWS_CONFIG_FILE", "config").flatMap(file) else { return nil }
    return ProfileFile(text).section(profile == "default" ? "default" : "profile \(profile)")["region"]
  }

  /// The server, unless it is Amazon's.
  package var endpoint: (name: String, text: String)? {
    for name in ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"] {
      if let text = self[name] { return (name, text) }
    }
    return nil
  }

  /// The file with the trusted authorities, unless the system's are used.
  package var authorities: String? { self["AWS_CA_BUNDLE"] }

  /// Returns credentials from the environment or a profile file, or nil if there are none.
  ///
  /// - Throws: ``BackupError`` if they are incomplete or the profile does not exist.
  package func storedCredentials() throws(BackupError) -> Credentials? {
    if let accessKey = self["AWS_ACCESS_KEY_ID"] {
      guard let secretKey = self["AWS_SECRET_ACCESS_KEY"] else {
        throw BackupError("AWS_ACCESS_KEY_ID is set, and AWS_SECRET_ACCESS_KEY is not")
      }
      return Credentials(accessKey: accessKey, secretKey: secretKey, sessionToken: self["AWS_SESSION_TOKEN"])
    }
    let path = path("AWS_SHARED_CREDENTIALS_FILE", "credentials")
    let fields = path.flatMap(file).map { ProfileFile($0).section(profile) } ?? [:]
    guard let accessKey = fields["aws_access_key_id"], let secretKey = fields["aws_secret_access_key"] else {
      guard self["AWS_PROFILE"] == nil else {
        throw BackupError(
          "AWS_PROFILE is '\(profile)', and \(path ?? "~/.aws/credentials") has no keys for it")
      }
      return nil
    }
    return Credentials(accessKey: accessKey, secretKey: secretKey, sessionToken: fields["aws_session_token"])
  }
}

/// A file with sections, each of which has lines of the form `name = value`.
struct ProfileFile {
  private var sections: [(name: String, fields: [String: String])] = []

  init(_ text: String) {
    for line in text.split(whereSeparator: \.isNewline) {
      let line = Self.trimmed(line)
      if line.hasPrefix("["), line.hasSuffix("]") {
        let words = line.dropFirst().dropLast().split(whereSeparator: \.isWhitespace)
        sections.append((words.joined(separator: " "), [:]))
      } else if !line.hasPrefix("#"), !line.hasPrefix(";"), let sign = line.firstIndex(of: "="),
        !sections.isEmpty
      {
        let name = Self.trimmed(line[..<sign]).lowercased()
        sections[sections.count - 1].fields[name] = String(Self.trimmed(line[line.index(after: sign)...]))
      }
    }
  }

  private static func trimmed(_ text: Substring) -> Substring {
    let text = text.drop { $0.isWhitespace }
    return text.lastIndex { !$0.isWhitespace }.map { text[...$0] } ?? ""
  }

  /// Returns the fields of a section, or none if it does not exist.
  func section(_ name: String) -> [String: String] { sections.last { $0.name == name }?.fields ?? [:] }
}

/// Access to small files.
enum FileText {
  private static let bytesMax = 1 << 20

  /// Returns the first megabyte of a file, or nil if it cannot be read.
  static func read(_ path: String) -> Bytes? {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { return nil }
    defer { close(descriptor) }
    var content: Bytes = []
    while content.count < bytesMax {
      var count = 0
      content += Bytes(unsafeUninitializedCapacity: 16 << 10) { buffer, filled in
        count = RaftSystem.read(descriptor, buffer.baseAddress, buffer.count)
        filled = max(0, count)
      }
      if count == 0 { return content }
      guard count > 0 || errno == EINTR else { return nil }
    }
    return content
  }
}
