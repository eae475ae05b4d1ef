import RaftSystem
import RaftTransport

/// Parses addresses, paths and words as people and templates write them.
package enum ArgumentParsing {
  private static let schemes = ["tcp", "tls", "redis", "rediss", "valkey", "valkeys", "http", "https"]

  /// Parses `HOST:PORT`, alone or as a URL.
  package static func endpoint(_ text: String) throws(UsageError) -> Endpoint {
    var rest = unquoted(TextFile.trimmed(text))[...]
    // The message must not repeat the password.
    guard !rest.contains("@") else {
      throw UsageError("an address takes no login; write HOST:PORT, and use --user with RAFTNODE_PASSWORD")
    }
    guard !rest.contains(where: isSeparator) else {
      throw UsageError("'\(text)' is not one address; write one HOST:PORT")
    }
    if let mark = rest.firstRange(of: "://") {
      guard schemes.contains(rest[..<mark.lowerBound].lowercased()) else {
        throw UsageError("'\(rest[..<mark.upperBound])' is not a supported URL scheme; write HOST:PORT")
      }
      rest = rest[mark.upperBound...]
    }
    if let slash = rest.firstIndex(of: "/") {
      guard ["/", "/0"].contains(rest[slash...]) else {
        throw UsageError("'\(text)' has a path after its port; write HOST:PORT")
      }
      rest = rest[..<slash]
    }
    // `db.example.` is `db.example`, but `db.` is not `db`, which the resolver completes.
    if let dot = rest.firstRange(of: ".:")?.lowerBound, rest[..<dot].contains(".") { rest.remove(at: dot) }
    do throws(EndpointError) {
      guard !rest.hasSuffix("]") else { throw .noPort(String(rest)) }
      return try Endpoint(String(rest))
    } catch {
      throw UsageError("\(error)")
    }
  }

  /// Parses a list of names for a certificate: host names, which may start with `*.`, and IP addresses.
  package static func certificateNames(_ text: String) throws(UsageError) -> [String] {
    try list(text).map { item throws(UsageError) in
      var name = item.hasPrefix("[") && item.hasSuffix("]") ? item.dropFirst().dropLast() : item[...]
      if name.hasSuffix(".") { name.removeLast() }
      // The wildcard stands for one label.
      let host = name.hasPrefix("*.") ? "x\(name.dropFirst())" : String(name)
      guard (try? Endpoint(host: host, port: 1)) != nil else {
        throw UsageError(
          "'\(item)' is not a valid host; write a name, *.DOMAIN or an IP address, without a port")
      }
      return String(name)
    }
  }

  /// Splits a list at commas, semicolons and white space. It may be in brackets, as in JSON or YAML. Empty
  /// items are left out, because templates end each one with a comma.
  package static func list(_ text: String) -> [String] {
    var rest = unquoted(TextFile.trimmed(text))[...]
    let isAddress = (try? Endpoint("\(rest):1")) != nil
    if rest.hasPrefix("["), rest.hasSuffix("]"), !isAddress,
      (try? Endpoint("\(rest.prefix { $0 != "]" })]:1")) == nil
    {
      rest = rest.dropFirst().dropLast()
    }
    return rest.split(whereSeparator: isSeparator).map { unquoted(String($0)) }.filter { !$0.isEmpty }
  }

  private static func isSeparator(_ character: Character) -> Bool {
    character == "," || character == ";" || character.isWhitespace
  }

  /// Returns the text without a pair of quotes around it.
  package static func unquoted(_ text: String) -> String {
    guard text.count >= 2, let first = text.first, let last = text.last,
      ["\"\"", "''", "“”", "‘’"].contains("\(first)\(last)")
    else { return text }
    let inside = text.dropFirst().dropLast()
    return inside.contains(last) ? text : String(inside)
  }

  /// The start of a key or certificate, and the error for one in the place of a path.
  package static let keyMark = "-----BEGIN"
  package static let keyAsPath = "a key or certificate was given instead of the name of its file"

  /// Expands a leading `~` or `~USER`, as shells don't after `=`, in quotes or in files.
  ///
  /// A path that exists as written stays. Counter-example: version 0.3 stored a node's data in a directory
  /// named `~`, and after an upgrade the node starts empty.
  package static func path(_ text: String) throws(UsageError) -> String {
    // The message must not repeat the secret.
    guard !text.contains(keyMark) else { throw UsageError(keyAsPath) }
    guard text.hasPrefix("~"), access(text, F_OK) != 0 else { return text }
    let user = text.dropFirst().prefix { $0 != "/" }
    let account = user.isEmpty ? getpwuid(getuid()) : getpwnam(String(user))
    let own = user.isEmpty ? Environment.value(of: "HOME").flatMap { $0.isEmpty ? nil : $0 } : nil
    guard let home = own ?? account?.pointee.pw_dir.map({ String(cString: $0) }) else {
      throw UsageError("'~\(user)' has no home directory; write the whole path of '\(text)'")
    }
    return home + text[user.endIndex...]
  }

  private static let synonyms = [
    "warn": "warning", "err": "error", "crit": "critical", "fatal": "critical", "db": "database",
    "mem": "memory",
  ]

  /// Reads the version of a key.
  package static func version(_ text: String) throws(UsageError) -> UInt64 {
    guard let version = UInt64(unquoted(text)) else {
      throw UsageError("a version is a whole number, as `raftnode get --show-version` prints it")
    }
    return version
  }

  /// Returns the usual spelling of a word that selects one of several choices.
  package static func word(_ text: String) -> String {
    let word = TextFile.trimmed(text).lowercased()
    return synonyms[word] ?? word
  }

  /// Parses a switch; nil if the word is neither on nor off.
  package static func isOn(_ text: String) -> Bool? {
    switch word(text) {
    case "true", "yes", "on", "1": true
    case "false", "no", "off", "0": false
    default: nil
    }
  }
}
