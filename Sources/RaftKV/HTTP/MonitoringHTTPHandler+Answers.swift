import RaftCore
import RaftServer
import RaftText
import RaftTransport

extension MonitoringHTTPHandler {
  func answer(_ request: HTTPRequest) {
    guard !replica.answerProbe(at: request.path, then: { [self] in send($0, to: request) }) else { return }
    logIn(request) { [self] login in
      let viewer = viewer(login)
      if let refusal = refusal(of: login) ?? refusalOfAddress(request, viewer) {
        return send(refusal, to: request)
      }
      if request.path == "/metrics", let refusal = viewer.refusalOfCluster {
        return send(refusal, to: request)
      }
      answer(request, for: viewer) { [self] in send($0, to: request) }
    }
  }

  private func answer(
    _ request: HTTPRequest, for viewer: StatusPageViewer, then send: @escaping (HTTPResponse) -> Void
  ) {
    switch request.path {
    // A browser asks for a password only after a 401, and while `default` is open, no other path has one.
    case "/login":
      send(viewer.isProven ? HTTPResponse(.ok, "ok") : HTTPResponse(.unauthorized, "log in with a password"))
    case "/metrics" where viewer.userPermissions.allows("dbsize"):
      // A scrape must get its answer even while a long command runs.
      context.namespaces.refresh(on: replica, age: 5_000, timeout: 200) { [self] in
        let figures = replica.knownFigures
        send(
          replica.page(at: request.path) { [self] in
            $0.write(context, figures: figures)
            $0.write(context.namespaces.rows(for: viewer.userPermissions, of: replica))
          })
      }
    case "/metrics":
      send(replica.page(at: request.path) { [self] in $0.write(context, figures: replica.knownFigures) })
    default: page.answer(request, for: viewer, of: replica, then: send)
    }
  }

  // MARK: - Users

  private func viewer(_ login: Login) -> StatusPageViewer {
    let entry = context.access.source?.users()?.entry(for: login)
    let isProven =
      !login.isAnonymous
      && (entry?.user.hasNoPassword == false || login == context.access.login(of: connection))
    return StatusPageViewer(
      login: login, userPermissions: entry?.userPermissions ?? .beforeLogin, isProven: isProven,
      seesData: isProven || page.showsKeysToAll)
  }

  /// Checks where a viewer without a password or a certificate comes from, and by which name it has called the node.
  private func refusalOfAddress(_ request: HTTPRequest, _ viewer: StatusPageViewer) -> HTTPResponse? {
    guard !viewer.isProven else { return nil }
    // A browser asks for a password after a 401, which helps only if there are users.
    let hasUsers = access.knownUsers.isTouched
    let status: HTTPStatus = hasUsers ? .unauthorized : .forbidden
    if viewer.login.isAnonymous, let refusal = access.refusal(ofAnonymous: connection, isForPage: true) {
      let (advice, isTransient) = report(refusal)
      return HTTPResponse(isTransient ? .unavailable : status, advice)
    }
    guard !replica.isAddressed(by: request) else { return nil }
    return HTTPResponse(status, HTTPResponse.foreignHost + (hasUsers ? ", or log in with a password" : ""))
  }

  /// Passes the login of a request to `body`, or answers that it has failed.
  private func logIn(_ request: HTTPRequest, then body: @escaping (Login) -> Void) {
    let access = context.access
    let own = access.login(of: connection)
    guard let field = request.authorization else { return body(own) }
    guard let credentials = Credentials(basic: field) else {
      return send(HTTPResponse(.unauthorized, "only basic authentication is supported"), to: request)
    }
    access.logIn(credentials, from: connection) { [self] result in
      if case .failure(let refusal) = result, refusal.isFailedAttempt {
        context.statistics.denials.note(
          .init(
            reason: "auth", context: "toplevel", object: "login", user: credentials.user,
            client: "addr=\(connection.remoteAddress) cmd=http", time: replica.loop.wallMilliseconds &* 1_000)
        )
      }
      switch result {
      case .success(let login):
        noteLogin(login)
        body(login)
      // Clients can't log in before the node knows the users. Without a key, any client may see why the node
      // isn't ready.
      case .failure(.notReady) where !access.needsKey(own),
        .failure(.unconfirmed) where !access.needsKey(own):
        body(own)
      case .failure(.notReady), .failure(.unconfirmed):
        send(HTTPResponse(.unavailable, "the node has not loaded the users yet"), to: request)
      case .failure(.busy): send(HTTPResponse(.unavailable, "too many logins are waiting"), to: request)
      case .failure(.wrong), .failure(.notNeeded), .failure(.moved):
        send(HTTPResponse(.unauthorized, "wrong user or password"), to: request)
      }
    }
  }

  /// Checks that the client has a valid login, if it needs one.
  private func refusal(of login: Login) -> HTTPResponse? {
    let access = context.access
    let required = HTTPResponse(.unauthorized, "log in as a user with the role monitor")
    guard !access.needsKey(login), !access.isOutdated(login) else { return required }
    guard let users = access.source?.users() else { return nil }
    return users.entry(for: login) == nil ? required : nil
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
