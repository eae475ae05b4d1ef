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
    /// What the file has just changed; nil if it wasn't applied in this run.
    var changed: Set<ProvisionSubject>?
    /// Whether the file waits for the other copies to agree.
    var isHeld = false
    /// The subjects in which the file differs from the cluster, or from newer copies.
    var differing: Set<ProvisionSubject> = []
    /// The addresses of the members whose copies differ in those.
    var otherNodes: [String] = []
    /// Whether anonymous clients have all permissions.
    var isOpen = false
  }

  /// The changes that the cluster needs to match the file.
  private struct Changes {
    var users: [UserChange] = []
    var settings: [SettingChange] = []
    var namespaces: [NamespaceChange] = []
    var backups: [BackupChange] = []
    var subjects: Set<ProvisionSubject> = []
    var isOpen = false
  }

  private struct Plan {
    var changes: Changes
    var outcome = Outcome()
    /// The history to store; nil if it is unchanged.
    var record: ProvisionRecord?
    var applies = false

    var writes: Bool { applies || record != nil }
  }

  private var file: ProvisionFile
  private let cluster: any ProvisionedCluster
  /// The ID of the cluster that has got the file. In-memory nodes can bootstrap another one while this process runs.
  private var appliedTo: String?
  private var isHeld = false
  /// The results that take a tenth of a second for each password, with the inputs that they are for.
  private var userChanges: [Bytes: (stored: User?, change: UserChange?)] = [:]
  private var fingerprints: [Bytes: UInt64] = [:]
  /// The history with which a cluster starts. Its salt stays the same between attempts.
  private let emptyHistory = ProvisionHistory()

  init(_ file: ProvisionFile, _ cluster: any ProvisionedCluster) {
    (self.file, self.cluster) = (file, cluster)
  }

  func replaceFile(with file: ProvisionFile) {
    (self.file, appliedTo, isHeld, userChanges) = (file, nil, false, [:])
  }

  /// Compares the file with the cluster, and applies it if that is due.
  ///
  /// - Parameter afterUsers: Runs once the users are applied, even if a setting then fails.
  /// - Returns: Nil if the node can't compare at the moment, and has nothing to apply.
  func run(afterUsers: @Sendable () async -> Void = {}) async throws -> Outcome? {
    while true {
      let node = await cluster.provisionedNode()
      // Nearly every run finds nothing to do, and shouldn't need the leader for that.
      if appliedTo == node.cluster || isHeld {
        guard let plan = try? await plan(for: node, .stale) else { return nil }
        if !plan.writes { return plan.outcome }
      }
      var plan = try await plan(for: node, .linearizable)
      isHeld = plan.outcome.isHeld
      if let record = plan.record, try await !cluster.make(.run([ReservedCall.storeProvision(record).call])) {
        continue
      }
      guard plan.applies else { return plan.outcome }
      if !plan.changes.users.isEmpty {
        guard try await cluster.make(.users(plan.changes.users)) else { continue }
        plan.outcome.isOpen = try await users(.stale).isOpen
      }
      await afterUsers()
      try await applySettings(of: plan.changes)
      for change in plan.changes.backups { try await cluster.make(.backup(change)) }
      appliedTo = node.cluster
      return plan.outcome
    }
  }

  private func plan(for node: ProvisionedNode, _ consistency: ReadConsistency) async throws -> Plan {
    // A change is recorded before it is made, so the record is read last. Otherwise, this node could see another's new password
    // without its record, and undo it.
    var plan = Plan(changes: try await changes(consistency))
    let needed = plan.changes.subjects
    // The node admits no client while the cluster is open against its file, so that change is undone.
    let isDue = appliedTo != node.cluster || file.restrictsDefault && plan.changes.isOpen
    var others: [ProvisionSubject: [String]] = [:]
    if node.level >= ProvisionRecord.level {
      var record = try await cluster.provisionRecord(consistency)
      let stored = try? ProvisionHistory(decoding: record.content)
      var history = stored ?? emptyHistory
      let copy = try await fingerprints(salt: history.salt)
      history.note(copy, of: node)
      let admitted = copy.keys.filter {
        history.admits($0, from: node.address, isInEffect: !needed.contains($0))
      }
      // A part of a file can do harm without the rest, such as an eviction policy without the exception for a namespace.
      plan.outcome.isHeld = isDue && !needed.isSubset(of: admitted)
      for subject in admitted where !needed.contains(subject) || isDue && !plan.outcome.isHeld {
        history.makeCurrent(subject, from: node.address)
      }
      others = history.newerCopies(than: node.address)
      for subject in needed where !isDue || plan.outcome.isHeld {
        others[subject] = history.members(disagreeingWith: node.address, on: subject)
      }
      if history != stored {
        record.content = history.encoded()
        // A history that is too large starts over. If this copy alone is, the file works as below the feature level.
        if record.content.count > ProvisionRecord.contentBytesMax { record.content = [] }
        if stored != nil || !record.content.isEmpty { plan.record = record }
      }
    }
    plan.applies = isDue && !plan.outcome.isHeld
    plan.outcome.changed = plan.applies ? needed : nil
    plan.outcome.differing = Set(others.keys).union(plan.applies ? [] : needed)
    plan.outcome.otherNodes = Set(others.values.joined()).sorted()
    plan.outcome.isOpen = plan.changes.isOpen
    return plan
  }

  private func fingerprints(salt: Bytes) async throws -> ProvisionHistory.Fingerprints {
    var (copy, used) = (ProvisionHistory.Fingerprints(), [Bytes: UInt64]())
    for (subject, content) in file.contents {
      // With its subject in the salt, a guess has to be tried for each user.
      let salt = salt + subject.encoded()
      let compute = { @Sendable in
        Digests.fingerprint(of: content.bytes, salt: salt, isSecret: content.isSecret)
      }
      var value = fingerprints[salt + content.bytes]
      if value == nil { value = content.isSecret ? try await BlockingWork.run(compute) : compute() }
      guard let value else { throw CommandError(RuleError.noMemory.text) }
      (copy[subject], used[salt + content.bytes]) = (value, value)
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
