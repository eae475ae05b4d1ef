import RaftCOpenSSL
import RaftCore

/// The encryption of a connection to a server. The server's certificate must be signed by a public authority,
/// or by one in a given file.
final class TLSClient {
  private let context: OpaquePointer
  private let session: OpaquePointer
  private let input: OpaquePointer
  private let output: OpaquePointer
  private let host: String
  /// Whether the server has announced that it will send nothing more.
  private(set) var hasEnded = false

  /// Creates a session.
  ///
  /// - Parameters:
  ///   - host: The name or address that the certificate must cover.
  ///   - authorities: A file with the trusted authorities, or nil to use those of the system.
  init(host: String, trusting authorities: String?) throws(BackupError) {
    guard let context = SSL_CTX_new(TLS_client_method()) else { throw BackupError("TLS is not available") }
    // OpenSSL counts references, so the session keeps its context alive.
    guard let session = SSL_new(context), let input = BIO_new(BIO_s_mem()), let output = BIO_new(BIO_s_mem())
    else {
      SSL_CTX_free(context)
      throw BackupError("there is no memory for an encrypted connection", isPassing: true)
    }
    SSL_set_bio(session, input, output)
    (self.context, self.session, self.input, self.output, self.host) = (context, session, input, output, host)
    if let authorities {
      guard SSL_CTX_load_verify_locations(context, authorities, nil) == 1 else {
        ERR_clear_error()
        throw BackupError("AWS_CA_BUNDLE is '\(authorities)', which holds no certificates that can be read")
      }
    } else {
      SSL_CTX_set_default_verify_paths(context)
    }
    SSL_set_connect_state(session)
    SSL_set_verify(session, SSL_VERIFY_PEER, nil)
    let expected = SSL_get0_param(session)
    if X509_VERIFY_PARAM_set1_ip_asc(expected, host) != 1 {
      ERR_clear_error()
      X509_VERIFY_PARAM_set1_host(expected, host, 0)
      var name = Array(host.utf8CString)
      SSL_ctrl(session, SSL_CTRL_SET_TLSEXT_HOSTNAME, Int(TLSEXT_NAMETYPE_host_name), &name)
    }
  }

  deinit {
    SSL_free(session)
    SSL_CTX_free(context)
  }

  /// Adds received bytes.
  func feed(_ bytes: Bytes) { BIO_write(input, bytes, Int32(clamping: bytes.count)) }

  /// Continues the handshake. Returns whether it is complete.
  func shakeHands() throws(BackupError) -> Bool {
    ERR_clear_error()
    let status = SSL_do_handshake(session)
    guard status != 1 else { return true }
    guard SSL_get_error(session, status) == SSL_ERROR_WANT_READ else { throw failure }
    return false
  }

  private var failure: BackupError {
    defer { ERR_clear_error() }
    let verdict = SSL_get_verify_result(session)
    guard verdict == Int(X509_V_OK) else {
      let text = X509_verify_cert_error_string(verdict).map { String(cString: $0) } ?? "error \(verdict)"
      return BackupError(
        "the certificate of \(host) is not trusted: \(text). AWS_CA_BUNDLE names another authority")
    }
    let text = ERR_reason_error_string(ERR_peek_error()).map { String(cString: $0) }
    return BackupError("no encryption with \(host): \(text ?? "the connection is broken")", isPassing: true)
  }

  func write(_ bytes: Bytes) throws(BackupError) {
    guard !bytes.isEmpty else { return }
    ERR_clear_error()
    guard SSL_write(session, bytes, Int32(clamping: bytes.count)) > 0 else { throw failure }
  }

  /// Returns decrypted data, or nothing if more bytes must arrive first.
  func read() throws(BackupError) -> Bytes {
    ERR_clear_error()
    var count: Int32 = 0
    let bytes = Bytes(unsafeUninitializedCapacity: 16 << 10) { buffer, filled in
      count = SSL_read(session, buffer.baseAddress, Int32(buffer.count))
      filled = max(0, Int(count))
    }
    guard count <= 0 else { return bytes }
    switch SSL_get_error(session, count) {
    case SSL_ERROR_WANT_READ: break
    case SSL_ERROR_ZERO_RETURN: hasEnded = true
    default: throw failure
    }
    return []
  }

  /// Removes and returns the bytes to send.
  func takeOutput() -> Bytes {
    let count = BIO_ctrl_pending(output)
    guard count > 0 else { return [] }
    return Bytes(unsafeUninitializedCapacity: count) { bytes, filled in
      filled = max(0, Int(BIO_read(output, bytes.baseAddress, Int32(clamping: count))))
    }
  }
}
