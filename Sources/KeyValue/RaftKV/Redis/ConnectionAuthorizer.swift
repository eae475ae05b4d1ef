import RaftCore
import RaftServer

/// Logs a client in, and checks its permissions for commands that touch no data. The state machine checks access to data.
final class ConnectionAuthorizer {
  let statistics: ClientStatistics
  /// The users, if requests need checks.
  var users: UserTable? {
    didSet { userPermissions = currentPermissions }
  }
  var login = Login.anonymous {
    didSet { (userPermissions, edition) = (currentPermissions, nil) }
  }
  /// Whether the connection isn't served without a login. `RESET` ends a login in the middle of a pipeline, before the shell can
  /// replace ``users``.
  var refusesAnonymous = false
  /// The ``ClientAuthenticator/edition`` of ``users``; nil if they weren't set for this login.
  var edition: Int?
  /// The permissions of the login, if requests need checks.
  private var userPermissions: UserPermissions?
  /// Whether the node knows the latest users; nil until it has tried to find out for the current request.
  var isCurrent: Bool?
  /// The client's description for `ACL LOG`, and the time, while its password is checked.
  var loginNote: (client: String, time: UInt64)?

  init(statistics: ClientStatistics) { self.statistics = statistics }

  private var currentPermissions: UserPermissions? {
    refusesAnonymous && login.isAnonymous ? .beforeLogin : users?.userPermissions(of: login)
  }

  /// Whether the client belongs to a user, as far as this node knows.
  var isLoggedIn: Bool { userPermissions?.needsLogin != true }

  /// Whether the client has less than the rules of `default`, because the cluster has an admin.
  var isGuest: Bool { userPermissions?.isGuest == true }

  /// Whether the user may send a command, whatever its words are.
  func allowsAnyRequest(for info: CommandInfo) -> Bool {
    userPermissions?.allowsAnyRequest(for: info) ?? true
  }

  /// Returns the reason why the user has no permission to send a request. Returns nil if it's allowed, as far as
  /// this node knows.
  func denial(of request: Words, _ info: CommandInfo, in namespace: Bytes) -> PermissionDenial? {
    guard let userPermissions, !info.needsNoLogin,
      info.accepts(argumentCount: request.count)
    else { return nil }
    let denial = userPermissions.denial(of: request, info, in: namespace)
    if denial == nil, info.touchedState == .functions, !info.subcommands.isEmpty {
      return userPermissions.denial(ofFunctions: info.part(for: request))
    }
    guard case .channel? = denial, info.name == "subscribe" || info.name == "psubscribe", request.count <= 32
    else { return denial }
    let isForLeaders = request.dropFirst().allSatisfy {
      SentinelChannels.admit($0, isPattern: info.name == "psubscribe", with: userPermissions)
    }
    return isForLeaders ? nil : denial
  }

  /// Whether a denial may be out of date, so that the client should try again. Libraries give up a connection whose
  /// handshake gets that advice, so it's only for commands on data.
  func doubtsDenial(of info: CommandInfo) -> Bool { isCurrent == false && !info.isConnection }

  /// Records a rejected request for `ACL LOG`.
  func note(
    _ denial: PermissionDenial, of name: String, by client: ClientDescription, isQueued: Bool, at time: UInt64
  ) {
    let object: String =
      switch denial {
      case .key(let text), .channel(let text): String(decoding: text, as: UTF8.self)
      default: name
      }
    statistics.denials.note(
      .init(
        reason: denial.reason, context: isQueued ? "multi" : "toplevel", object: object, user: client.user,
        client: client.line, time: time))
  }

  // MARK: - Logging in

  /// Returns the operation that AUTH, HELLO, or ACL needs, or nil if the request can be answered at once.
  func operation(for request: Words, _ name: String) -> AuthOrACLOperation? {
    let credentials: Credentials
    switch (name, request.count) {
    case ("acl", _): return ACLCommand.operation(for: request)
    case ("auth", 2):
      credentials = Credentials(user: User.defaultName, password: request[1], isPasswordAlone: true)
    case ("auth", 3): credentials = Credentials(user: request[1], password: request[2])
    default:
      guard let found = self.credentials(inHello: request) else { return nil }
      credentials = found
    }
    return .logIn(credentials)
  }

  /// Returns the position of AUTH among the options of HELLO. Returns nil if it's missing, or if HELLO fails
  /// anyway.
  private func placeOfCredentials(inHello request: Words) -> Int? {
    guard request.count > 4, request[0].lowered == "hello", ["2", "3"].contains(request[1].keyword)
    else {
      return nil
    }
    var place: Int?
    var position = 2
    while position < request.count {
      switch request[position].lowered {
      case "auth" where position + 2 < request.count:
        place = position
        position += 3
      case "setname" where position + 1 < request.count: position += 2
      default: return nil
      }
    }
    return place
  }

  func credentials(inHello request: Words) -> Credentials? {
    placeOfCredentials(inHello: request).map {
      Credentials(user: request[$0 + 1], password: request[$0 + 2])
    }
  }

  /// Whether a request needs a password check before it can be answered. AUTH as `default` can be part of a
  /// transaction if `default` accepts any password.
  func needsPassword(_ request: Words, _ name: String, _ session: RESPSession) -> Bool {
    guard name == "auth" else { return credentials(inHello: request) != nil }
    return users != nil || !session.login.isAnonymous || request.count != 3 || request[1] != User.defaultName
  }

  /// Handles the result of an operation, and answers the request unless the operation has failed.
  ///
  /// - Returns: The request, or the rest of it, if it needs another look.
  func take(
    _ answer: UserTableResult, to request: Words, _ session: inout RESPSession, _ writer: inout RESPWriter
  ) -> Words? {
    switch answer {
    case .confirmed:
      isCurrent = true
      return request
    case .unconfirmed:
      isCurrent = false
      return request
    case .loggedIn(.success(let login)):
      session.login = login
      if let user = users?.entry(for: login)?.user { session.enterOnlyDatabase(of: user) }
      guard let place = placeOfCredentials(inHello: request) else {
        writer.write(.ok)
        return nil
      }
      return Words(Array(request[..<place]) + Array(request[(place + 3)...]))
    case .loggedIn(.failure(let refusal)): noteLogin(request, refusal)
    case .users(.success(let users)):
      writer.write(ACLCommand.reply(to: request, users, as: session.login, in: session.namespace))
    case .changed(.success(let generation)):
      // Users who change their own password stay logged in.
      if request[2] == session.login.user { session.login.generation = generation }
      writer.write(.ok)
    case .removed(.success(let count)): writer.write(.integer(Int64(count)))
    case .users(.failure), .changed(.failure), .removed(.failure): break
    }
    return nil
  }

  private func noteLogin(_ request: Words, _ refusal: LoginRefusal) {
    guard refusal.isFailedAttempt, let note = loginNote.take() else { return }
    let name = String(decoding: request[0], as: UTF8.self)
    let user =
      placeOfCredentials(inHello: request).map { request[$0 + 1] }
      ?? (request.count == 3 ? request[1] : User.defaultName)
    statistics.denials.note(
      .init(
        reason: "auth", context: "toplevel", object: name,
        user: DenialLog.name(ofFailedLogin: user, among: users), client: note.client, time: note.time))
  }

}

extension UserTableResult {
  var failure: RequestFailure? {
    switch self {
    case .loggedIn(.failure(let refusal)): RequestFailure(refusal)
    case .users(.failure(let error)), .changed(.failure(let error)), .removed(.failure(let error)):
      RequestFailure(error)
    default: nil
    }
  }
}

extension PermissionDenial {
  /// Whether no permission could help, because the subcommand doesn't exist. Such a request isn't reported as denied.
  /// Otherwise, a library that probes for a newer subcommand on every connection would flood `ACL LOG`.
  func concernsUnknownSubcommand(in request: Words, of info: CommandInfo) -> Bool {
    guard case .command = self else { return false }
    return request.count > 1 && !info.subcommands.isEmpty && info.part(for: request) === info
  }
}
