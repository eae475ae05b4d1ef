import RaftCore
import RaftKVClient
import RaftOperator
import RaftProcess
import RaftSystem
import RaftText
import RaftTransport

#if canImport(FoundationEssentials)
internal import FoundationEssentials
#else
internal import Foundation
#endif

/// The address of a running Redis, with its login and encryption: `redis://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE]`.
struct RedisSourceURL {
  /// The environment variable with the password, which `redis-cli` reads too.
  static let passwordVariable = "REDISCLI_AUTH"

  private(set) var endpoint: Endpoint
  private(set) var user: Bytes?
  private(set) var password: Bytes?
  /// The only database to import; nil for all.
  var database: UInt64?
  let isEncrypted: Bool
  private var context: TLSContext?

  /// Returns nil if the text has no scheme, and so names a file. Errors never quote the password.
  init?(_ text: String) throws(UsageError) {
    let parts = ArgumentParsing.unquoted(TextFile.trimmed(text)).split(separator: ":", maxSplits: 1)
    guard parts.count == 2, parts[1].hasPrefix("//") else { return nil }
    let scheme = parts[0].lowercased()
    guard ["redis", "rediss", "valkey", "valkeys"].contains(scheme) else {
      throw UsageError("the source must be a file, redis://HOST:PORT, or rediss://HOST:PORT for TLS")
    }
    isEncrypted = scheme == "rediss" || scheme == "valkeys"
    var rest = parts[1].dropFirst(2)
    // A template may leave the variable empty, and a secret from a file often ends with a line break.
    var secret = Environment.value(of: Self.passwordVariable) ?? ""
    while secret.last?.isNewline == true { secret.removeLast() }
    password = secret.isEmpty ? nil : Bytes(secret.utf8)
    // People don't escape the `#`, `/` and `?` in a password, where `URLComponents` would end the host.
    if let end = rest.lastIndex(of: "@") {
      let login = rest[..<end].split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false).map {
        Bytes(percentEncoded: $0.utf8)
      }
      // As for `redis-cli`, a single word is the password, unless the environment has one.
      if login.count == 2 || password != nil { user = login[0].isEmpty ? nil : login[0] }
      if login.count == 2 || password == nil { password = login.last }
      rest = rest[end...].dropFirst()
    }
    guard let url = URLComponents(string: "//\(rest)"),
      let endpoint = try? ArgumentParsing.endpoint("\(url.host ?? ""):\(url.port ?? 6_379)"),
      url.host?.isEmpty == false
    else {
      throw UsageError("the source has no valid HOST:PORT; write redis://[[USER]:PASSWORD@]HOST[:PORT]")
    }
    database = url.path.dropFirst().allSatisfy(\.isNumber) ? UInt64(url.path.dropFirst()) : nil
    guard database != nil || url.path.count <= 1, url.query == nil, url.fragment == nil else {
      throw UsageError(
        "the address of the source must end after its port, or with the number of a database, such as /1")
    }
    self.endpoint = endpoint
  }

  /// Reads the files for TLS. Without an authority, it trusts those of the system.
  mutating func secure(authority: String?, certificate: String?) throws(UsageError) {
    guard isEncrypted else { return }
    let bundles = [
      "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem",
    ]
    let system = Environment.text(of: "SSL_CERT_FILE") ?? bundles.first { access($0, R_OK) == 0 }
    guard let path = authority ?? system else {
      throw UsageError("this system has no trusted certificate authorities; add --source-authority FILE")
    }
    let (trusted, own) = (
      try WholeFileReader.certificates(at: path), try certificate.map(WholeFileReader.certificates)
    )
    do {
      context =
        try own.map { try TLSContext(certificate: $0, authority: trusted) } ?? TLSContext(authority: trusted)
    } catch {
      throw UsageError("\([certificate, path].compactMap { $0 }.joined(separator: " with ")): \(error)")
    }
  }

  /// Returns another server with the same login and encryption.
  func at(_ endpoint: Endpoint) -> RedisSourceURL {
    var other = self
    other.endpoint = endpoint
    return other
  }

  /// Connects, and logs in.
  func open(seconds: Int) throws -> RedisConnection {
    let session = context.map { TLSSession($0, .visiting(host: endpoint.host)) }
    let login = password.map { [Bytes("AUTH".utf8)] + (user.map { [$0] } ?? []) + [$0] }
    let (link, answer): (RedisConnection, Reply)
    do throws(NodeError) {
      link = try RedisConnection(to: endpoint, session, seconds: seconds)
      answer = try link.ask(login ?? [Bytes](command: "PING"))
    } catch {
      guard case .unreachable(let address, let obstacle) = error else { throw error }
      // The usual advice is about nodes.
      throw NodeError.unreachable("the source \(address)", .other("\(obstacle)\(advice(on: obstacle))"))
    }
    guard let failure = answer.failure else { return link }
    try ImportSourceRetrier.TransientProblem.check(failure, of: self)
    let advice = login == nil ? ". If it has a password, set \(Self.passwordVariable)" : ""
    throw NodeError.notInTime("the source \(endpoint) refuses the connection: \(failure)\(advice)")
  }

  private func advice(on obstacle: NodeError.UnreachableReason) -> String {
    switch obstacle {
    case .notSecure: ". See --source-authority and --source-certificate"
    case .closed where !isEncrypted: ". If it uses TLS, write rediss://"
    case .silent where isEncrypted: ". If it doesn't use TLS, write redis://"
    default: ""
    }
  }
}
