import RaftCOpenSSL
import RaftCore
import RaftSystem

/// An X.509 certificate.
///
/// `@unchecked Sendable` because it never changes, and OpenSSL counts references atomically.
public final class Certificate: @unchecked Sendable, CustomStringConvertible {
  let pointer: OpaquePointer

  /// Takes ownership of a reference.
  init(owning pointer: OpaquePointer) { self.pointer = pointer }

  /// Adds a reference.
  convenience init(sharing pointer: OpaquePointer) {
    X509_up_ref(pointer)
    self.init(owning: pointer)
  }

  deinit { X509_free(pointer) }

  /// The common name of the subject, or an empty string if it has none.
  public var commonName: String { Self.commonName(of: X509_get_subject_name(pointer)) }

  /// The common name of the authority that signed the certificate.
  public var issuer: String { Self.commonName(of: X509_get_issuer_name(pointer)) }

  private static func commonName(of name: OpaquePointer?) -> String {
    var text = [CChar](repeating: 0, count: 256)
    let length = X509_NAME_get_text_by_NID(name, NID_commonName, &text, Int32(text.count))
    guard length > 0 else { return "" }
    return String(decoding: text.prefix(Int(length)).map { UInt8(bitPattern: $0) }, as: UTF8.self)
  }

  /// The hosts for which it was issued, as `DNS:a.example, IP Address:10.0.0.1`.
  var hosts: String {
    let position = X509_get_ext_by_NID(pointer, NID_subject_alt_name, -1)
    guard position >= 0, let field = X509_get_ext(pointer, position) else { return "no host" }
    let text = try? PEM.written { X509V3_EXT_print($0, field, 0, 0) }
    return text.map { String(decoding: $0, as: UTF8.self) } ?? "no host"
  }

  /// The expiry time.
  var expiry: String {
    let text = try? PEM.written { ASN1_TIME_print($0, X509_get0_notAfter(pointer)) }
    return text.map { String(decoding: $0, as: UTF8.self) } ?? "an unknown time"
  }

  /// The expiry time in seconds since 1970.
  public var expirySeconds: Int64? { Self.seconds(X509_get0_notAfter(pointer)) }

  /// The seconds since 1970 in which its renewal is overdue: its last two weeks, but at most the last quarter of its life.
  /// Otherwise, a certificate that is renewed every day would always be overdue.
  package var finalSeconds: Range<Int64>? {
    guard let start = Self.seconds(X509_get0_notBefore(pointer)), let end = expirySeconds, start < end else {
      return nil
    }
    return end - min(14 * 86_400, (end - start) / 4)..<end
  }

  private static func seconds(_ field: UnsafePointer<ASN1_TIME>?) -> Int64? {
    var time = tm()
    guard ASN1_TIME_to_tm(field, &time) == 1 else { return nil }
    return Int64(timegm(&time))
  }

  /// Whether the certificate is for both servers and clients, as a node's must be. One for clients alone
  /// never belongs to a node.
  public var isForNodes: Bool {
    let purposes = X509_get_extended_key_usage(pointer)
    let needed = UInt32(XKU_SSL_SERVER | XKU_SSL_CLIENT)
    // Without the extension, all bits are set. A client's certificate may well lack it.
    return purposes != .max && purposes & needed == needed
  }

  /// Whether the certificate was issued for a host, which is a name or an IP address.
  public func covers(_ host: String) -> Bool {
    guard !Self.isAddress(host) else { return X509_check_ip_asc(pointer, host, 0) == 1 }
    return X509_check_host(pointer, host, 0, UInt32(X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS), nil) == 1
  }

  static func isAddress(_ host: String) -> Bool {
    host.contains(":") || host.utf8.allSatisfy { $0 == UInt8(ascii: ".") || (48...57).contains($0) }
  }

  func isEqual(to other: Certificate) -> Bool { X509_cmp(pointer, other.pointer) == 0 }

  var isSelfSigned: Bool {
    X509_NAME_cmp(X509_get_subject_name(pointer), X509_get_issuer_name(pointer)) == 0
  }

  /// The name of the subject, or else the hosts.
  public var description: String { commonName.isEmpty ? hosts : "'\(commonName)'" }

  /// The certificate in PEM format.
  var pem: Bytes { get throws(TLSError) { try PEM.written { PEM_write_bio_X509($0, pointer) } } }
}

/// A private key.
///
/// `@unchecked Sendable` because it never changes, and OpenSSL counts references atomically.
final class PrivateKey: @unchecked Sendable {
  let pointer: OpaquePointer

  init(owning pointer: OpaquePointer) { self.pointer = pointer }

  /// Generates a key on the curve P-256.
  init() throws(TLSError) {
    guard let pointer = raftnode_new_key() else { throw .ofLibrary("a key cannot be generated") }
    self.pointer = pointer
  }

  deinit { EVP_PKEY_free(pointer) }

  func fits(_ certificate: Certificate) -> Bool {
    defer { ERR_clear_error() }
    return X509_check_private_key(certificate.pointer, pointer) == 1
  }

  var pem: Bytes {
    get throws(TLSError) {
      try PEM.written { PEM_write_bio_PKCS8PrivateKey($0, pointer, nil, nil, 0, nil, nil) }
    }
  }
}

/// An error in a certificate, a key or a file that contains them.
public struct TLSError: Error, Hashable, Sendable, CustomStringConvertible {
  public let description: String

  /// Creates an error with a message.
  public init(_ description: String) { self.description = description }

  /// Creates an error for a failed call to OpenSSL.
  static func ofLibrary(_ what: String) -> TLSError {
    let number = ERR_peek_last_error()
    ERR_clear_error()
    let reason = ERR_reason_error_string(number).map { String(cString: $0) } ?? "no reason given"
    return TLSError("\(what): \(reason)")
  }
}

/// PEM text, which holds certificates and keys between lines of dashes.
enum PEM {
  struct Contents {
    var certificates: [Certificate]
    var key: PrivateKey?
    var lists: [RevocationList]
  }

  /// Parses everything in a text, or in a file in DER. Private keys are parsed only if requested.
  ///
  /// - Throws: ``TLSError`` if a part is damaged or a key is protected by a password.
  static func read(_ file: Bytes, withKey: Bool = true) throws(TLSError) -> Contents {
    // DER begins with a sequence, and the length of its length.
    if file.count > 2, file[0] == 0x30, (0x81...0x84).contains(file[1]) { return try read(binary: file) }
    // OpenSSL skips a part whose first line is indented, or follows the previous part without a line end.
    let lines = TextFile.lines(of: String(decoding: file, as: UTF8.self)).map { TextFile.trimmed($0) }.filter
    { !$0.isEmpty }
    let text = Bytes(
      (lines.joined(separator: "\n") + "\n").replacing("------BEGIN", with: "-\n-----BEGIN").utf8)
    return Contents(
      certificates: try parts(of: text) { PEM_read_bio_X509($0, nil, noPassword, nil) }
        .map { Certificate(owning: $0) },
      key: withKey ? try key(in: text) : nil,
      lists: try parts(of: text) { PEM_read_bio_X509_CRL($0, nil, noPassword, nil) }
        .map { RevocationList(owning: $0) })
  }

  /// Parses certificates or revocation lists in DER.
  private static func read(binary file: Bytes) throws(TLSError) -> Contents {
    func part(_ parse: (OpaquePointer) -> OpaquePointer?) throws(TLSError) -> [OpaquePointer] {
      let buffer = try buffer(holding: file)
      defer { BIO_free(buffer) }
      defer { ERR_clear_error() }
      var found: [OpaquePointer] = []
      while let part = parse(buffer) { found.append(part) }
      return found
    }
    let contents = Contents(
      certificates: try part { d2i_X509_bio($0, nil) }.map { Certificate(owning: $0) }, key: nil,
      lists: try part { d2i_X509_CRL_bio($0, nil) }.map { RevocationList(owning: $0) })
    guard contents.certificates.isEmpty, contents.lists.isEmpty else { return contents }
    throw TLSError(
      "it is binary, but not a certificate or revocation list; convert keys and PKCS #12 files to PEM")
  }

  private static func key(in text: Bytes) throws(TLSError) -> PrivateKey? {
    let lines = String(decoding: text, as: UTF8.self).split(whereSeparator: \.isNewline)
    let count = lines.count { $0.hasPrefix("-----BEGIN ") && $0.hasSuffix("PRIVATE KEY-----") }
    guard count <= 1 else { throw TLSError("it holds \(count) private keys") }
    guard count == 1 else { return nil }
    let buffer = try buffer(holding: text)
    defer { BIO_free(buffer) }
    guard let pointer = PEM_read_bio_PrivateKey(buffer, nil, noPassword, nil) else {
      throw .ofLibrary("its private key is damaged, or locked by a password")
    }
    ERR_clear_error()
    return PrivateKey(owning: pointer)
  }

  private static func buffer(holding text: Bytes) throws(TLSError) -> OpaquePointer {
    guard let buffer = BIO_new(BIO_s_mem()) else { throw .ofLibrary("out of memory") }
    _ = text.withUnsafeBytes { BIO_write(buffer, $0.baseAddress, Int32(clamping: $0.count)) }
    return buffer
  }

  private static func parts(
    of text: Bytes, _ next: (OpaquePointer) -> OpaquePointer?
  ) throws(TLSError) -> [OpaquePointer] {
    let buffer = try buffer(holding: text)
    defer { BIO_free(buffer) }
    ERR_clear_error()
    var found: [OpaquePointer] = []
    while let part = next(buffer) { found.append(part) }
    // At the end, OpenSSL reports that there is no further start line.
    guard ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE else {
      throw .ofLibrary("a certificate in it is damaged")
    }
    ERR_clear_error()
    return found
  }

  /// Returns the output of an OpenSSL function, which returns 1 on success.
  static func written(_ write: (OpaquePointer) -> Int32) throws(TLSError) -> Bytes {
    guard let buffer = BIO_new(BIO_s_mem()) else { throw .ofLibrary("out of memory") }
    defer { BIO_free(buffer) }
    guard write(buffer) == 1 else { throw .ofLibrary("a certificate or key cannot be written") }
    return buffer.takeAll()
  }
}

extension OpaquePointer {
  /// Removes and returns the contents of an OpenSSL buffer.
  func takeAll() -> Bytes {
    let count = BIO_ctrl_pending(self)
    guard count > 0 else { return [] }
    return Bytes(unsafeUninitializedCapacity: count) { bytes, filled in
      filled = max(0, Int(BIO_read(self, bytes.baseAddress, Int32(clamping: count))))
    }
  }
}

/// A list of certificates that an authority has revoked.
///
/// `@unchecked Sendable` because it is only read.
final class RevocationList: @unchecked Sendable {
  private let pointer: OpaquePointer

  init(owning pointer: OpaquePointer) { self.pointer = pointer }

  deinit { X509_CRL_free(pointer) }

  func names(_ certificate: Certificate) -> Bool {
    var entry: OpaquePointer?
    return X509_CRL_get0_by_cert(pointer, &entry, certificate.pointer) == 1
  }
}

/// Returns no password. Without this callback, OpenSSL would ask for one on the terminal.
private func noPassword(
  _ text: UnsafeMutablePointer<CChar>?, _ size: Int32, _ isWriting: Int32, _ context: UnsafeMutableRawPointer?
) -> Int32 { 0 }
