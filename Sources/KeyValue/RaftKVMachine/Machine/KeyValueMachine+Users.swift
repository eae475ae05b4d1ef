import RaftCore
import RaftStateMachine
import RaftText

// Permissions are checked when data is accessed, that is, when a command is applied or a query is answered. So a
// change to a user is effective on all nodes as soon as it's acknowledged.
//
// Counter-example to checking only on the node that receives the request: the node lags behind, and doesn't
// know yet that the user is off.

extension KeyValueMachine {
  /// Returns the lowest level that can read a command. Users came with level 2, backups with level 3,
  /// scripts with level 4, and transactions that are undone with level 6.
  public static func level(of command: KeyValueCommand) -> UInt8 {
    switch command {
    case .by(_, let command): max(2, level(of: command))
    case .users(let changes): changes.reduce(2) { max($0, $1.user?.level ?? $0) }
    case .backup(let change): change.level
    case .run(let calls, _):
      calls.indices.reduce(calls.isResumableCall ? FeatureLevel.ofBackpressure : FeatureLevel.lowest) {
        max($0, calls[$1].info?.level ?? InternalOperationCall.level(of: calls[$1]))
      }
    case .change(let changes):
      changes.contains(where: \.isEdit)
        ? FeatureLevel.ofDocuments
        : changes.contains { $0.isRenewable } ? OutageProtectedRenewableKeys.level : FeatureLevel.lowest
    case .put, .delete, .tick: FeatureLevel.lowest
    }
  }

  /// Applies the parts of a command that its user has the permission to run.
  mutating func perform(_ command: KeyValueCommand, by login: Login) -> KeyValueOutcome {
    // Time passes regardless of permissions.
    if case .tick = command { return perform(command) }
    // Nodes report on backups themselves, without a user.
    if case .backup(let change) = command, !change.isOfOperator { return perform(command) }
    let entry = keyspace.rules.limitsDefault ? users.entry(for: login) : users.storedEntry(for: login)
    var userPermissions = entry?.userPermissions ?? .beforeLogin
    if userPermissions.isUnrestricted { return perform(command) }
    if !keyspace.rules.followsRedis74, let former = userPermissions.former { userPermissions = former }
    if case .run(let calls, let watched) = command {
      return perform(calls, watched: watched, with: userPermissions)
    }
    if case .users(let changes) = command, let level = keyspace.rules.selfServiceLevel,
      let owner = OwnerAuthority(of: login, among: users, at: level)
    {
      return owner.refusal(of: changes).map { .replies([.error($0.text)]) } ?? change(users: changes)
    }
    do throws(PermissionDenial) {
      try userPermissions.check(command, &keyspace.meter)
    } catch {
      return .refused(KeyChangeRefusal(position: 0, reason: error.changeReason, version: 0))
    }
    return perform(command)
  }

  mutating func change(users changes: [UserChange]) -> KeyValueOutcome {
    do throws(CommandError) {
      if keyspace.hasClaims, let error = closure(of: changes) { throw error }
      let isMade = try users.make(
        changes, at: keyspace.revision, keepsClosed: keyspace.rules.limitsDefault, in: &keyspace.backend)
      for change in changes where isMade {
        let isNew = change.expected == 0 && change.name != User.defaultName
        let verb = change.user == nil ? "removed" : isNew ? "added" : "changed"
        keyspace.notableActions.add(.users, "\(verb) user \(change.name.quotedName)")
      }
      recordOwnedNamespaces()
      return isMade ? .made(version: keyspace.revision, []) : .changed
    } catch {
      return .replies([.error(error.text)])
    }
  }

  /// Removes the users of namespaces whose data goes too. `default` is switched off instead, because removing it would bring back its initial rules, which allow everything.
  mutating func remove(users gone: [User]) throws(CommandError) {
    let changes = gone.map { user in
      UserChange(
        name: user.name, expected: user.generation,
        user: user.name == User.defaultName ? User(name: user.name) : nil)
    }
    _ = try users.make(changes, at: keyspace.revision, keepsClosed: false, in: &keyspace.backend)
  }

  /// Gives the namespaces of owners a ``NamespaceRecord``, so that `INFO` knows their sizes at once.
  mutating func recordOwnedNamespaces() {
    // Adding records moves the slots that the changes so far refer to.
    if keyspace.namespaces.hasChanges { keyspace.namespaces.store(in: &keyspace.backend) }
    keyspace.namespaces.keepRecords(ofOwned: users.ownedNamespaces, in: &keyspace.backend)
  }

  /// Answers the parts of a query that its user has the permission to ask.
  mutating func answer(_ query: KeyValueQuery, by login: Login, isBrief: Bool) -> KeyValueAnswer {
    let userPermissions = users.userPermissions(of: login)
    if case .run(let calls) = query {
      return answer(calls, with: userPermissions.isUnrestricted ? nil : userPermissions, isBrief: isBrief)
    }
    return answer(query, checking: userPermissions)
  }

  /// Answers a query other than a list of commands, if the permissions allow it or are nil.
  mutating func answer(_ query: KeyValueQuery, checking userPermissions: UserPermissions?) -> KeyValueAnswer {
    guard let userPermissions, query.isOfClient, !userPermissions.isUnrestricted else { return answer(query) }
    keyspace.meter.restart(with: settings, totalBytesMax: memory.commandBytesMax)
    do throws(PermissionDenial) { try userPermissions.check(query, &keyspace.meter) } catch {
      return .forbidden(needsLogin: userPermissions.needsLogin)
    }
    return answer(query)
  }
}

extension KeyValueQuery {
  /// Whether the query comes from a client, not from the node itself.
  fileprivate var isOfClient: Bool {
    switch self {
    case .run, .get, .namespaces, .versions, .lookup, .page, .namespacePage, .changes: true
    case .clock, .changed, .messages, .position, .figures, .users, .backups, .by: false
    }
  }
}

extension UserPermissions {
  /// Returns the reason why one of several calls must not run; nil if it may. For most, their command is enough to know.
  @inline(__always)
  func denial(of position: Int, in calls: [KeyValueCall], _ meter: inout WorkMeter) -> PermissionDenial? {
    if let info = calls[position].info, allowsAnyRequest(for: info) { return nil }
    return !needsLogin && calls[position].transactionCount != nil ? nil : denial(of: calls[position], &meter)
  }

  /// Returns the reason why a call must not run; nil if it may.
  @inline(never)
  func denial(of call: KeyValueCall, _ meter: inout WorkMeter) -> PermissionDenial? {
    do throws(PermissionDenial) {
      try checkLogin()
      // Unknown commands get their own error when they run, and the calls of a bundle are checked then.
      if let info = call.info {
        try check(call.arguments, info, in: call.namespace, &meter)
      } else if case .set = InternalOperationCall(call) {
        try check(.configSet)
      }
      return nil
    } catch {
      return error
    }
  }
}

extension PermissionDenial {
  /// The reason, as the error of a rejected change.
  var changeReason: KeyChangeRefusal.Reason {
    switch self {
    case .loginRequired: .loginRequired
    case .tooMuchWork: .tooMuchWork
    case .command, .key, .channel, .database, .sharedFunctions: .forbidden
    }
  }
}
