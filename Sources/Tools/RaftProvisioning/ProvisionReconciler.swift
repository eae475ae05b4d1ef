import RaftCore
import RaftDigest
import RaftKVClient
import RaftKVMachine
import RaftKVSupport
import RaftOperator
import RaftProcess
import RaftServer
import RaftTransport

/// Makes the cluster match a provision file, at startup and whenever the file changes, unless the ``ProvisionHistory`` shows that
/// the copy may be stale.
///
/// In between, it only compares. If it undid later changes by others, nodes with different copies would keep overwriting each
/// other's values.
///
/// Comparing a password takes two slow hashes, so a start leaves out those of users whose rules are as declared. They follow
/// through ``checkPasswords(first:)``. A stored fast digest would spare that, but would let a reader of a backup guess passwords.
actor ProvisionReconciler {
  struct Outcome {
    /// What the file has just changed; nil if no part of it was applied in this run.
    var changed: Set<ProvisionItemKey>?
    /// Whether the file, or all of it but the users, waits for the other copies to agree.
    var isHeld = false
    /// The subjects in which the file differs from the cluster, or from newer copies.
    var differing: Set<ProvisionItemKey> = []
    /// The addresses of the members whose copies differ in those.
    var otherNodes: [String] = []
    /// Whether anonymous clients have all permissions.
    var isOpen = false
    /// Whether that is by a newer copy, so that the node admits them against its own.
    var admitsAnonymous = false
  }

  /// The changes that the cluster needs to match the file.
  private struct Changes {
    var users: [UserChange] = []
    var settings: [SettingChange] = []
    var namespaces: [NamespaceSettingChange] = []
    var backups: [BackupChange] = []
    var subjects: Set<ProvisionItemKey> = []
    var isOpen = false
  }

  private struct Plan {
    var changes: Changes
    var outcome = Outcome()
    /// The history to store; nil if it is unchanged.
    var record: ReplicatedProvisionState?
    /// The changes of users that are due, unlike those that would undo a later command.
    var users: [UserChange] = []
    var appliesUsers = false
    var appliesRest = false

    var applies: Bool { appliesUsers || appliesRest }
    var writes: Bool { applies || record != nil }
    /// The subjects that applying changes.
    var applied: Set<ProvisionItemKey> {
      let due = Set(users.flatMap { [ProvisionItemKey.user($0.name), .password(of: $0.name)] })
      return changes.subjects.filter { $0.isOfUser ? appliesUsers && due.contains($0) : appliesRest }
    }
  }

  /// The number of users in one step of ``checkPasswords(first:)``. A changed file or a waiting login waits for that step.
  private static let checkedUsersMax = 4

  private var file: ProvisionFile
  private let cluster: any ProvisioningReplicaAccess
  /// The ID of the cluster that has got the file. In-memory nodes can bootstrap another one while this process runs.
  private var appliedTo: String?
  /// That of the cluster that has got the users, which don't wait for the rest.
  private var usersAppliedTo: String?
  private var isHeld = false
  private let historyBytesMax: Int
  /// Whether the node has yet to apply its users, or to find that they must wait.
  private var isStarting = true
  /// The users whose passwords aren't compared yet, as they were stored at the start.
  private var unchecked: [Bytes: User] = [:]
  /// The users that are still to be applied after the others, because of their passwords.
  private var late: Set<Bytes> = []
  private let hasher: DeclaredPasswordHasher
  /// The source of new salts. They stay the same between attempts, so that no hash is repeated.
  private let saltSeed = PasswordHashing.random(SHA256Digest.bytes)
  private var fingerprints: [Bytes: UInt64] = [:]
  /// The history with which a cluster starts. Its salt stays the same between attempts.
  private let emptyHistory = ProvisionHistory()

  init(
    _ file: ProvisionFile, _ cluster: any ProvisioningReplicaAccess,
    historyBytesMax: Int = ReplicatedProvisionState.contentBytesMax,
    hasher: DeclaredPasswordHasher = DeclaredPasswordHasher()
  ) {
    (self.file, self.cluster, self.historyBytesMax, self.hasher) = (file, cluster, historyBytesMax, hasher)
  }

  func replaceFile(with changed: ProvisionFile) async {
    // An edited password is compared at once, so that it takes effect with the rest of the edit.
    let former = Dictionary(uniqueKeysWithValues: file.users.map { ($0.name, $0.digests) })
    let kept = Set(changed.users.filter { former[$0.name] == $0.digests }.map(\.name))
    unchecked = unchecked.filter { kept.contains($0.key) }
    (file, appliedTo, usersAppliedTo, isHeld) = (changed, nil, nil, false)
    await hasher.keep(Set(changed.users.flatMap(\.digests)))
  }

  /// Compares the file with the cluster, and applies it if that is due.
  ///
  /// - Parameter afterUsers: Runs once the users are applied, even if a setting then fails.
  /// - Returns: Nil if the node can't compare at the moment, and has nothing to apply.
  func run(afterUsers: @Sendable () async -> Void = {}) async throws -> Outcome? {
    var changed: Set<ProvisionItemKey>?
    while true {
      let node = await cluster.provisionedNode()
      // Nearly every run finds nothing to do, and shouldn't need the leader for that.
      if changed == nil, appliedTo == node.cluster || isHeld {
        guard let plan = try? await plan(for: node, .stale) else { return nil }
        if !plan.writes { return plan.outcome }
      }
      var plan = try await plan(for: node, .linearizable)
      isHeld = plan.outcome.isHeld
      if let record = plan.record,
        try await !cluster.make(.run([InternalOperationCall.storeProvision(record).call]))
      {
        continue
      }
      guard plan.applies else {
        isStarting = false
        plan.outcome.changed = changed
        return plan.outcome
      }
      let ambiguous = try await ambiguousItems(among: plan.applied)
      if plan.appliesUsers {
        // The other users don't wait, because their changes may be revocations.
        let users = plan.users.filter { !ambiguous.contains(.user($0.name)) }
        if !users.isEmpty, try await !cluster.make(.users(users)) { continue }
        guard users.count == plan.users.count else { throw NamespaceZero.refusal(in: .cluster) }
        (usersAppliedTo, isStarting, late) = (node.cluster, false, [])
        await afterUsers()
      }
      if plan.appliesRest {
        guard ambiguous.isEmpty else { throw NamespaceZero.refusal(in: .cluster) }
        try await applySettings(of: plan.changes)
        for change in plan.changes.backups { try await cluster.make(.backup(change)) }
        appliedTo = node.cluster
      }
      // The next round finds the changes in effect, and records them as current. The cluster might have refused them.
      changed = plan.applied.union(changed ?? [])
    }
  }

  /// Returns the changes whose namespace has two meanings. A line that is in effect already is none of them. Otherwise, a client
  /// that stores one key could keep every node from serving after its next start.
  private func ambiguousItems(among changes: Set<ProvisionItemKey>) async throws -> Set<ProvisionItemKey> {
    let items = changes.intersection(file.itemsOfNamespaceZero)
    guard !items.isEmpty else { return [] }
    let answer = try await cluster.answer(.by(.keyHolder, NamespaceZero.query), .linearizable)
    return NamespaceZero.hasKeys(in: answer) ? items : []
  }

  private func plan(for node: ProvisioningNodeInfo, _ consistency: ReadConsistency) async throws -> Plan {
    // A copy is recorded before it is applied, so the record is read last. Otherwise, this node could see another's new password
    // without its copy, and undo it.
    var plan = Plan(changes: try await changes(consistency))
    let needed = plan.changes.subjects
    // The node admits no client while the cluster is open against its file, so that change is undone.
    let isWronglyOpen = file.restrictsDefault && plan.changes.isOpen
    let appliesAllUsers = usersAppliedTo != node.cluster || isWronglyOpen
    late.formIntersection(plan.changes.users.map(\.name))
    plan.users = plan.changes.users.filter { appliesAllUsers || late.contains($0.name) }
    plan.appliesUsers = appliesAllUsers || !plan.users.isEmpty
    let unknown = Set(unchecked.keys.map { ProvisionItemKey.password(of: $0) })
    plan.appliesRest = appliedTo != node.cluster || isWronglyOpen
    let record = try await cluster.provisionRecord(consistency)
    let stored = try? ProvisionHistory(decoding: record.content)
    var history = stored ?? emptyHistory
    let copy = try await fingerprints(salt: history.salt, except: unknown)
    history.note(copy, of: node, except: unknown)
    let admitted = copy.keys.filter {
      history.admits($0, from: node.address, isInEffect: !needed.contains($0))
    }
    // A part of a file can do harm without the rest, such as an eviction policy without the exception for a namespace. But
    // no setting may delay a revocation.
    let held = plan.applied.subtracting(admitted)
    if held.contains(where: \.isOfUser) { plan.appliesUsers = false }
    if !held.isEmpty { (plan.appliesRest, plan.outcome.isHeld) = (false, true) }
    plan.outcome.admitsAnonymous = isWronglyOpen && held.contains(.user(User.defaultName))
    for subject in admitted where !needed.contains(subject) {
      history.makeCurrent(subject, from: node.address)
    }
    var others = history.newerCopies(than: node.address)
    for subject in needed { others[subject] = history.members(disagreeingWith: node.address, on: subject) }
    plan.record = update(record, from: stored, to: history, by: node.address)
    others = others.filter { !unknown.contains($0.key) }
    plan.outcome.differing = needed.subtracting(unknown).union(others.keys)
    plan.outcome.otherNodes = Set(others.values.joined()).sorted()
    plan.outcome.isOpen = plan.changes.isOpen
    return plan
  }

  /// Returns the record with a new history; nil if there is nothing to store.
  private func update(
    _ record: ReplicatedProvisionState, from stored: ProvisionHistory?, to history: ProvisionHistory,
    by address: String
  ) -> ReplicatedProvisionState? {
    guard history != stored else { return nil }
    var record = record
    record.content = history.encoded()
    if record.content.count <= historyBytesMax { return record }
    // A copy that doesn't fit stays out, and counts as that of a new member each time. If it displaced the others, they would
    // displace it in turn.
    guard var rest = stored, rest.members.contains(address) else { return nil }
    rest.keep(rest.members.subtracting([address]))
    record.content = rest.encoded()
    return record
  }

  /// Returns a number other than 0 for each declared value. For a secret, it is as slow to guess as a stored password.
  private func fingerprints(salt: Bytes, except unknown: Set<ProvisionItemKey>) async throws
    -> ProvisionHistory.Fingerprints
  {
    var (copy, used) = (ProvisionHistory.Fingerprints(), [Bytes: UInt64]())
    for (subject, contents) in file.contents where !unknown.contains(subject) {
      // With its subject in the salt, a guess has to be tried for each user.
      let salt = salt + subject.encoded()
      for content in contents {
        var value = fingerprints[salt + content.bytes] ?? 0
        if value == 0 {
          let digest =
            content.isSecret
            ? try await hasher.digest(of: content.bytes, salt: salt) : SHA256Digest.of(salt + content.bytes)
          value = digest.prefix(8).reduce(UInt64(0)) { $0 << 8 | UInt64($1) } | 1
        }
        copy[subject, default: []].insert(value)
        used[salt + content.bytes] = value
      }
    }
    fingerprints = used
    return copy
  }

  // MARK: - Passwords

  /// The users whose stored passwords may not be the declared ones.
  var uncheckedUsers: [DeclaredUser] { file.users.filter { unchecked[$0.name] != nil } }

  /// Compares the passwords of a few unchecked users. The next run applies those that differ.
  ///
  /// - Parameter awaited: The users for which logins are waiting.
  /// - Returns: Whether it has compared any.
  func checkPasswords(first awaited: [Bytes]) async throws -> Bool {
    guard !isStarting else { return false }
    let users = uncheckedUsers
    let urgent = users.filter { awaited.contains($0.name) }
    for user in (urgent.isEmpty ? users : urgent).prefix(Self.checkedUsersMax) { try await check(user) }
    return !users.isEmpty
  }

  /// Compares with the user as it was at the start. Otherwise, a late check would undo a command that came after readiness.
  private func check(_ user: DeclaredUser) async throws {
    guard let stored = unchecked[user.name] else { return }
    if try await change(of: user, from: stored) != nil { late.insert(user.name) }
    unchecked[user.name] = nil
  }

  private func change(of user: DeclaredUser, from stored: User?) async throws -> UserChange? {
    let salt = Bytes(SHA256Digest.of(saltSeed + user.name).prefix(PasswordHash.saltBytes))
    return try await user.change(from: stored, newSalt: salt) { [hasher] in
      try await hasher.digest(of: $0, salt: $1)
    }
  }

  // MARK: - Changes

  private func users(_ consistency: ReadConsistency) async throws -> UserTable {
    guard case .users(let users) = try await cluster.answer(.users, consistency) else {
      throw ReplicaError.unknown(.unreadable)
    }
    return users
  }

  private func figures(_ consistency: ReadConsistency) async throws -> KeyspaceFigures {
    guard case .figures(let figures) = try await cluster.answer(.figures, consistency) else {
      throw ReplicaError.unknown(.unreadable)
    }
    return figures
  }

  private func userChanges(_ consistency: ReadConsistency) async throws -> Changes {
    var changes = Changes()
    let table = try await users(consistency)
    changes.isOpen = table.isDefaultUnrestricted
    // This is read last, because a split closes a namespace before it removes its users. The file would bring those back.
    let claims = try await figures(consistency).claims
    for user in file.users {
      guard !user.belongsElsewhere(by: claims) else {
        unchecked[user.name] = nil
        continue
      }
      let stored = table[user.name]?.user
      let hasSameRules = stored.map(user.hasSameRules) == true
      // New rules need their password at once. Otherwise, other nodes would grant them to a revoked one.
      if isStarting { unchecked[user.name] = hasSameRules && !user.digests.isEmpty ? stored : nil }
      if hasSameRules, unchecked[user.name] != nil { continue }
      try await check(user)
      guard let change = try await change(of: user, from: stored) else { continue }
      changes.users.append(change)
      if !user.hasPassword || !hasSameRules { changes.subjects.insert(.user(user.name)) }
      if user.hasPassword, change.user?.passwords != stored?.passwords {
        changes.subjects.insert(.password(of: user.name))
      }
    }
    return changes
  }

  private func changes(_ consistency: ReadConsistency) async throws -> Changes {
    var changes = try await userChanges(consistency)
    let figures = try await figures(consistency)
    guard case .backups(let backups) = try await cluster.answer(.backups, consistency) else {
      throw ReplicaError.unknown(.unreadable)
    }
    changes.settings = file.settings.filter {
      !figures.settings.isSet($0.setting) || figures.settings[$0.setting] != $0.number
    }
    changes.namespaces = file.namespaceSettings.filter {
      figures.record(of: $0.namespace)?.settings[$0.setting] != $0.number
        && figures.claims[$0.namespace].map { $0.state == .frozen } ?? true
    }
    changes.backups = file.backups?.changes(in: backups) ?? []
    changes.subjects.formUnion(changes.settings.map { .setting($0.setting) })
    changes.subjects.formUnion(changes.namespaces.map { .setting($0.setting, of: $0.namespace) })
    if !changes.backups.isEmpty { changes.subjects.insert(.backups) }
    return changes
  }

  private func applySettings(of changes: Changes) async throws {
    let (settings, own) = (changes.settings, changes.namespaces)
    // Protections begin before the cluster's settings change, and end after that. Otherwise, keys could be evicted in between.
    let (added, removed) = (own.filter { $0.number != nil }, own.filter { $0.number == nil })
    if !added.isEmpty { try await cluster.make(.configure(settings.isEmpty ? own : added)) }
    if !settings.isEmpty { try await cluster.make(.set(settings)) }
    if !removed.isEmpty, added.isEmpty || !settings.isEmpty { try await cluster.make(.configure(removed)) }
  }
}
