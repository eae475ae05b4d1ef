import RaftCore
import RaftServer
import RaftTransport

extension HTTPHandler {
  func answer(forPage request: HTTPRequest) {
    connection.stayAsOperator()
    guard !replica.answerWithoutLogin(request, then: send) else { return }
    logIn(request) { [self] result in
      if case .failure(let failure) = result, let refusal = refusal(after: failure) { return send(refusal) }
      let viewer = viewer(login)
      if let refusal = refusal(of: login) ?? refusalOfAddress(request, viewer) { return send(refusal) }
      if request.path == "/metrics", let refusal = viewer.refusalOfCluster { return send(refusal) }
      answer(request, for: viewer, then: send)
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

  func viewer(_ login: Login) -> StatusPageViewer {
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
    if viewer.login.isAnonymous, let refusal = access.refusal(ofAnonymous: connection, isForPage: true) {
      let (advice, isTransient) = report(refusal)
      return HTTPResponse(isTransient ? .unavailable : statusWithoutLogin, advice)
    }
    return refusalOfHost(request, viewer).map { HTTPResponse($0, $1) }
  }

  /// Checks by which name a viewer without a password or a certificate has called the node.
  func refusalOfHost(_ request: HTTPRequest, _ viewer: StatusPageViewer) -> (HTTPStatus, String)? {
    guard !viewer.isProven, !replica.isAddressed(by: request) else { return nil }
    let status = statusWithoutLogin
    return (status, HTTPResponse.foreignHost + (status == .unauthorized ? ", or log in with a password" : ""))
  }

  /// A browser asks for a password after a 401, which helps only if there are users.
  private var statusWithoutLogin: HTTPStatus { access.knownUsers.isTouched ? .unauthorized : .forbidden }

  /// Returns the answer to a login that has failed; nil if the client is served without it.
  private func refusal(after failure: LoginRefusal) -> HTTPResponse? {
    switch failure {
    // Clients can't log in before the node knows the users. Without a key, any client may see why the node isn't ready.
    case .notReady, .unconfirmed:
      access.needsKey(login) ? HTTPResponse(.unavailable, "the node has not loaded the users yet") : nil
    case .busy: HTTPResponse(.unavailable, "too many logins are waiting")
    case .wrong, .notNeeded, .moved: HTTPResponse(.unauthorized, "wrong user or password")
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
