import RaftCOpenSSL
import RaftCore
import RaftSystem

/// A connection to a server. It blocks, so use it on a separate thread.
final class HTTPConnection {
  /// The timeouts in seconds. `connecting` applies to the attempt to connect, and `silence` to a server that
  /// sends or accepts nothing.
  struct Patience {
    var connecting = 10
    var silence = 60
  }

  private let endpoint: HTTPEndpoint
  private let descriptor: Int32
  /// The proxy, unless there is none or it only passes on encrypted bytes.
  private let forwarder: HTTPProxy?
  /// The encryption with the proxy and with the server, as far as they use it, in this order.
  private var layers: [TLSClient] = []
  /// Whether another request can be sent.
  private(set) var isUsable = true

  /// Connects to a server.
  ///
  /// - Throws: ``BackupError`` if the server cannot be reached or cannot prove its identity.
  init(
    to endpoint: HTTPEndpoint, through proxy: HTTPProxy? = nil, trusting authorities: String?,
    _ patience: Patience = Patience()
  ) throws(BackupError) {
    self.endpoint = endpoint
    forwarder = endpoint.isEncrypted ? nil : proxy
    do throws(BackupError) {
      descriptor = try Self.connect(to: proxy?.endpoint ?? endpoint, patience)
    } catch {
      throw proxy == nil ? error : BackupError("the proxy \(error)", isPassing: true)
    }
    if let proxy, proxy.endpoint.isEncrypted { try encrypt(with: proxy.endpoint.host, trusting: authorities) }
    guard endpoint.isEncrypted else { return }
    if let proxy { try tunnel(through: proxy) }
    try encrypt(with: endpoint.host, trusting: authorities)
  }

  private func encrypt(with host: String, trusting authorities: String?) throws(BackupError) {
    let client = try TLSClient(host: host, trusting: authorities)
    while try !client.shakeHands() {
      try write(client.takeOutput())
      let answer = try read(layers[...])
      guard !answer.isEmpty else { throw broken("it closed the connection during the handshake") }
      client.feed(answer)
    }
    try write(client.takeOutput())
    layers.append(client)
  }

  /// Asks a proxy to pass on all further bytes.
  private func tunnel(through proxy: HTTPProxy) throws(BackupError) {
    try write(Self.head("CONNECT", endpoint.hostAndPort, [("host", endpoint.hostAndPort)], for: proxy))
    var parser = HTTPAnswerParser(isHeadRequest: true)
    while !parser.isComplete {
      let bytes = try read(layers[...])
      guard !bytes.isEmpty else { throw broken("the proxy \(proxy.endpoint) closed the connection") }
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

  deinit { close(descriptor) }

  private func broken(_ reason: String) -> BackupError {
    BackupError("\(endpoint): \(reason)", isPassing: true)
  }

  // MARK: - Requests

  /// Sends a request and reads the complete response.
  ///
  /// - Parameters:
  ///   - target: The encoded path and query.
  ///   - fields: The header fields besides the host and the length.
  ///   - take: Receives the body of the response piece by piece.
  func exchange(
    _ method: String, _ target: String, _ fields: [(String, String)], _ body: UnsafeRawBufferPointer,
    _ take: (HTTPAnswerHead, Bytes) throws(BackupError) -> Void
  ) throws(BackupError) -> HTTPAnswerHead {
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
        let end = min(start + Self.pieceBytes, body.count)
        try write(Bytes(UnsafeRawBufferPointer(rebasing: body[start..<end])))
        start = end
      }
    } catch {
      // A server that rejects a body sends its response before it closes the connection.
      failure = error
    }
    var parser = HTTPAnswerParser(isHeadRequest: method == "HEAD")
    while !parser.isComplete {
      let bytes: Bytes
      do throws(BackupError) { bytes = try read(layers[...]) } catch { throw failure ?? error }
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

  private static let pieceBytes = 64 << 10

  private func write(_ bytes: Bytes) throws(BackupError) {
    var bytes = bytes
    for layer in layers.reversed() {
      try layer.write(bytes)
      bytes = layer.takeOutput()
    }
    try send(bytes)
  }

  /// Returns the next bytes from the server, or none at the end.
  private func read(_ layers: ArraySlice<TLSClient>) throws(BackupError) -> Bytes {
    guard let encryption = layers.last else { return try receive() }
    while true {
      let plain = try encryption.read()
      if !plain.isEmpty || encryption.hasEnded { return plain }
      let sealed = try read(layers.dropLast())
      // Without the message that ends the encryption, an attacker may have truncated the response.
      guard !sealed.isEmpty else { throw broken("the connection was cut") }
      encryption.feed(sealed)
    }
  }

  private func send(_ bytes: Bytes) throws(BackupError) {
    var sent = 0
    while sent < bytes.count {
      let count = bytes[sent...].withUnsafeBytes {
        SystemSocket.offer($0, to: descriptor)
      }
      if count < 0, errno == EINTR { continue }
      guard count > 0 else {
        throw broken(errno == EAGAIN ? "it takes nothing" : "the connection broke: \(Self.reason(errno))")
      }
      sent += count
    }
  }

  private func receive() throws(BackupError) -> Bytes {
    while true {
      var count = 0
      let bytes = Bytes(unsafeUninitializedCapacity: Self.pieceBytes) { buffer, filled in
        count = recv(descriptor, buffer.baseAddress, buffer.count, 0)
        filled = max(0, count)
      }
      guard count < 0 else { return bytes }
      if errno == EINTR { continue }
      throw broken(errno == EAGAIN ? "it does not answer" : "the connection broke: \(Self.reason(errno))")
    }
  }

  // MARK: - Connecting

  private static func connect(to endpoint: HTTPEndpoint, _ patience: Patience) throws(BackupError) -> Int32 {
    var hints = addrinfo()
    hints.ai_socktype = SystemSocket.stream
    var found: UnsafeMutablePointer<addrinfo>?
    let status = getaddrinfo(endpoint.host, "\(endpoint.port)", &hints, &found)
    guard status == 0, let first = found else {
      throw BackupError(
        "\(endpoint.host) has no address: \(String(cString: gai_strerror(status)))", isPassing: true)
    }
    defer { freeaddrinfo(found) }
    var reason = "no address"
    for candidate in sequence(first: first, next: { $0.pointee.ai_next }) {
      let descriptor = SystemSocket.make(family: candidate.pointee.ai_family, isBlocking: true)
      guard descriptor >= 0 else {
        reason = Self.reason(errno)
        continue
      }
      // On Linux, the timeout for sending also applies to connecting.
      limit(descriptor, SO_SNDTIMEO, patience.connecting)
      if RaftSystem.connect(descriptor, candidate.pointee.ai_addr, candidate.pointee.ai_addrlen) == 0 {
        limit(descriptor, SO_SNDTIMEO, patience.silence)
        limit(descriptor, SO_RCVTIMEO, patience.silence)
        var isOn: Int32 = 1
        setsockopt(descriptor, Int32(IPPROTO_TCP), TCP_NODELAY, &isOn, socklen_t(MemoryLayout<Int32>.size))
        return descriptor
      }
      reason =
        errno == EINPROGRESS || errno == EAGAIN
        ? "no connection within \(patience.connecting) s" : Self.reason(errno)
      close(descriptor)
    }
    throw BackupError("\(endpoint) cannot be reached: \(reason)", isPassing: true)
  }

  private static func limit(_ descriptor: Int32, _ option: Int32, _ seconds: Int) {
    var time = timeval(tv_sec: seconds, tv_usec: 0)
    setsockopt(descriptor, SOL_SOCKET, option, &time, socklen_t(MemoryLayout<timeval>.size))
  }

  private static func reason(_ number: Int32) -> String { systemReason(number) }
}
