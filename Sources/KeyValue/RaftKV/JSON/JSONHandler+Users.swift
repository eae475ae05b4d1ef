import RaftCore
import RaftServer
import RaftTransport

extension JSONHandler {
  /// Runs an operation if the connection's user has the permission to request it.
  func admit(_ operation: ClientOperation, _ number: UInt64) {
    if let known = knownPermissions, known.edition == access.edition, operation.isOfApplication,
      case .none = known.permissions.denial(ofApplication: operation)
    {
      return carryOut(operation, number, as: login)
    }
    admitByUsers(operation, number)
  }

  @inline(never)
  private func admitByUsers(_ request: ClientOperation, _ number: UInt64) {
    let isAdministrative = request.isAdministrative
    let operation = isAdministrative ? request.checked(against: replica.dataSize.lastingLimit) : request
    switch operation {
    case .logIn(let credentials):
      return logIn(credentials, number) { $0.answer(number, .loggedIn) }
    case .authenticated(let credentials, let inner):
      return logIn(credentials, number) { $0.admit(inner, number) }
    default: break
    }
    if let refusal = accessRefusal(as: login), refuses(operation, number, because: refusal) { return }
    let users =
      isAdministrative ? access.source?.users() : access.users(for: login)
    if isAdministrative, let refusal = managementRefusal(knowsUsers: users != nil) {
      return client.refuse(number, refusal)
    }
    guard let users, users.isTouched || !login.isAnonymous else {
      return carryOut(operation, number, as: .anonymous)
    }
    let permissions = users.userPermissions(of: login)
    guard let owned = permissions.ownedNamespace else {
      if operation.isOfApplication, !permissions.needsLogin {
        knownPermissions = (access.edition, permissions)
      }
      return admit(operation, number, by: users)
    }
    admit(place(operation, number, in: JSONOwnerView(namespace: owned)), number, by: users)
  }

  private func admit(_ operation: ClientOperation, _ number: UInt64, by users: UserTable) {
    let isAdministrative = operation.isAdministrative
    let denial = users.denial(of: operation, by: login)
    // Administrative requests are checked against the latest users, even if this node would allow them.
    guard denial != nil || isAdministrative else {
      return carryOut(operation, number, as: login)
    }
    // Nobody can log in yet, and the operator must be able to see why.
    if case .status = operation, access.source?.users() == nil {
      return carryOut(operation, number, as: login)
    }
    if case .administer(let change) = operation, change.isForOutage {
      return conclude(operation, number, denial)
    }
    guard !login.isAnonymous, isAdministrative || number >= confirmedEnd else {
      return conclude(operation, number, denial)
    }
    client.isHeld = true
    access.confirm { [self, end = client.pipeline.endNumber] isCurrent in
      guard !isOver else { return }
      client.isHeld = false
      // An administrative request may change the users.
      confirmedEnd = isCurrent && !isAdministrative ? end : 0
      let denial = (access.source?.users() ?? users).denial(of: operation, by: login)
      if denial != nil, !isCurrent, !isAdministrative {
        client.refuse(number, RequestRefusal(.unconfirmed))
      } else {
        conclude(operation, number, denial)
      }
      pump()
    }
  }

  /// Returns the reason why this connection can't manage the cluster now, whatever its user's rules say.
  private func managementRefusal(knowsUsers: Bool) -> RequestRefusal? {
    // Until the node knows the users, it can't check any permissions.
    guard knowsUsers || access.source == nil, !access.isOutdated(login) else {
      return RequestRefusal(
        .notReady,
        "this node does not know the users yet, because it is joining, or replaying its log; try again later")
    }
    guard access.barsManagement(by: login, on: connection) else { return nil }
    let advice =
      access.needsKey(login) ? RequestRefusal.needsKey : AnonymousAccess.Refusal.usersLost.advice(for: nil)
    return RequestRefusal(.forbidden, advice)
  }

  /// Checks an operation again once the node has applied its provision file. No other operation of the client starts before that.
  @inline(never)
  func admitOnceProvisioned(_ operation: ClientOperation, _ number: UInt64) {
    client.isHeld = true
    awaitProvision { [self] mayRun in
      client.isHeld = false
      mayRun ? admit(operation, number) : client.refuse(number, .notProvisioned)
      pump()
    }
  }

  /// Returns the operation that an owner's request stands for, and remembers to limit its answer.
  private func place(_ operation: ClientOperation, _ number: UInt64, in view: JSONOwnerView)
    -> ClientOperation
  {
    let first = client.pipeline.endNumber - UInt64(client.pipeline.count)
    ownerViews.removeAll { $0.number < first }
    if JSONOwnerView.limitsAnswer(to: operation) { ownerViews.append((number, view)) }
    return view.placing(operation)
  }

  @inline(never)
  func limited(_ answer: ClientAnswer, to number: UInt64) -> ClientAnswer {
    ownerViews.first { $0.number == number }?.view.limiting(answer) ?? answer
  }

  private func conclude(_ operation: ClientOperation, _ number: UInt64, _ denial: PermissionDenial?) {
    guard let denial else { return carryOut(operation, number, as: login) }
    if denial != .loginRequired { note(denial.reason, operation.name, login.user) }
    let permissions = access.knownUsers.userPermissions(of: login)
    let forbidden = RequestRefusal.forbidden + (permissions.isGuest ? "; \(RequestRefusal.guestAdvice)" : "")
    let needsMore =
      permissions.ownedNamespace == nil ? RequestRefusal.needsAdministrator : RequestRefusal.beyondTeam
    let refusal =
      denial == .loginRequired
      ? RequestRefusal(.loginRequired, RequestRefusal.loginRequired)
      : RequestRefusal(.forbidden, operation.isAdministrative ? needsMore : forbidden)
    client.refuse(number, refusal)
  }

  /// Logs the connection in, and then runs `body`. No other operation of the client starts before that.
  private func logIn(
    _ credentials: Credentials, _ number: UInt64,
    then body: @escaping (JSONHandler) -> Void
  ) {
    client.isHeld = true
    access.logIn(credentials, from: connection) { [self] result in
      guard !isOver else { return }
      client.isHeld = false
      switch result {
      case .success(let login):
        self.login = login
        noteLogin(login)
        body(self)
      case .failure(let refusal):
        noteLogin(of: credentials, failingWith: refusal)
        client.refuse(number, RequestRefusal(refusal))
      }
      pump()
    }
  }

  func noteLogin(of credentials: Credentials, failingWith refusal: LoginRefusal) {
    guard refusal.isFailedAttempt else { return }
    note("auth", "login", DenialLog.name(ofFailedLogin: credentials.user, among: access.knownUsers))
  }

  /// Records a rejected request for `ACL LOG`.
  func note(_ reason: String, _ object: String, _ user: Bytes) {
    statistics.denials.note(
      .init(
        reason: reason, context: "toplevel", object: object, user: user,
        client: "addr=\(connection.remoteAddress) cmd=\(language.rawValue)",
        time: replica.loop.wallMilliseconds &* 1_000))
  }

  /// Lists or changes users.
  func carryOut(_ request: UserManagementRequest, _ number: UInt64) {
    func end(_ result: Result<[User]?, UserTableError>) {
      claimOutcome()
      guard !isOver else { return }
      switch result {
      case .success(let users): answer(number, .users(.success(users)))
      case .failure(.failed(let error)): answer(number, .users(.failure(error)))
      case .failure(.postponed(let failure)): end(.failure(.refused(failure.text)))
      case .failure(.refused(let text)):
        client.refuse(number, RequestRefusal(.badUser, text))
        pump()
      }
    }
    switch request {
    case .list:
      access.carryOut(.users, as: login, from: connection) { [login] answer in
        if case .users(let result) = answer { end(result.map { $0.listed(for: login) }) }
      }
    case .own: end(.success(access.knownUsers.entry(for: login).map { [$0.user] } ?? []))
    case .change(let name, let rules):
      access.change(name, by: rules, as: login) { [self] result in
        if case .success(let generation) = result, name == login.user { login.generation = generation }
        end(result.map { _ in nil })
      }
    case .remove(let name):
      access.remove([name], as: login) { result in
        end(
          result.flatMap { count in
            count > 0 ? .success(nil) : .failure(.refused("there is no such user"))
          })
      }
    }
  }
}

extension RequestRefusal {
  fileprivate static let notProvisioned = RequestRefusal(
    .notReady,
    "this node is in no cluster yet, or has not applied the file of --provision; use another node, and see raftnode status"
  )
  fileprivate static let needsKey =
    "this needs the key of the cluster, as --key FILE, or a user with the role admin, who has logged in"
  fileprivate static let beyondTeam =
    "this user may not do that; ask the namespace's owner about its users and settings, or a user with the role admin"
  static let needsAdministrator =
    "this needs a user with the role admin, who has logged in; if there is none: raftnode user add NAME --role admin"

  init(_ refusal: LoginRefusal) {
    switch refusal {
    case .wrong, .notNeeded:
      self.init(.wrongPassword, "there is no such user, it is off, or has another password")
    case .moved(let error): self.init(.namespaceClosed, error.reasonOfClosure ?? error.text)
    case .busy: self.init(.busy, "too many logins are waiting; try again later")
    case .notReady, .unconfirmed:
      self.init(.notReady, "this node does not know the current users; try again later")
    }
  }
}

extension ClientOperation {
  /// Whether the operation concerns the cluster, not its data.
  fileprivate var isAdministrative: Bool {
    switch self {
    case .backup(.show), .users(.own): false
    // The other calls that a JSON client writes are changes of settings and namespaces.
    case .write(.run(let calls, _)), .writeOnce(.run(let calls, _), _): !calls.isAboutKeys
    case .administer, .snapshot, .users, .backup, .verify: true
    default: false
    }
  }

  /// Whether the operation reads or changes keys or sessions. An operator needs none of these to repair a cluster.
  var isOfApplication: Bool {
    switch self {
    case .write, .writeOnce: !isAdministrative
    case .read, .readStale, .watch, .session: true
    default: false
    }
  }

  /// Returns the operation with this node's capacity, if it changes the limits of namespaces.
  fileprivate func checked(against capacity: Int?) -> ClientOperation {
    switch self {
    case .write(let command): .write(command.checked(against: capacity))
    case .writeOnce(let command, let stamp): .writeOnce(command.checked(against: capacity), stamp)
    default: self
    }
  }

  /// The name of the operation in `ACL LOG`.
  fileprivate var name: String {
    switch self {
    case .write, .writeOnce: "write"
    case .read, .readStale: "read"
    case .watch: "watch"
    case .administer: "member"
    case .snapshot: "snapshot"
    case .users: "user"
    case .backup: "backup"
    case .verify: "verify"
    case .usage: "namespaces"
    case .session, .unwatch, .leases, .status, .ping, .logIn, .authenticated: "other"
    }
  }
}

extension UserManagementRequest {
  /// The Redis command that does the same.
  fileprivate var command: String {
    switch self {
    case .list: "acl|list"
    case .own: "acl|whoami"
    case .change: "acl|setuser"
    case .remove: "acl|deluser"
    }
  }
}

extension UserTable {
  /// Returns the reason why a client has no permission for an operation, or nil if it has.
  fileprivate func denial(of operation: ClientOperation, by login: Login) -> PermissionDenial? {
    if case .ping = operation { return nil }
    guard let entry = entry(for: login) else { return .loginRequired }
    let permissions = entry.userPermissions
    guard !operation.isOfApplication else { return permissions.denial(ofApplication: operation) }
    switch operation {
    case .users(.own): return nil
    case .users(let request) where permissions.ownedNamespace != nil:
      return permissions.managesNamespace(with: request.command) ? nil : .command(request.command)
    // The log decides which settings an owner may change.
    case .write(let command)
    where command.changesSettings && permissions.managesNamespace(with: "config|set"),
      .writeOnce(let command, _)
    where command.changesSettings && permissions.managesNamespace(with: "config|set"):
      return nil
    case .backup(.show): return permissions.ownedNamespace == nil ? nil : .command("admin")
    case .usage: return permissions.allows("dbsize") ? nil : .command("dbsize")
    case .write, .writeOnce, .administer, .snapshot, .backup, .verify:
      return permissions.isAdministrator && !entry.user.hasNoPassword ? nil : .command("admin")
    case .users:
      // If no administrator can log in, any client with all permissions can create the first one.
      let mayChange = permissions.isAdministrator && (!entry.user.hasNoPassword || !hasAdministrator)
      return mayChange ? nil : .command("admin")
    case .read, .readStale, .watch, .session, .leases, .status, .ping, .unwatch, .logIn, .authenticated:
      return nil
    }
  }
}

extension UserPermissions {
  /// Returns the reason why they don't allow an operation that ``ClientOperation/isOfApplication``; nil if they do.
  fileprivate func denial(ofApplication operation: ClientOperation) -> PermissionDenial? {
    var meter = WorkMeter.forPermissions
    do throws(PermissionDenial) {
      switch operation {
      case .write(let command), .writeOnce(let command, _):
        try check(command, &meter)
        // The state machine compares watched keys before it denies a call, which would tell anybody whether a key exists.
        guard case .run(let calls, _) = command else { break }
        for call in calls {
          if let info = call.info { try check(call.arguments, info, in: call.namespace, &meter) }
        }
      case .read(let query), .readStale(let query): try check(query, &meter)
      case .watch(let request):
        let position = HistoryPosition(index: 0)
        try check(.changes(ChangeQuery(filter: request.filter, position: position, bytesMax: 0)), &meter)
      case .session(closing: nil):
        // Because sessions are limited, a new one may close another user's session.
        guard ["set", "del", "incrby"].contains(where: { allows($0) }) else { return .command("session") }
      default: break
      }
      return nil
    } catch {
      return error
    }
  }
}
