import RaftTransport

/// The TLS handshake and the login at the start of a connection. It uses no socket. Pass it the data received
/// from the node, and it returns the data to send.
struct BenchHandshake {
  /// The encryption; nil for plain text.
  let session: TLSSession?
  /// Whether the client can send requests.
  private(set) var isDone = false

  private let scanner: ReplyBoundaryScanner
  private let hasLogin: Bool
  /// The login request, until it's sent.
  private var login: [UInt8]?
  private var answer: [UInt8] = []

  init(_ plan: BenchPlan, host: String) {
    session = plan.security.map { TLSSession($0, .dialing(host: host)) }
    scanner = ReplyBoundaryScanner(wireProtocol: plan.wireProtocol)
    login = plan.login.map { BenchRequestEncoder.login(plan.wireProtocol, $0.user, $0.password) }
    hasLogin = login != nil
    isDone = session == nil && login == nil
  }

  /// Processes the data received from the node, and returns the data to send. The first call passes no data.
  ///
  /// - Throws: ``BenchError`` if the encryption can't be negotiated, or if the node rejects the login.
  mutating func next(_ received: [UInt8]) throws(BenchError) -> [UInt8] {
    guard let session else { return try logIn(received) }
    guard !session.isEstablished else {
      let plain = received.withUnsafeBytes { session.read($0) }
      try check(session)
      return session.write(try logIn(plain))
    }
    received.withUnsafeBytes { session.feed($0) }
    session.shakeHands()
    try check(session)
    guard session.isEstablished else { return session.takeOutput() }
    return session.takeOutput() + session.write(try logIn([]))
  }

  private func check(_ session: TLSSession) throws(BenchError) {
    if let failure = session.failure { throw BenchError(failure) }
  }

  /// Sends the login, if there is one, and waits for the answer.
  private mutating func logIn(_ received: [UInt8]) throws(BenchError) -> [UInt8] {
    guard hasLogin else {
      isDone = true
      return []
    }
    if let request = login {
      login = nil
      return request
    }
    answer += received
    let (finding, text) = answer.withUnsafeBytes { bytes in
      let finding = scanner.next(in: bytes, from: 0)
      guard case .answer(_, true) = finding else { return (finding, "") }
      return (finding, scanner.failure(in: bytes).text)
    }
    switch finding {
    case .answer(_, true): throw BenchError("it refuses the login: \(text)")
    case .foreign: throw BenchError("it does not answer a login; another --protocol may help")
    case .answer: isDone = true
    case .incomplete: break
    }
    return []
  }
}
