import RaftCore
import RaftSystem

#if canImport(FoundationEssentials)
internal import FoundationEssentials
#else
internal import Foundation
#endif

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
    guard let url = URLComponents(string: text), url.query == nil, !url.path.contains(where: \.isWhitespace),
      let server = HTTPEndpoint(url)
    else { throw Self.refusal(of: name, lacking: "user or query") }
    self = server
    path = url.path.split(separator: "/").map { "/" + $0 }.joined()
  }

  /// Parses the URL of one resource. The target for its request has the path and the query as they are written.
  static func resource(_ text: String, of name: String) throws(BackupError) -> (
    server: HTTPEndpoint, target: String
  ) {
    guard let url = URLComponents(string: text), let server = HTTPEndpoint(url) else {
      throw refusal(of: name, lacking: "user")
    }
    return (
      server,
      (url.path.isEmpty ? "/" : url.percentEncodedPath) + (url.percentEncodedQuery.map { "?" + $0 } ?? "")
    )
  }

  private init?(_ url: URLComponents) {
    guard let scheme = url.scheme?.lowercased(), ["http", "https"].contains(scheme), url.user == nil,
      url.fragment == nil,
      let host = url.host, !host.isEmpty, !host.contains(where: \.isWhitespace),
      (1...65_535).contains(url.port ?? 1)
    else { return nil }
    self.init(
      isEncrypted: scheme == "https", host: host.hasPrefix("[") ? String(host.dropFirst().dropLast()) : host,
      port: url.port.map { UInt16($0) })
  }

  /// The message leaves out the URL. That may contain a password, and anyone who looks at the backups can see the message.
  private static func refusal(of name: String, lacking parts: String) -> BackupError {
    BackupError("\(name) must be http://HOST:PORT or https://HOST:PORT, without \(parts)")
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
