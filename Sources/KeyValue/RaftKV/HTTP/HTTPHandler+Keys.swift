import RaftCore
import RaftServer
import RaftText
import RaftTransport

// The way of a request for keys: its sender, its login, its route, its body, and its operation.

extension HTTPHandler {
  func admit(forKeys request: HTTPRequest) {
    if let reason = request.crossSiteRefusal(allowsLinks: false) {
      return send(KeyAPIError("cross_site", reason).response)
    }
    let edition = access.edition
    if let admitted, admitted.edition == edition, admitted.host.elementsEqual(request.host),
      Self.areEqual(admitted.authorization, request[.authorization]),
      admitted.isProven || !request.mayBeForwarded
    {
      return route(request)
    }
    logIn(request) { [self] result in
      if case .failure(let refusal) = result { return send(KeyAPIError(RequestRefusal(refusal)).response) }
      let viewer = viewer(login)
      if let (status, reason) = refusalOfHost(request, viewer) {
        return send(KeyAPIError(status == .unauthorized ? "login_required" : "cross_site", reason).response)
      }
      // A proxy that was set up for the metrics would otherwise publish the keys, because it calls from a trusted address.
      guard viewer.isProven || !request.mayBeForwarded else {
        let reason = "a request for keys needs a login if it comes through a proxy, or in HTTP/1.0"
        return send(KeyAPIError("login_required", reason).response)
      }
      admitted = (request[.authorization].map { Bytes($0) }, Bytes(request.host), edition, viewer.isProven)
      route(request)
      pump()
    }
  }

  /// Compares in constant time, because a proxy may send the requests of several people on one connection.
  private static func areEqual(_ one: Bytes?, _ other: ArraySlice<UInt8>?) -> Bool {
    guard let one, let other else { return one == nil && other == nil }
    return one.count == other.count && zip(one, other).reduce(0) { $0 | ($1.0 ^ $1.1) } == 0
  }

  private func route(_ request: HTTPRequest) {
    guard let route = KeyRoute.route(of: request) else { return send(KeyRoute.response(toUnrouted: request)) }
    // An operation is checked when it starts. These two are checked now, so that a stranger can't make the node hold a body.
    let awaitsBody = request.hasBody && parser.heldBytes < request.bodyLength ?? .max
    if awaitsBody || route.action == .describe, !mayPause {
      let refusal =
        accessRefusal(as: login).map(error(for:))
        ?? RequestRefusal(.loginRequired, RequestRefusal.loginRequired)
      return send(KeyAPIError(refusal).response)
    }
    do throws(KeyAPIError) { reader = try KeyRequestReader(request, route, options: client.options) } catch {
      return send(error.response)
    }
    guard route.action != .describe else {
      return send(HTTPResponse(.ok, type: "application/yaml", body: PackageResources.openapi_yaml))
    }
    if request.expectsContinue, awaitsBody { connection.write(Bytes("HTTP/1.1 100 Continue\r\n\r\n".utf8)) }
    phase = .readingBody
  }

  /// Takes a part of the body, and starts the request after the last one.
  func read(body part: Bytes) {
    do throws(KeyAPIError) {
      if !part.isEmpty { try reader?.append(part) }
      guard !parser.isInBody else { return }
      keyExchange = try reader?.finish(options: client.options)
    } catch {
      return send(error.response)
    }
    (phase, reader) = (.busy, nil)
    if let operation = keyExchange?.firstOperation { submit(operation) }
  }

  func submit(_ operation: ClientOperation) {
    if let template = keyExchange?.template { client.submit(JSONRequest(operation, answeredBy: template)) }
  }

  /// Sends the head of a watch's response, and its first event.
  func beginEvents(with line: Bytes) {
    guard let request else { return }
    var stream = ServerSentEvents(isChunked: !request.isVersion10)
    conclude(with: stream.head)
    guard !request.isHead else { return client.endWatches() }
    connection.write(stream.events(for: line))
    (phase, events) = (.streaming, stream)
  }

  // MARK: - Logging in

  /// Makes the user of a request the connection's ``login``, unless the result is a failure. It is then that of the certificate,
  /// or none. Each request has its own, because a proxy may send those of several people on one connection.
  func logIn(_ request: HTTPRequest, then body: @escaping (Result<Void, LoginRefusal>) -> Void) {
    (admitted, login) = (nil, access.login(of: connection))
    guard let field = request[.authorization] else { return body(.success(())) }
    guard let credentials = Credentials(basic: Bytes(field)) else {
      return send(KeyAPIError(.loginRequired, "only basic authentication is supported").response)
    }
    access.logIn(credentials, from: connection) { [self] result in
      if case .failure(let refusal) = result { noteLogin(of: credentials, failingWith: refusal) }
      guard !isOver else { return }
      if case .success(let proven) = result {
        login = proven
        noteLogin(proven)
      }
      body(result.map { _ in })
    }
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
