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
    try paths.map(WholeFileReader.smallFile)
  }

  private var paths: [String] {
    let proofs: [String] =
      switch proof {
      case .key(let path): [path]
      case .certificate(let path, let key, let authority): [path, authority] + [key].compactMap { $0 }
      }
    return proofs + [revoked].compactMap { $0 }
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
      let hasKey = TextFile.lines(of: contents[0]).contains { $0.contains("PRIVATE KEY") }
      throw UsageError(
        "\(path): \(error)\(hasKey ? "" : "; if the key has its own file, add --certificate-key FILE")")
    }
  }

  private func named<Value>(_ path: String, _ body: () throws(TLSError) -> Value) throws(UsageError) -> Value
  {
    do { return try body() } catch { throw UsageError("\(path): \(error)") }
  }
}
