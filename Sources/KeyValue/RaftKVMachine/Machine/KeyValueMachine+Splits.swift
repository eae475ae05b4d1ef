import RaftCore
import RaftStateMachine
import RaftText

// The machine's part in a split. It closes and opens namespaces with the log's configurations, and deletes with its ticks.

extension KeyValueMachine {
  /// Applies the step of a split, unless that is done. Without a split, no log can end a freeze any more, so an operator must decide.
  package mutating func follow(_ split: Split?) {
    var claims = keyspace.claims
    guard let split else {
      guard !claims.isEmpty else { return }
      for name in claims.frozenNames { claims[name]?.state = .kept }
      (claims.holdsBackups, claims.resumesBackups) = (false, false)
      return keyspace.store(claims)
    }
    let former = claims.latestStep
    guard former?.id != split.id || former?.phase != split.phase else { return }
    func close(as state: NamespaceClaims.Claim.State) {
      for name in split.labels.map({ Bytes($0.utf8) }) where claims[name] == nil {
        claims[name] = NamespaceClaims.Claim(state: state, site: split.site, cluster: split.fork.child)
      }
    }
    switch split.phase {
    case .frozen, .forking, .orphaned: close(as: .frozen)
    case .abandoned, .forced: for name in claims.frozenNames { claims[name] = nil }
    case .moved:
      for name in claims.frozenNames { claims[name]?.state = .moved }
      claims.cursor = []
    case .contested:
      // A restored state may be from after the split, and have a namespace that an operator has opened again.
      guard split.id > claims.latestCommitted || former?.id == split.id && former?.phase == .forced else {
        return
      }
      close(as: .kept)
    case .taken:
      claims.takeFrozen(leavingRestTo: .init(state: .moved, site: split.formerSite, cluster: split.parent))
      (claims.cursor, claims.holdsBackups) = ([], true)
    }
    if split.isCommitted { claims.latestCommitted = max(claims.latestCommitted, split.id) }
    claims.latestStep = (split.id, split.phase)
    keyspace.store(claims)
    if split.phase == .taken { editBackups { $0.success = nil } }
    if claims.holdsBackups { holdBackups() }
  }

  /// Pauses the schedule. Otherwise, the backups and the log archive of a child would have the data of all other teams.
  mutating func holdBackups() {
    var claims = keyspace.claims
    if backups.schedule != nil, !backups.isPaused { claims.resumesBackups = true }
    editBackups { _ = $0.pause() }
    keyspace.store(claims)
  }

  private mutating func editBackups(_ edit: (inout BackupState) -> Void) {
    var state = backups
    edit(&state)
    if state != backups { keyspace.backend.put(state.encoded(), for: StoredTable.backups.prefix) }
  }

  /// Deletes a part of what the moved namespaces own.
  @inline(never)
  mutating func prune() {
    var claims = keyspace.claims
    guard let cursor = claims.cursor else { return }
    if cursor.isEmpty { removeUsersAndSettings(movedIn: &claims) }
    claims.cursor = NamespacePruner(claims: claims).advance(from: cursor, in: &keyspace)
    let resumes = claims.holdsBackups ? claims.resumesBackups : !backups.isPaused
    if claims.cursor == nil { (claims.holdsBackups, claims.resumesBackups) = (false, false) }
    keyspace.store(claims)
    if cursor.isEmpty || claims.cursor == nil { editBackups { $0.expectShrinking() } }
    guard claims.cursor == nil else { return }
    keyspace.notableActions.add(.flush, "deleted the namespaces that another cluster owns since a split")
    // This backup is the first that a restore can take without closing anything.
    if resumes { _ = change(backups: .now) }
  }

  private mutating func removeUsersAndSettings(movedIn claims: inout NamespaceClaims) {
    func isMoved(_ name: Bytes) -> Bool { claims[name]?.state == .moved }
    let confined = users.all.filter { claims.confines($0) { $0.state == .moved } }
    // This fails only if one of them is the last administrator, who must then stay.
    do throws(CommandError) { try remove(users: confined) } catch {
      try? remove(users: confined.filter { users[$0.name]?.userPermissions.isAdministrator != true })
    }
    users.reopen(in: &keyspace.backend) { claims[$0]?.state == .moved }
    // A cluster that has split off must keep nothing of the other teams.
    if keyspace.rules.remembersMovedUsers, claims.latestStep?.phase != .taken {
      claims.remember(moved: confined.filter { users[$0.name] == nil })
    }
    recordOwnedNamespaces()
    let names = keyspace.namespaces.records.filter { !$0.settings.isEmpty && isMoved($0.name) }.map(\.name)
    let changes = names.flatMap { name in
      NamespaceSettings.supported.map { NamespaceSettingChange($0, of: name, to: nil) }
    }
    if !changes.isEmpty { try? keyspace.configure(changes) }
  }

  /// Returns the error for a change of a user who is confined to a frozen namespace. The child would lack that change.
  func closure(of changes: [UserChange]) -> CommandError? {
    let frozen = keyspace.claims.frozenNames
    let affected = changes.flatMap { [$0.user, users[$0.name]?.user] }.compactMap { $0 }
    let names = affected.filter { !$0.flags.contains(.allDatabases) }.flatMap(\.databases)
    return names.first(where: frozen.contains).flatMap { keyspace.claims.refusal(of: $0) }
  }

  /// Serves a closed namespace again. If no split has closed it, it is opened to clients without a login, unless it has an owner.
  /// Returns the error if that isn't possible now.
  mutating func reopen(_ namespace: Bytes) -> CommandError? {
    var claims = keyspace.claims
    guard let claim = claims[namespace] else {
      guard users.ownerlessNamespaces.contains(namespace) else { return nil }
      users.reopen(in: &keyspace.backend) { $0 == namespace }
      keyspace.notableActions.add(.users, "reopened namespace \(namespace.quotedName), which had owners")
      return nil
    }
    guard claim.state != .frozen else {
      return CommandError(
        "ERR the split has not finished; to give it up: raftnode site split \(claim.site) --abandon")
    }
    guard !claims.isPruning else {
      return CommandError("ERR the moved namespaces are still being deleted; try again later")
    }
    claims[namespace] = nil
    guard claims.count <= max(NamespaceClaims.reopenedMax, keyspace.claims.count) else {
      return CommandError("ERR at most \(NamespaceClaims.reopenedMax) namespaces can be opened after a split")
    }
    keyspace.store(claims)
    // The next team of that name must not learn of its predecessor's changes.
    keyspace.history.forget(namespace, before: keyspace.revision)
    keyspace.activity.forget(namespace)
    keyspace.notableActions.add(
      .settings, "reopened namespace \(namespace.quotedName), which the site '\(claim.site)' owned")
    return nil
  }
}

extension KeyValueMachine {
  package func hasPruned(afterSplit id: UInt64) -> Bool {
    keyspace.claims.latestCommitted >= id && !keyspace.claims.isPruning
  }
}

extension ArraySlice<KeyValueCall> {
  /// Returns the error for a transaction with a call that uses a closed namespace. None of its calls may run then.
  @inline(never)
  func closure(_ context: CommandContext, in keyspace: borrowing Keyspace) -> CommandError? {
    for call in self {
      if let error = call.info?.closure(for: call.arguments, in: call.namespace, context, keyspace) {
        return error
      }
      guard call.info == nil, let bundle = PackedCallBatch(call) else { continue }
      for member in bundle.calls {
        if let error = member.info?.closure(for: member.arguments, in: member.namespace, context, keyspace) {
          return error
        }
      }
    }
    return nil
  }
}
