import RaftCore
import RaftServer
import RaftTransport

extension HTTPClientHandler {
  func answer(_ request: HTTPRequest) {
    guard !replica.answerProbe(at: request.path, then: { [self] in send($0, to: request) }) else { return }
    admit(request) { [self] refusal in
      send(refusal ?? replica.page(at: request.path, clients: writeMetrics), to: request)
    }
  }

  private func writeMetrics(into text: inout MetricsText) {
    var figures: KeyspaceFigures?
    replica.read(.figures, .stale, within: nil) { answer in
      if case .success(.figures(let known)) = answer { figures = known }
    }
    text.write(context, figures: figures)
  }

  // MARK: - Users

  /// Checks whether the client may see the state of the cluster. Users need the right to `INFO`, which every
  /// role has.
  private func admit(_ request: HTTPRequest, then handler: @escaping (_ refusal: HTTPResponse?) -> Void) {
    let access = context.access
    let own = access.login(of: connection)
    guard let field = request.authorization else { return handler(refusal(of: own)) }
    guard let credentials = Credentials(basic: field) else {
      return handler(HTTPResponse(.unauthorized, "only basic authentication is known"))
    }
    access.logIn(credentials, from: connection.origin) { [self] result in
      if case .failure(let refusal) = result, refusal.isFailedAttempt {
        context.statistics.denials.note(
          .init(
            reason: "auth", context: "toplevel", object: "login", user: credentials.user,
            client: "addr=\(connection.remoteAddress) cmd=http", time: replica.proposalTime &* 1_000))
      }
      switch result {
      case .success(let login): handler(refusal(of: login))
      // Clients can't log in before the node knows the users. Without a key, any client may see why the node
      // isn't ready.
      case .failure(.notReady) where !access.needsKey(own),
        .failure(.unconfirmed) where !access.needsKey(own):
        handler(refusal(of: own))
      case .failure(.notReady), .failure(.unconfirmed):
        handler(HTTPResponse(.unavailable, "the node does not know the users yet"))
      case .failure(.busy): handler(HTTPResponse(.unavailable, "too many logins are waiting"))
      case .failure(.wrong), .failure(.notNeeded):
        handler(HTTPResponse(.unauthorized, "wrong user or password"))
      }
    }
  }

  private func refusal(of login: Login) -> HTTPResponse? {
    let access = context.access
    let required = HTTPResponse(.unauthorized, "log in as a user with the role monitor")
    guard !access.needsKey(login) else { return required }
    guard let users = access.source?.users() else { return nil }
    guard let entry = users.entry(for: login) else { return required }
    return entry.rights.allows("info") ? nil : HTTPResponse(.forbidden, "this user may not run INFO")
  }
}

extension Credentials {
  /// Reads an `Authorization` header. Returns nil if it isn't valid basic authentication.
  init?(basic field: Bytes) {
    let scheme = field.prefix { $0 != UInt8(ascii: " ") }
    guard String(decoding: scheme, as: UTF8.self).lowercased() == "basic" else { return nil }
    let text = field[scheme.endIndex...].drop { $0 == UInt8(ascii: " ") }
    guard let pair = Bytes(base64: text), let colon = pair.firstIndex(of: UInt8(ascii: ":")) else {
      return nil
    }
    self.init(user: Bytes(pair[..<colon]), password: Bytes(pair[(colon + 1)...]))
  }
}
