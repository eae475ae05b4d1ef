import RaftCore
import RaftSystem
import RaftTransport

/// A connection to a server. It blocks, so use it on a separate thread.
final class HTTPConnection {
  /// The timeouts in seconds. `connecting` applies to the attempt to connect, and `silence` to a server that
  /// sends or accepts nothing.
  struct WaitTimeouts {
    var connecting = 10
    var silence = 60
  }

  private let endpoint: HTTPEndpoint
  private let stream: BlockingStream
  /// The proxy, unless there is none or it only passes on encrypted bytes.
  private let forwarder: HTTPProxy?
  /// Whether another request can be sent.
  private(set) var isUsable = true

  /// Connects to a server.
  ///
  /// - Throws: ``BackupError`` if the server cannot be reached or cannot prove its identity.
  init(
    to endpoint: HTTPEndpoint, through proxy: HTTPProxy? = nil, trusting authorities: String?,
    _ patience: WaitTimeouts = WaitTimeouts()
  ) throws(BackupError) {
    self.endpoint = endpoint
    forwarder = endpoint.isEncrypted ? nil : proxy
    let first = proxy?.endpoint ?? endpoint
    do {
      stream = try BlockingStream(
        host: first.host, port: first.port, .each(milliseconds: patience.connecting * 1_000))
    } catch {
      let failure = Self.explain(error, at: first, patience)
      throw proxy == nil ? failure : BackupError("the proxy \(failure)", isPassing: true)
    }
    stream.patience = .each(milliseconds: patience.silence * 1_000)
    if let proxy, proxy.endpoint.isEncrypted { try encrypt(with: proxy.endpoint.host, trusting: authorities) }
    guard endpoint.isEncrypted else { return }
    if let proxy { try tunnel(through: proxy) }
    try encrypt(with: endpoint.host, trusting: authorities)
  }

  private func encrypt(with host: String, trusting authorities: String?) throws(BackupError) {
    guard let context = try? TLSContext(webAuthorities: authorities) else {
      throw BackupError(
        authorities.map { "AWS_CA_BUNDLE is '\($0)', which holds no certificates that can be read" }
          ?? "TLS is not available")
    }
    do { try stream.encrypt(with: TLSSession(context, .visiting(host: host))) } catch {
      throw Self.explain(error, at: endpoint)
    }
  }

  /// Asks a proxy to pass on all further bytes.
  private func tunnel(through proxy: HTTPProxy) throws(BackupError) {
    try write(Self.head("CONNECT", endpoint.hostAndPort, [("host", endpoint.hostAndPort)], for: proxy))
    var parser = HTTPResponseParser(isHeadRequest: true)
    while !parser.isComplete {
      let bytes = try read()
      guard !bytes.isEmpty else {
        throw BackupError("\(endpoint): the proxy \(proxy.endpoint) closed the connection", isPassing: true)
      }
      _ = try parser.take(bytes)
    }
    let status = parser.head.status
    guard (200...299).contains(status) else {
      throw BackupError(
        "the proxy \(proxy.endpoint) answered \(status) when asked for \(endpoint)"
          + (status == 407 ? ". It needs a login: HTTPS_PROXY=http://USER:PASSWORD@HOST:PORT" : ""),
        isPassing: status >= 500, status: status)
    }
  }

  private static func head(
    _ method: String, _ target: String, _ fields: [(String, String)], for proxy: HTTPProxy?
  ) -> Bytes {
    let lines = (fields + (proxy?.login.map { [("proxy-authorization", $0)] } ?? [])).map {
      "\($0): \($1)\r\n"
    }
    return Bytes("\(method) \(target) HTTP/1.1\r\n\(lines.joined())\r\n".utf8)
  }

  // MARK: - Requests

  /// Sends a request and reads the complete response.
  ///
  /// - Parameters:
  ///   - target: The encoded path and query.
  ///   - fields: The header fields besides the host and the length.
  ///   - take: Receives the body of the response chunk by chunk.
  func exchange(
    _ method: String, _ target: String, _ fields: [(String, String)], _ body: UnsafeRawBufferPointer,
    _ take: (HTTPResponseHead, Bytes) throws(BackupError) -> Void
  ) throws(BackupError) -> HTTPResponseHead {
    isUsable = false
    var failure: BackupError?
    do throws(BackupError) {
      let length = ["GET", "HEAD", "DELETE"].contains(method) ? [] : [("content-length", "\(body.count)")]
      try write(
        Self.head(
          method, forwarder == nil ? target : "\(endpoint)\(target)",
          [("host", endpoint.authority)] + fields + length, for: forwarder))
      var start = 0
      while start < body.count {
        let end = min(start + Self.chunkBytes, body.count)
        try write(Bytes(UnsafeRawBufferPointer(rebasing: body[start..<end])))
        start = end
      }
    } catch {
      // A server that rejects a body sends its response before it closes the connection.
      failure = error
    }
    var parser = HTTPResponseParser(isHeadRequest: method == "HEAD")
    while !parser.isComplete {
      let bytes: Bytes
      do throws(BackupError) { bytes = try read() } catch { throw failure ?? error }
      guard !bytes.isEmpty else {
        if let failure, !parser.hasHead { throw failure }
        try parser.inputEnded()
        break
      }
      let content = try parser.take(bytes)
      if !content.isEmpty { try take(parser.head, content) }
    }
    isUsable = parser.keepsConnection && failure == nil
    return parser.head
  }

  // MARK: - Bytes

  private static let chunkBytes = 64 << 10

  private func write(_ bytes: Bytes) throws(BackupError) {
    do { try stream.write(bytes) } catch { throw Self.explain(error, at: endpoint) }
  }

  /// Returns the next bytes from the server, or none at the end.
  private func read() throws(BackupError) -> Bytes {
    do { return try stream.read() } catch { throw Self.explain(error, at: endpoint) }
  }

  private static func explain(
    _ failure: BlockingStream.Failure, at endpoint: HTTPEndpoint, _ patience: WaitTimeouts = WaitTimeouts()
  ) -> BackupError {
    if case .notSecure(let session) = failure, let host = session.host, let reason = session.distrust {
      return BackupError(
        "the certificate of \(host) is not trusted: \(reason). To trust "
          + "another certificate authority, set AWS_CA_BUNDLE")
    }
    let text =
      switch failure {
      case .noAddress(let reason): "\(endpoint.host) cannot be resolved: \(reason)"
      case .noConnection(ETIMEDOUT):
        "\(endpoint) cannot be reached: no connection within \(patience.connecting) s"
      case .noConnection(let number): "\(endpoint) cannot be reached: \(systemReason(number))"
      case .silent(let isSending): "\(endpoint): \(isSending ? "it takes nothing" : "it does not answer")"
      case .broken(let number): "\(endpoint): the connection broke: \(systemReason(number))"
      case .closedInHandshake: "\(endpoint): it closed the connection during the handshake"
      case .cut: "\(endpoint): the connection was closed unexpectedly"
      case .notSecure(let session):
        "the TLS connection to \(session.host ?? "") failed: \(session.failure ?? "")"
      }
    return BackupError(text, isPassing: true)
  }
}
