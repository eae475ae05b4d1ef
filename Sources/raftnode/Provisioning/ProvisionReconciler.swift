import RaftCore
import RaftKV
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
    var appliesUsers = false
    var appliesRest = false

    var applies: Bool { appliesUsers || appliesRest }
    var writes: Bool { applies || record != nil }
    /// The subjects that applying changes.
    var applied: Set<ProvisionItemKey> {
      changes.subjects.filter { $0.isOfUser ? appliesUsers : appliesRest }
    }
  }

  private var file: ProvisionFile
  private let cluster: any ProvisioningReplicaAccess
  /// The ID of the cluster that has got the file. In-memory nodes can bootstrap another one while this process runs.
  private var appliedTo: String?
  /// That of the cluster that has got the users, which don't wait for the rest.
  private var usersAppliedTo: String?
  private var isHeld = false
  private let historyBytesMax: Int
  /// The results that take a tenth of a second for each password, with the inputs that they are for.
  private var userChanges: [Bytes: (stored: User?, change: UserChange?)] = [:]
  private var fingerprints: [Bytes: UInt64] = [:]
  /// The history with which a cluster starts. Its salt stays the same between attempts.
  private let emptyHistory = ProvisionHistory()

  init(
    _ file: ProvisionFile, _ cluster: any ProvisioningReplicaAccess,
    historyBytesMax: Int = ReplicatedProvisionState.contentBytesMax
  ) {
    (self.file, self.cluster, self.historyBytesMax) = (file, cluster, historyBytesMax)
  }

  func replaceFile(with file: ProvisionFile) {
    (self.file, appliedTo, usersAppliedTo, isHeld, userChanges) = (file, nil, nil, false, [:])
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
        plan.outcome.changed = changed
        return plan.outcome
      }
      if plan.appliesUsers {
        if !plan.changes.users.isEmpty, try await !cluster.make(.users(plan.changes.users)) { continue }
        usersAppliedTo = node.cluster
        await afterUsers()
      }
      if plan.appliesRest {
        try await applySettings(of: plan.changes)
        for change in plan.changes.backups { try await cluster.make(.backup(change)) }
        appliedTo = node.cluster
      }
      // The next round finds the changes in effect, and records them as current. The cluster might have refused them.
      changed = plan.applied.union(changed ?? [])
    }
  }

  private func plan(for node: ProvisioningNodeInfo, _ consistency: ReadConsistency) async throws -> Plan {
    // A copy is recorded before it is applied, so the record is read last. Otherwise, this node could see another's new password
    // without its copy, and undo it.
    var plan = Plan(changes: try await changes(consistency))
    let needed = plan.changes.subjects
    // The node admits no client while the cluster is open against its file, so that change is undone.
    let isWronglyOpen = file.restrictsDefault && plan.changes.isOpen
    plan.appliesUsers = usersAppliedTo != node.cluster || isWronglyOpen
    plan.appliesRest = appliedTo != node.cluster || isWronglyOpen
    var others: [ProvisionItemKey: [String]] = [:]
    if node.level >= ReplicatedProvisionState.level {
      let record = try await cluster.provisionRecord(consistency)
      let stored = try? ProvisionHistory(decoding: record.content)
      var history = stored ?? emptyHistory
      let copy = try await fingerprints(salt: history.salt)
      history.note(copy, of: node)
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
      others = history.newerCopies(than: node.address)
      for subject in needed { others[subject] = history.members(disagreeingWith: node.address, on: subject) }
      plan.record = update(record, from: stored, to: history, by: node.address)
    }
    plan.outcome.differing = needed.union(others.keys)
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

  private func fingerprints(salt: Bytes) async throws -> ProvisionHistory.Fingerprints {
    var (copy, used) = (ProvisionHistory.Fingerprints(), [Bytes: UInt64]())
    for (subject, contents) in file.contents {
      // With its subject in the salt, a guess has to be tried for each user.
      let salt = salt + subject.encoded()
      for content in contents {
        let compute = { @Sendable in
          PasswordHashing.fingerprint(of: content.bytes, salt: salt, isSecret: content.isSecret)
        }
        var value = fingerprints[salt + content.bytes]
        if value == nil { value = content.isSecret ? try await BlockingWork.run(compute) : compute() }
        guard let value else { throw CommandError(ACLRuleError.noMemory.text) }
        copy[subject, default: []].insert(value)
        used[salt + content.bytes] = value
      }
    }
    fingerprints = used
    return copy
  }

  // MARK: - Changes

  private func users(_ consistency: ReadConsistency) async throws -> UserTable {
    guard case .users(let users) = try await cluster.answer(.users, consistency) else {
      throw ReplicaError.unknown(.unreadable)
    }
    return users
  }

  private func changes(_ consistency: ReadConsistency) async throws -> Changes {
    var changes = Changes()
    let table = try await users(consistency)
    changes.isOpen = table.isOpen
    for user in file.users {
      let stored = table[user.name]?.user
      if userChanges[user.name].map({ $0.stored != stored }) ?? true {
        userChanges[user.name] = (stored, try await BlockingWork.run { try user.change(in: table) })
      }
      guard let change = userChanges[user.name]?.change else { continue }
      changes.users.append(change)
      if !user.hasPassword || stored.map(user.hasSameRules) != true {
        changes.subjects.insert(.user(user.name))
      }
      if user.hasPassword, change.user?.passwords != stored?.passwords {
        changes.subjects.insert(.password(of: user.name))
      }
    }
    guard case .figures(let figures) = try await cluster.answer(.figures, consistency),
      case .backups(let backups) = try await cluster.answer(.backups, consistency)
    else { throw ReplicaError.unknown(.unreadable) }
    changes.settings = file.settings.filter {
      !figures.settings.isSet($0.setting) || figures.settings[$0.setting] != $0.number
    }
    changes.namespaces = file.namespaceSettings.filter {
      figures.record(of: $0.namespace)?.settings[$0.setting] != $0.number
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
