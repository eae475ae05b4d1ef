import RaftCore
import RaftText

/// A proxy, as `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY` describe it.
struct HTTPProxy: Equatable {
  let endpoint: HTTPEndpoint
  /// The value of `Proxy-Authorization`, if the proxy needs a login.
  let login: String?

  /// Finds the proxy for a server, or returns nil if there is none. Variables in lower case take precedence.
  init?(for server: HTTPEndpoint, _ variable: (String) -> String?) throws(BackupError) {
    let name = server.isEncrypted ? "HTTPS_PROXY" : "HTTP_PROXY"
    guard let text = variable(name.lowercased()) ?? variable(name) else { return nil }
    let exceptions = (variable("no_proxy") ?? variable("NO_PROXY") ?? "").lowercased()
    for entry in exceptions.split(whereSeparator: { $0 == "," || $0.isWhitespace })
    where Self.covers(entry, server) { return nil }
    let parts = text.split(separator: "://", maxSplits: 1)
    let (scheme, rest) = parts.count == 2 ? (parts[0], parts[1]) : ("http", text[...])
    let sign = rest.lastIndex(of: "@")
    endpoint = try HTTPEndpoint("\(scheme)://\(sign.map { rest[$0...].dropFirst() } ?? rest)", of: name)
    login = sign.map {
      let pair = rest[..<$0] + (rest[..<$0].contains(":") ? "" : ":")
      return "Basic " + Bytes(percentEncoded: pair.utf8).base64Text
    }
  }

  /// Whether an entry of `NO_PROXY` covers a server. It is `*`, a domain with or without a port, an address, or
  /// a network such as `10.0.0.0/8`.
  private static func covers(_ entry: Substring, _ server: HTTPEndpoint) -> Bool {
    guard entry != "*" else { return true }
    let parts = entry.split(separator: "/")
    if parts.count == 2, let network = HTTPEndpoint.address(String(parts[0])), let bits = Int(parts[1]) {
      guard let address = server.address, address.count == network.count,
        (0...8 * address.count).contains(bits)
      else { return false }
      return (0..<bits).allSatisfy { (address[$0 / 8] ^ network[$0 / 8]) & 0x80 >> ($0 % 8) == 0 }
    }
    let domain = entry.drop { $0 == "." || $0 == "*" }
    return [server.host, "[\(server.host)]", server.hostAndPort].contains { name in
      name.lowercased() == domain || name.lowercased().hasSuffix(".\(domain)")
    }
  }
}
