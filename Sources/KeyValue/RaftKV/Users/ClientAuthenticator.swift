import RaftCore
import RaftDigest
import RaftKVSupport
import RaftServer
import RaftTransport

/// A user name and a password, as sent by a client.
package struct Credentials: Hashable, Sendable {
  var user: Bytes
  var password: Bytes
  /// Whether the client sent only a password. That's valid only if `default` has one.
  var isPasswordAlone = false

  init(user: Bytes, password: Bytes, isPasswordAlone: Bool = false) {
    self.user = user
    self.password = password
    self.isPasswordAlone = isPasswordAlone
  }
}

/// The reason why a login failed.
package enum LoginRefusal: Error, Hashable, Sendable {
  /// The user doesn't exist or is off, or the password is wrong.
  case wrong
  /// `default` has no password.
  case notNeeded
  /// Too many logins are waiting.
  case busy
  /// The node does not know the users yet.
  case notReady
  /// The login is wrong by the users that the node knows, and the node can't learn whether they are current.
  case unconfirmed
  /// The password is right, but the user has moved to another cluster in a split.
  case moved(CommandError)

  /// Whether the client may have guessed, so that the operator must hear of it.
  var isFailedAttempt: Bool { self == .wrong || self == .unconfirmed }

  /// The error message for Redis clients.
  var text: String {
    switch self {
    case .wrong: "WRONGPASS invalid username-password pair or user is disabled."
    case .notNeeded:
      "ERR AUTH <password> called without any password configured for the default user. Are you sure your "
        + "configuration is correct?"
    case .moved(let error): error.text
    case .busy: Self.tooManyLogins.text
    case .notReady, .unconfirmed: Self.unknownUsers.text
    }
  }

  static let tooManyLogins = TransientFailure.notExecuted("too many logins are waiting; try again later")
  static let unknownUsers = TransientFailure.notExecuted(
    "the node does not know the current users; try again later")

  /// The problem, if the same login may succeed later.
  var transient: TransientFailure? {
    switch self {
    case .wrong, .notNeeded, .moved: nil
    case .busy: Self.tooManyLogins
    case .notReady, .unconfirmed: Self.unknownUsers
    }
  }
}

/// Logs in the clients of a node, for all protocols.
///
/// A login involves no other node, so it works during an election. Only before it rejects a login does the
/// node make sure that it knows the latest users. The first login takes a tenth of a second. The node
/// remembers it until it stops or the user changes.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class ClientAuthenticator: @unchecked Sendable {
  /// The parts of a replica that logins need.
  struct ReplicaAccess {
    let loop: EventLoop
    /// Whether the cluster has a key.
    let isProtected: () -> Bool
    /// Returns the feature level that is committed.
    let level: () -> UInt8
    /// Returns the users that this node has applied; nil if it doesn't know them yet.
    let users: () -> UserTable?
    /// Gets the current users of the cluster.
    let currentUsers: (@escaping (Result<UserTable, ReplicaError>) -> Void) -> Void
    let propose: (KeyValueCommand, @escaping (Result<KeyValueOutcome, ReplicaError>) -> Void) -> Void
    /// Tells the operator that too many logins are waiting.
    let reportRejection: () -> Void
  }

  /// The maximum number of remembered logins.
  private static let rememberedMax = 16_384
  /// The longest wait of a login for the check of its user's declared passwords.
  private static let checkMillisecondsMax: UInt64 = 10_000

  private(set) var source: ReplicaAccess?
  /// The replica's summary. It has the users even on an outvoted node, which must still tell its operator from strangers.
  private var summary: KeyValueFastPaths?
  private var anonymous: AnonymousAccessTracker?
  /// Called when clients without a login may have lost their access.
  var accessDidChange: (EventLoop) -> Void = { _ in }
  let passwords = PasswordHashingQueue()
  let provision = ProvisionGate()
  private let key = PasswordHashing.random(SHA256Digest.bytes)
  /// The digests of the user, password, and generation of successful logins.
  private var remembered: Set<Bytes> = []
  /// The logins that are waiting for the same digest.
  private var waiting: [Bytes: [(client: StreamConnection, handler: (Bool?) -> Void)]] = [:]
  /// The number of logins with an unknown user or a wrong password.
  private(set) var failedLogins: UInt64 = 0

  /// The users for anonymous clients while the node expects other users than it has; nil to let them in.
  private var closedUsers: UserTable? {
    didSet { editionMask &+= 1 << 32 }
  }
  /// The part of ``edition`` that changes with what the node expects, and with the members' machines.
  private var editionMask = 0

  /// The declared users, until the node has applied them. Meanwhile, a client must satisfy both the stored user and the
  /// declared one. Otherwise, the old passwords in a backup would work between the restore and the entry that replaces them.
  var pendingUsers: [DeclaredUser] = [] {
    didSet { editionMask &+= 1 << 32 }
  }

  /// Whether the node keeps anonymous clients out until the cluster's own users do. Otherwise, anyone could use a new or
  /// restored cluster between its first election and the entry with its users.
  var expectsUsers: Bool {
    get { closedUsers != nil }
    set { closedUsers = newValue ? UserTable(only: User(name: User.defaultName)) : nil }
  }

  /// The users that the node has applied; nil if it doesn't know them, or expects others.
  private var appliedUsers: UserTable? {
    guard let users = summary?.users, !(expectsUsers && users.isDefaultUnrestricted) else { return nil }
    return users
  }

  /// Returns whether a client is anonymous, and the stored `default` would admit it with other rules than the declared ones.
  func isOutdated(_ login: Login) -> Bool {
    guard login.isAnonymous, expectsUsers, let stored = appliedUsers?.entry(for: .anonymous) else {
      return false
    }
    return pendingUser(User.defaultName)?.hasSameRules(as: stored.user) == false
  }

  private func pendingUser(_ name: Bytes) -> DeclaredUser? { pendingUsers.first { $0.name == name } }

  /// Connects to a replica. Only the first call has an effect, because there is only one replica.
  func attach(to replica: KeyValueReplica) {
    guard source == nil else { return }
    summary = replica.shortcuts as? KeyValueFastPaths
    replica.describeLogins { [summary] in summary?.users.map { $0.entry(for: .anonymous) == nil } }
    anonymous = AnonymousAccessTracker(of: replica) { [weak self, loop = replica.loop] in
      self?.accessDidChange(loop)
    }
    replica.clientTrust.machines.didChange = { [weak self, loop = replica.loop] in
      self?.editionMask &+= 1 << 32
      self?.accessDidChange(loop)
    }
    source = ReplicaAccess(
      loop: replica.loop, isProtected: { [weak replica] in replica?.isProtected ?? true },
      level: { [weak replica] in replica?.committedLevel ?? FeatureLevel.lowest },
      users: { [weak self] in self?.appliedUsers },
      currentUsers: { [weak replica] handler in
        guard let replica else { return handler(.failure(.notExecuted(.stopping))) }
        // Counter-example to waiting: a library's handshake has a command that its user may not run. Each connection
        // then hangs until the deadline, instead of moving to another node.
        guard !replica.isCutOff else { return handler(.failure(.notExecuted(.noLeader))) }
        replica.read(.users, .linearizable, within: nil) { answer in
          handler(answer.map { if case .users(let table) = $0 { table } else { UserTable() } })
        }
      },
      propose: { [weak replica] command, handler in
        guard let replica else { return handler(.failure(.notExecuted(.stopping))) }
        replica.propose(command, within: nil, then: handler)
      },
      reportRejection: { [weak replica] in
        replica?.raise(
          rejectionOf: "waiting logins",
          advice: "Look in ACL LOG for clients with wrong passwords, and stop them.")
      })
  }

  /// Whether a client may send commands, as far as this node knows.
  func isLoggedIn(_ login: Login, on connection: StreamConnection) -> Bool {
    if login.isAnonymous, refusal(ofAnonymous: connection) != nil { return false }
    return users(for: login)?.userPermissions(of: login).needsLogin != true
  }

  /// Returns why a connection isn't served without a login; nil if the rules of `default` decide.
  func refusal(ofAnonymous connection: StreamConnection, isForPage: Bool = false) -> AnonymousAccess.Refusal?
  {
    guard let anonymous else { return .usersUnknown }
    return anonymous.current.refusal(of: anonymous.source(of: connection), isForPage: isForPage)
  }

  func mayAddFirstAdministrator(_ connection: StreamConnection) -> Bool {
    anonymous.map { $0.current.mayAddFirstAdministrator($0.source(of: connection)) } ?? false
  }

  /// Returns whether a client is kept from managing the cluster because it has no login.
  func barsManagement(by login: Login, on connection: StreamConnection) -> Bool {
    guard login.isAnonymous, let anonymous else { return false }
    return anonymous.current.barsManagement(by: anonymous.source(of: connection))
  }

  /// Whether the cluster has lost its users, and they haven't been added again.
  var hasLostUsers: Bool { anonymous?.current.lost != nil }

  /// Returns the users if the client's requests need checks, or nil if everything is allowed.
  func users(for login: Login) -> UserTable? {
    guard login.isAnonymous else { return summary?.users }
    guard case .none = closedUsers else { return usersForAnonymousClients() }
    return summary?.users?.isOpen ?? true ? nil : summary?.users
  }

  /// This is out of line, so that only a node that expects users pays for it.
  @inline(never)
  private func usersForAnonymousClients() -> UserTable? {
    isOutdated(.anonymous) ? closedUsers : appliedUsers ?? closedUsers
  }

  /// A number that changes whenever the users that the node knows do.
  var edition: Int { (summary?.usersEdition ?? 0) ^ editionMask }

  /// The users that the node knows, whether or not requests need checks.
  var knownUsers: UserTable { source?.users() ?? UserTable() }

  // MARK: - Logging in

  /// Checks a password.
  ///
  /// - Parameters:
  ///   - credentials: The user and the password.
  ///   - client: The client's connection.
  ///   - isCurrent: Whether the node has made sure that it knows the latest users.
  ///   - handler: Receives the login.
  func logIn(
    _ credentials: Credentials, from client: StreamConnection, isCurrent: Bool = false,
    then handler: @escaping (Result<Login, LoginRefusal>) -> Void
  ) {
    let isDefault = credentials.user == User.defaultName
    // Before the node knows the users, an anonymous login grants nothing.
    guard let source, let users = source.users() ?? (isDefault ? UserTable() : nil) else {
      return handler(.failure(.notReady))
    }
    guard let user = users[credentials.user]?.user, user.isOn else {
      // A declared user may be about to be added.
      let refusal: LoginRefusal = pendingUser(credentials.user) == nil ? .wrong : .unconfirmed
      guard !isCurrent else { return refuseUnknown(credentials, from: client, as: refusal, handler) }
      return logInAgain(credentials, from: client, ifChangedSince: nil, then: handler)
    }
    // Any password is right for a `default` without one, so it proves nothing.
    let login =
      isDefault && user.hasNoPassword ? .anonymous : Login(user: user.name, generation: user.generation)
    // Only a client that passes the usual check learns this result. Otherwise, it could guess passwords without a delay.
    let isReplaced =
      source.users() != nil && pendingUser(user.name)?.accepts(credentials.password, for: user) == false
    let admission: Result<Login, LoginRefusal> = isReplaced ? .failure(.notReady) : .success(login)
    if user.hasNoPassword { return handler(credentials.isPasswordAlone ? .failure(.notNeeded) : admission) }
    let isDeclared = provision.uncheckedUsers[user.name]?.declares(credentials.password)
    check(credentials, of: user, from: client) { [self] isRight in
      switch isRight {
      case nil: handler(.failure(.busy))
      case _ where isDeclared != nil && isDeclared != isRight:
        logInOnceChecked(credentials, from: client, then: handler)
      case true?: handler(admission)
      case false? where isCurrent: refuse(as: .wrong, handler)
      case false?:
        logInAgain(credentials, from: client, ifChangedSince: user.generation, then: handler)
      }
    }
  }

  /// Returns the initial login of a connection, based on its certificate if it has one.
  func login(of connection: StreamConnection) -> Login {
    guard let certificate = connection.certificate else { return .anonymous }
    if certificate.isForNodes { return .keyHolder }
    let name = Bytes(certificate.commonName.utf8)
    if let login = login(certifiedAs: name) { return login }
    // A stored user without a password accepts any generation, so only an impossible name keeps the client out.
    if pendingUser(name) != nil { return Login(user: name + [UInt8(ascii: " ")], generation: 1) }
    // Once there are users, this login matches none of them.
    return source?.users()?.isTouched == false ? .anonymous : Login(user: name, generation: 1)
  }

  /// Whether a client needs the cluster's key to manage the cluster. That applies to clients without a login
  /// if the cluster has a key.
  func needsKey(_ login: Login) -> Bool { login.isAnonymous && source?.isProtected() == true }

  /// Logs in the user named by a client's certificate. If the user doesn't exist or is off, returns nil. The
  /// client must then be rejected, and never treated as `default`.
  private func login(certifiedAs name: Bytes) -> Login? {
    guard let user = source?.users()?[name]?.user, user.isOn, user.generation > 0 else { return nil }
    guard pendingUser(name)?.hasSameRules(as: user) != false else { return nil }
    return Login(user: name, generation: user.generation)
  }

  /// Retries a login with the current users of the cluster. Counter-example to rejecting it at once: a client
  /// creates a user on one node, and then logs in on another node that has not applied the change yet.
  private func logInAgain(
    _ credentials: Credentials, from client: StreamConnection, ifChangedSince generation: UInt64?,
    then handler: @escaping (Result<Login, LoginRefusal>) -> Void
  ) {
    source?.currentUsers { [self] result in
      // Counter-example to judging without them: a memory node restarts, knows no users yet, and rejects a correct password.
      guard case .success(let users) = result else {
        guard generation == nil else { return refuse(as: .unconfirmed, handler) }
        return refuseUnknown(credentials, from: client, as: .unconfirmed, handler)
      }
      if let generation, users.expectedGeneration(of: credentials.user) == generation {
        return refuse(as: .wrong, handler)
      }
      logIn(credentials, from: client, isCurrent: true, then: handler)
    }
  }

  /// Retries a login on which the stored passwords and the declared ones disagree, once the node has decided which count.
  /// Otherwise, a ready node would accept a revoked password, or reject its successor, until it comes to that user.
  private func logInOnceChecked(
    _ credentials: Credentials, from client: StreamConnection,
    then handler: @escaping (Result<Login, LoginRefusal>) -> Void
  ) {
    provision.wait(for: credentials.user, on: client.loop, milliseconds: Self.checkMillisecondsMax) {
      [self] in
      guard provision.uncheckedUsers[credentials.user] == nil else { return handler(.failure(.notReady)) }
      logIn(credentials, from: client, then: handler)
    }
  }

  /// Rejects an unknown user after as long as a wrong password takes, so that the time doesn't reveal names. Only a client
  /// with the password learns that a user has moved.
  private func refuseUnknown(
    _ credentials: Credentials, from client: StreamConnection, as refusal: LoginRefusal,
    _ handler: @escaping (Result<Login, LoginRefusal>) -> Void
  ) {
    let isGone = source?.users()?[credentials.user] == nil
    let moved = isGone ? summary?.claims.movedUser(named: credentials.user) : nil
    check(credentials, of: moved?.user, from: client) { [self] isRight in
      guard let isRight else { return handler(.failure(.busy)) }
      guard let moved, isRight || moved.user.hasNoPassword else { return refuse(as: refusal, handler) }
      handler(.failure(.moved(moved.refusal)))
    }
  }

  private func refuse(as refusal: LoginRefusal, _ handler: (Result<Login, LoginRefusal>) -> Void) {
    failedLogins &+= 1
    handler(.failure(refusal))
  }

  /// Compares a password with those of a user. The result is nil if too many passwords are waiting. Identical
  /// logins share one digest, because thousands of clients log in at the same moment after a failover.
  private func check(
    _ credentials: Credentials, of user: User?, from client: StreamConnection,
    then handler: @escaping (Bool?) -> Void
  ) {
    guard let source else { return handler(nil) }
    var writer = ByteWriter()
    writer.write(credentials.user)
    writer.write(credentials.password)
    writer.write(user?.generation ?? 0)
    let digest = SHA256Digest.hmac(writer.bytes, key: key)
    if remembered.contains(digest) { return handler(true) }
    waiting[digest, default: []].append((client, handler))
    guard waiting[digest]?.count == 1 else { return }
    let password = credentials.password
    let isAwaited = { [self] in waiting[digest]?.contains { !$0.client.hasHungUp } ?? false }
    passwords.perform(on: source.loop, from: client.origin, bytes: writer.bytes.count, isAwaited: isAwaited) {
      let sha256 = SHA256Digest.of(password)
      guard let user else {
        _ = PasswordHashing.scrypt(sha256, salt: sha256)
        return false
      }
      return user.password(sha256: sha256) != nil
    } then: { [self] isRight in
      if isRight == nil { source.reportRejection() }
      if isRight == true {
        if remembered.count >= Self.rememberedMax { remembered.removeAll() }
        remembered.insert(digest)
      }
      for login in waiting.removeValue(forKey: digest) ?? [] { login.handler(isRight) }
    }
  }
}
