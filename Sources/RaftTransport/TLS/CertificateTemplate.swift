import RaftCOpenSSL
import RaftCore

/// The description of a new certificate.
struct CertificateTemplate {
  enum Purpose {
    /// An authority that signs other certificates.
    case authority
    /// A node that can be reached at any of these hosts.
    case node(hosts: [String])
    /// A client.
    case client
  }

  var name: String
  var purpose: Purpose
  /// The validity period, in seconds from now.
  var seconds: ClosedRange<Int>

  static let day = 86_400

  /// Creates a certificate for `key`, signed by an authority or self-signed.
  func sign(_ key: PrivateKey, by authority: (certificate: Certificate, key: PrivateKey)?) throws(TLSError)
    -> Certificate
  {
    guard let pointer = X509_new() else { throw .ofLibrary("out of memory") }
    let certificate = Certificate(owning: pointer)
    let issuer = authority?.certificate ?? certificate
    let subject = X509_get_subject_name(pointer)
    // Longer names are not allowed. The full host is among the alternative names.
    let text = Bytes(name.utf8.prefix(64))
    guard
      X509_set_version(pointer, 2) == 1,
      ASN1_INTEGER_set_uint64(X509_get_serialNumber(pointer), UInt64.random(in: 1...(.max >> 1))) == 1,
      X509_gmtime_adj(X509_getm_notBefore(pointer), seconds.lowerBound) != nil,
      X509_gmtime_adj(X509_getm_notAfter(pointer), seconds.upperBound) != nil,
      X509_set_pubkey(pointer, key.pointer) == 1,
      X509_NAME_add_entry_by_NID(subject, NID_commonName, 0x1000, text, Int32(text.count), -1, 0) == 1,
      X509_set_issuer_name(pointer, X509_get_subject_name(issuer.pointer)) == 1
    else { throw .ofLibrary("a certificate cannot be created") }
    for (kind, value) in extensions {
      guard raftnode_add_extension(pointer, issuer.pointer, kind, value) == 1 else {
        throw .ofLibrary("a certificate cannot have '\(value)'")
      }
    }
    guard X509_sign(pointer, (authority?.key ?? key).pointer, EVP_sha256()) > 0 else {
      throw .ofLibrary("a certificate cannot be signed")
    }
    return certificate
  }

  private var extensions: [(Int32, String)] {
    let key = [(NID_subject_key_identifier, "hash"), (NID_authority_key_identifier, "keyid")]
    switch purpose {
    case .authority:
      // The path length is unlimited, because the former authority signs a renewed one.
      return key + [
        (NID_basic_constraints, "critical,CA:TRUE"), (NID_key_usage, "critical,keyCertSign,cRLSign"),
      ]
    case .node(let hosts):
      let names = hosts.map { Certificate.isAddress($0) ? "IP:\($0)" : "DNS:\($0)" }
      return key + [
        (NID_basic_constraints, "critical,CA:FALSE"), (NID_ext_key_usage, "serverAuth,clientAuth"),
      ] + (names.isEmpty ? [] : [(NID_subject_alt_name, names.joined(separator: ","))])
    case .client:
      return key + [(NID_basic_constraints, "critical,CA:FALSE"), (NID_ext_key_usage, "clientAuth")]
    }
  }
}
