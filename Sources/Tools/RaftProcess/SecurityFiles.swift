import RaftCore
import RaftTransport

/// The files that protect a node's connections, as named on the command line.
package struct SecurityFiles: Hashable, Sendable {
  /// The files with which a node proves its identity.
  enum Proof: Hashable, Sendable {
    /// The key of the cluster, from which the node creates its own certificate.
    case key(String)
    /// A certificate issued elsewhere, and the authorities that the node trusts.
    case certificate(String, authority: String)
  }

  let proof: Proof
  /// The file of revoked certificates; nil if there is none.
  let revoked: String?

  /// Validates the files named on the command line; nil if there are none.
  package init?(key: String?, certificate: String?, authority: String?, revoked: String? = nil)
    throws(UsageError)
  {
    switch (key, certificate, authority) {
    case (nil, nil, nil):
      guard revoked == nil else {
        throw UsageError("--revoked requires --key or --certificate")
      }
      return nil
    case (let key?, nil, nil): proof = .key(try TypedText.path(key))
    case (nil, let certificate?, let authority?):
      proof = .certificate(try TypedText.path(certificate), authority: try TypedText.path(authority))
    case (.some, _, _):
      throw UsageError(
        "--key replaces --certificate and --authority; use either --key or the other two")
    default: throw UsageError("--certificate and --authority belong together; use both, or --key")
    }
    self.revoked = try revoked.map(TypedText.path)
  }

  /// Returns the bytes of the files. Callers compare them to detect changes.
  package func contents() throws(UsageError) -> [Bytes] {
    try paths.map(FileContent.smallFile)
  }

  private var paths: [String] {
    let proofs: [String] =
      switch proof {
      case .key(let path): [path]
      case .certificate(let path, let authority): [path, authority]
      }
    return proofs + [revoked].compactMap { $0 }
  }

  /// Creates the TLS context of a node at these hosts.
  package func context(of contents: [Bytes], hosts: [String]) throws(UsageError) -> TLSContext {
    let revoked =
      revoked == nil
      ? RevokedCertificates()
      : try named(paths.count - 1) { () throws(TLSError) in
        try RevokedCertificates(contents[paths.count - 1])
      }
    if case .certificate = proof {
      _ = try named(1) { () throws(TLSError) in try TLSContext(authority: contents[1]) }
    }
    return try named(0) { () throws(TLSError) in
      switch proof {
      case .key: try ClusterKey(contents[0]).context(hosts: hosts, revoked: revoked)
      case .certificate: try TLSContext(certificate: contents[0], authority: contents[1], revoked: revoked)
      }
    }
  }

  private func named<Value>(_ file: Int, _ body: () throws(TLSError) -> Value) throws(UsageError) -> Value {
    do { return try body() } catch { throw UsageError("\(paths[file]): \(error)") }
  }
}
