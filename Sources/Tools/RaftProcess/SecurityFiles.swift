import RaftCore
import RaftSystem
import RaftTransport

/// The files that protect a node's connections, as named on the command line.
package struct SecurityFiles: Hashable, Sendable {
  /// The files with which a node proves its identity.
  enum IdentityFiles: Hashable, Sendable {
    /// The key of the cluster, from which the node creates its own certificate.
    case key(String)
    /// A certificate issued elsewhere, its private key if that has its own file, and the authorities that the node trusts.
    case certificate(String, key: String?, authority: String)
  }

  let proof: IdentityFiles
  /// The file of revoked certificates; nil if there is none.
  let revoked: String?
  /// The file of the certificate for clients, and that of its private key if it has its own; empty if there is none.
  private(set) var forClients: [String] = []

  /// Validates the files of a node. Unlike a command, it may have a certificate for clients beside the cluster's key.
  package static func ofNode(
    key: String?, certificate: String?, certificateKey: String?, authority: String?, revoked: String?
  ) throws(UsageError) -> SecurityFiles? {
    guard key != nil, let certificate, authority == nil else {
      return try SecurityFiles(
        key: key, certificate: certificate, certificateKey: certificateKey, authority: authority,
        revoked: revoked)
    }
    var files = try SecurityFiles(
      key: key, certificate: nil, certificateKey: nil, authority: nil, revoked: revoked)
    for case let path? in [certificate, certificateKey] {
      files?.forClients.append(try ArgumentParsing.path(path))
    }
    return files
  }

  /// Validates the files named on the command line; nil if there are none.
  package init?(
    key: String?, certificate: String?, certificateKey: String?, authority: String?, revoked: String? = nil
  ) throws(UsageError) {
    guard certificateKey == nil || certificate != nil else {
      throw UsageError("--certificate-key requires --certificate")
    }
    switch (key, certificate, authority) {
    case (nil, nil, nil):
      guard revoked == nil else {
        throw UsageError("--revoked requires --key or --certificate")
      }
      return nil
    case (let key?, nil, nil): proof = .key(try ArgumentParsing.path(key))
    case (nil, let certificate?, let authority?):
      proof = .certificate(
        try ArgumentParsing.path(certificate), key: try certificateKey.map(ArgumentParsing.path),
        authority: try ArgumentParsing.path(authority))
    case (.some, _, .some):
      throw UsageError(
        "--key replaces --authority; use either --key, or --certificate with --authority. The private key of a "
          + "certificate belongs in --certificate-key")
    case (.some, _, _):
      throw UsageError(
        "--key replaces --certificate and --authority; use either --key or the other two. The private key of a "
          + "certificate belongs in --certificate-key")
    default: throw UsageError("--certificate and --authority belong together; use both, or --key")
    }
    self.revoked = try revoked.map(ArgumentParsing.path)
  }

  /// Returns the bytes of the files. Callers compare them to detect changes.
  package func contents() throws(UsageError) -> [Bytes] {
    try paths.map(WholeFileReader.certificates)
  }

  private var paths: [String] {
    let proofs: [String] =
      switch proof {
      case .key(let path): [path]
      case .certificate(let path, let key, let authority): [path, authority] + [key].compactMap { $0 }
      }
    return proofs + forClients + [revoked].compactMap { $0 }
  }

  /// Creates the TLS context of a node at these hosts.
  package func context(of contents: [Bytes], hosts: [String]) throws(UsageError) -> TLSContext {
    let revoked =
      revoked == nil
      ? RevokedCertificates()
      : try named(paths[paths.count - 1]) { () throws(TLSError) in
        try RevokedCertificates(contents[paths.count - 1])
      }
    guard case .certificate(let path, let key, let authority) = proof else {
      return try named(paths[0]) { () throws(TLSError) in
        try ClusterKey(contents[0]).context(hosts: hosts, revoked: revoked)
      }
    }
    _ = try named(authority) { () throws(TLSError) in try TLSContext(authority: contents[1]) }
    if let key {
      return try named("\(path) with \(key)") { () throws(TLSError) in
        try TLSContext(certificate: contents[0], key: contents[2], authority: contents[1], revoked: revoked)
      }
    }
    do { return try TLSContext(certificate: contents[0], authority: contents[1], revoked: revoked) } catch {
      throw UsageError("\(path): \(error)\(Self.advice(onKeyIn: contents[0]))")
    }
  }

  /// Parses the certificate for clients; nil if there is none.
  package func certificateForClients(in contents: [Bytes]) throws(UsageError) -> CertificateForClients? {
    guard !forClients.isEmpty else { return nil }
    let key = forClients.count > 1 ? contents[2] : nil
    do { return try CertificateForClients(contents[1], key: key) } catch {
      let advice = key == nil ? Self.advice(onKeyIn: contents[1]) : ""
      throw UsageError("\(forClients.joined(separator: " with ")): \(error)\(advice)")
    }
  }

  private static func advice(onKeyIn certificate: Bytes) -> String {
    let hasKey = String(decoding: certificate, as: UTF8.self).contains("PRIVATE KEY")
    return hasKey ? "" : "; if the key has its own file, add --certificate-key FILE"
  }

  private func named<Value>(_ path: String, _ body: () throws(TLSError) -> Value) throws(UsageError) -> Value
  {
    do { return try body() } catch { throw UsageError("\(path): \(error)") }
  }
}
