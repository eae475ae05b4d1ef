import RaftCore
import RaftSystem

/// The address of an HTTP server, such as `https://storage.example.com:9000`.
package struct HTTPEndpoint: Hashable, Sendable, CustomStringConvertible {
  package var isEncrypted: Bool
  package var host: String
  package var port: UInt16
  /// The prefix for the path of every request. It is empty, or begins with a slash but doesn't end with one.
  package var path = ""

  package init(isEncrypted: Bool, host: String, port: UInt16? = nil) {
    (self.isEncrypted, self.host, self.port) = (isEncrypted, host, port ?? (isEncrypted ? 443 : 80))
  }

  /// Parses a URL.
  ///
  /// - Parameters:
  ///   - text: The URL.
  ///   - name: The setting that contains it.
  /// - Throws: ``BackupError`` with a message that states the allowed form.
  package init(_ text: String, of name: String) throws(BackupError) {
    // The message leaves out the URL, because that may contain a password and anyone who looks at the backups
    // can see the message.
    let error = BackupError("\(name) must be http://HOST:PORT or https://HOST:PORT, without user or query")
    let isEncrypted = text.lowercased().hasPrefix("https://")
    guard isEncrypted || text.lowercased().hasPrefix("http://") else { throw error }
    let rest = text.dropFirst(isEncrypted ? 8 : 7)
    let place = rest.prefix { $0 != "/" }
    guard !place.contains("@"), !rest.contains("?"), !rest.contains(where: \.isWhitespace) else {
      throw error
    }
    // An IPv6 address contains colons itself, inside brackets.
    let hostEnd = place.lastIndex(of: "]").map { place.index(after: $0) } ?? place.startIndex
    let colon = place[hostEnd...].firstIndex(of: ":")
    let host = place[..<(colon ?? place.endIndex)]
    guard !host.isEmpty else { throw error }
    var port: UInt16?
    if let colon {
      port = UInt16(place[place.index(after: colon)...])
      guard port ?? 0 > 0 else { throw error }
    }
    self.init(
      isEncrypted: isEncrypted,
      host: host.hasPrefix("[") ? String(host.dropFirst().dropLast()) : String(host),
      port: port)
    path = rest.dropFirst(place.count).split(separator: "/").map { "/" + $0 }.joined()
  }

  /// The bytes of the host if it is an IP address, or nil if it is a name.
  var address: Bytes? { Self.address(host) }

  static func address(_ text: String) -> Bytes? {
    var bytes = Bytes(repeating: 0, count: 16)
    if inet_pton(AF_INET, text, &bytes) == 1 { return Bytes(bytes.prefix(4)) }
    return inet_pton(AF_INET6, text, &bytes) == 1 ? bytes : nil
  }

  /// The host with its port, even if that is the default.
  var hostAndPort: String { "\(host.contains(":") ? "[\(host)]" : host):\(port)" }

  /// The value of the `Host` header field.
  var authority: String {
    let name = host.contains(":") ? "[\(host)]" : host
    return port == (isEncrypted ? 443 : 80) ? name : "\(name):\(port)"
  }

  package var description: String { "\(isEncrypted ? "https" : "http")://\(authority)" }
}
