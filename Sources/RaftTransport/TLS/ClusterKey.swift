import RaftCOpenSSL
import RaftCore

/// The key of a cluster, which is an authority that signs the certificates of its nodes. Each node has the
/// key, and creates its own certificate when it starts.
///
/// The key can be replaced while the cluster runs. Update the nodes' files one after another, in any order. A
/// renewed key also trusts the former authority, which has signed the new one. Nodes with either file
/// therefore accept each other.
public struct ClusterKey: Sendable {
  private let key: PrivateKey
  private let authority: Certificate
  /// The new authority, signed by the former one.
  private let bridge: Certificate?
  private let former: Certificate?

  private static let authorityYears = 20
  private static let nodeDays = 30

  /// Generates a key.
  ///
  /// - Throws: ``TLSError`` if the system has no memory or randomness left.
  public init() throws(TLSError) {
    let key = try PrivateKey()
    self.init(key: key, authority: try Self.newAuthority().sign(key, by: nil), bridge: nil, former: nil)
  }

  private init(key: PrivateKey, authority: Certificate, bridge: Certificate?, former: Certificate?) {
    (self.key, self.authority, self.bridge, self.former) = (key, authority, bridge, former)
  }

  private static func newAuthority() -> CertificateTemplate {
    // The names differ, so that each issuer can be identified by its name.
    let number = String(UInt32.random(in: .min ... .max), radix: 16)
    return CertificateTemplate(
      name: "raftnode cluster \(number)", purpose: .authority,
      seconds: (-CertificateTemplate.day)...(authorityYears * 365 * CertificateTemplate.day))
  }

  /// Parses a key from its ``text``.
  ///
  /// - Throws: ``TLSError`` if the text is not a cluster key.
  public init(_ text: Bytes) throws(TLSError) {
    let contents = try PEM.read(text)
    guard let key = contents.key else { throw TLSError("it holds no private key") }
    let own = contents.certificates.filter { key.fits($0) }
    guard let authority = own.first(where: \.isSelfSigned), X509_check_ca(authority.pointer) == 1 else {
      throw TLSError(
        "it holds no certificate authority with a private key; create a key file with 'raftnode key new'")
    }
    self.init(
      key: key, authority: authority, bridge: own.first { !$0.isSelfSigned },
      former: contents.certificates.first { !key.fits($0) })
  }

  /// The contents of the key file that each node gets.
  public var text: Bytes {
    get throws(TLSError) {
      let title =
        "# The key of a raftnode cluster. Nodes and administrators need it; keep it from all others.\n"
      var text = Bytes(title.utf8)
      text += try key.pem
      for certificate in [authority, bridge, former].compactMap({ $0 }) { text += try certificate.pem }
      return text
    }
  }

  /// The certificates that clients use to recognize the nodes. They are not secret.
  public var authorities: Bytes {
    get throws(TLSError) {
      var text = Bytes()
      for certificate in trusted { text += try certificate.pem }
      return text
    }
  }

  /// The name of the key's authority.
  public var name: String { authority.commonName }

  private var trusted: [Certificate] { [authority, former].compactMap { $0 } }

  // MARK: - Renewal

  /// Generates a key to replace this one.
  ///
  /// - Throws: ``TLSError`` if this key was itself renewed and its former authority has not been retired yet.
  public func renewed() throws(TLSError) -> ClusterKey {
    guard former == nil else {
      throw TLSError("it was renewed already: retire the former certificate authority first")
    }
    let key = try PrivateKey()
    let issue = Self.newAuthority()
    return ClusterKey(
      key: key, authority: try issue.sign(key, by: nil),
      bridge: try issue.sign(key, by: (authority, self.key)), former: authority)
  }

  /// Returns the key without the former authority, whose certificates are then no longer valid.
  ///
  /// - Throws: ``TLSError`` if there is no former authority.
  public func retired() throws(TLSError) -> ClusterKey {
    guard former != nil else { throw TLSError("it has no former certificate authority to retire") }
    return ClusterKey(key: key, authority: authority, bridge: nil, former: nil)
  }

  // MARK: - Certificates

  /// Creates the TLS context of a node that is reached at these hosts, with a new certificate that is valid
  /// for 30 days. A replica that uses the context renews the certificate every day, and after its clock was set.
  ///
  /// - Throws: ``TLSError`` if a host is invalid.
  public func context(
    hosts: [String], revoked: RevokedCertificates = RevokedCertificates()
  ) throws(TLSError) -> TLSContext {
    let nodeKey = try PrivateKey()
    let issue = CertificateTemplate(
      name: hosts.first ?? "administrator", purpose: .node(hosts: hosts), seconds: Self.nodeSeconds)
    let certificate = try issue.sign(nodeKey, by: (authority, key))
    return try TLSContext(
      showing: [certificate] + [bridge].compactMap { $0 }, key: nodeKey, trusting: trusted, revoked: revoked,
      renewal: TLSContext.RenewedContextFactory { try? context(hosts: hosts, revoked: revoked) })
  }

  /// Issues a certificate and private key for a node that does not get the cluster's key.
  ///
  /// - Parameters:
  ///   - hosts: The hosts at which the node is reached.
  ///   - days: The validity period.
  public func issue(nodeAt hosts: [String], days: Int) throws(TLSError) -> Bytes {
    try issue(
      CertificateTemplate(
        name: hosts.first ?? "node", purpose: .node(hosts: hosts), seconds: Self.seconds(days: days)))
  }

  /// Issues a certificate and private key for a client.
  public func issue(client name: String, days: Int) throws(TLSError) -> Bytes {
    try issue(CertificateTemplate(name: name, purpose: .client, seconds: Self.seconds(days: days)))
  }

  private func issue(_ issue: CertificateTemplate) throws(TLSError) -> Bytes {
    let newKey = try PrivateKey()
    var text = try newKey.pem
    text += try issue.sign(newKey, by: (authority, key)).pem
    if let bridge { text += try bridge.pem }
    return text
  }

  /// Returns the validity period. It starts yesterday, because clocks differ. If `days` is negative, the
  /// certificate has already expired.
  private static func seconds(days: Int) -> ClosedRange<Int> {
    let end = days * CertificateTemplate.day
    return min(-CertificateTemplate.day, end - CertificateTemplate.day)...end
  }

  private static var nodeSeconds: ClosedRange<Int> { seconds(days: nodeDays) }
}
