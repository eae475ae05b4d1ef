import RaftCore
import RaftStateMachine
import RaftStore
import Synchronization

/// The shortcuts of a replica's key-value machine, with its latest summary.
package final class KeyValueFastPaths: MachineFastPaths {
  package var isAvailable = false
  /// The users and settings must be current. Counter-example to having no users while a script runs: the node takes its
  /// cluster for an open one, and lets anyone change its members.
  private var latestUsers = UserTable()
  private var userChanges = 0
  private var latestSettings = ClusterSettings()
  private var revision: UInt64 = 0
  private var figures: KeyValueAnswer?
  private var backups: KeyValueAnswer?
  private var notable: [AuditEvent] = []
  /// The use of keys, as the current machine knows it.
  package private(set) var use: KeyAccessTracker?
  package private(set) var work = NamespaceWork()
  /// Whether namespaces take turns. They do once any has settings or an owner, or several have had keys or done work.
  package private(set) var hasTenants = false
  /// Whether ticks may free garbage.
  package private(set) var hasGarbage = false
  package private(set) var historyBytes = 0
  package private(set) var namespaces = NamespaceSettingsCache.empty
  package private(set) var room = ReservedRoom()
  /// Whether any limit may reserve room, which each write asks.
  package private(set) var hasLimits = false
  /// Whether any namespace keeps versions, and whose may grow.
  package private(set) var keepsVersions = false
  package private(set) var versionRoom = VersionRoom.free
  package private(set) var claims = NamespaceClaims()
  /// Whether those close any namespace, or did so before. It spares each write a comparison.
  package private(set) var hadClaims = false
  /// Whether any namespace exceeds its own limit, which each write asks.
  package private(set) var hasExcess = false
  /// While that is so, the namespaces in which ticks may free garbage. From feature level 11, their own writes do that instead.
  package private(set) var namespacesWithGarbage: [Bytes] = []
  private var memory = ReplicatedCommandMemoryBudget(in: NodeBackend())
  private var timer: SlowLogTimer?
  private var timerSlot: SlowLogTimerReference?

  /// The most memory that one command may take, and whether writes that may create much data are postponed.
  package var commandBytesMax: Int { memory.commandBytesMax }
  package var isPostponing: Bool { memory.isPostponing }
  /// The count that the ceiling of a ``CallListFlags/retry`` refers to.
  package var grownBytes: UInt64 { memory.grownBytes }

  /// The users and the settings that the node has applied; nil if it doesn't know them yet.
  package var users: UserTable? { isAvailable ? latestUsers : nil }
  package var settings: ClusterSettings? { isAvailable ? latestSettings : nil }
  /// A number that changes whenever ``users`` does.
  package var usersEdition: Int { isAvailable ? userChanges + 1 : 0 }

  package init() {}

  package func summarize(_ machine: borrowing KeyValueMachine) {
    if machine.notable.last?.revision ?? 0 > revision {
      notable = machine.notable.filter { [revision] in $0.revision > revision }
    }
    if latestUsers.identity !== machine.users.identity {
      (latestUsers, userChanges) = (machine.users, userChanges + 1)
    }
    (latestSettings, revision) = (machine.settings, machine.keyspace.revision)
    hasGarbage =
      machine.keyspace.garbage.mayExist || machine.keyspace.expiries.mayBeStale
      || machine.keyspace.legacyGarbage.isPending
    if namespaces !== machine.keyspace.namespaces.summary {
      namespaces = machine.keyspace.namespaces.summary
      hasExcess = !namespaces.excesses.isEmpty
    }
    room = machine.keyspace.reservedRoom
    hasLimits = room.limitBytes > 0
    (keepsVersions, versionRoom) = (machine.keyspace.namespaces.keepsVersions, machine.keyspace.versionRoom)
    if hadClaims || machine.keyspace.hasClaims { (claims, hadClaims) = (machine.keyspace.claims, true) }
    if !hasTenants, machine.keyspace.namespaces.isShared { beginTurns(machine.work) }
    if hasExcess { namespacesWithGarbage = machine.keyspace.legacyGarbage.owners.map(\.namespace) }
    (memory, historyBytes) = (machine.memory, machine.keyspace.history.bytes)
    guard use !== machine.use else { return }
    (use, timerSlot, work) = (machine.use, machine.timerSlot, machine.work)
    if let timer { machine.timerSlot.timer.withLock { $0 = timer } }
  }

  /// Returns the timer of this machine and of those that replace it. The first call starts it.
  package func timeCalls(by clock: @escaping @Sendable () -> UInt64) -> SlowLogTimer {
    let timer = self.timer ?? SlowLogTimer(clock: clock)
    self.timer = timer
    timerSlot?.timer.withLock { $0 = timer }
    return timer
  }

  package func takeNotableChanges() -> [AuditEvent] { exchange(&notable, with: []) }

  package func summarizeRarely(_ machine: borrowing KeyValueMachine) {
    (figures, backups) = (.figures(machine.keyspace.figures), .backups(machine.backups))
    if !hasTenants, machine.work.namespaceCount > 1 { beginTurns(machine.work) }
  }

  @inline(never)
  private func beginTurns(_ work: NamespaceWork) {
    // The first turns must not wait for the work of all the time before.
    var earlier: [TenantCharge] = []
    work.takeCharges(into: &earlier)
    hasTenants = true
  }

  package func takeCharges(into list: inout [TenantCharge]) -> Bool {
    if hasTenants { work.takeCharges(into: &list) }
    return !list.isEmpty
  }

  package func tenant(of query: KeyValueQuery) -> UInt64 { NamespaceWork.tenant(of: query.firstNamespace) }

  package func isSurelyReadable(_ command: KeyValueCommand) -> Bool {
    switch command {
    case .put, .delete, .run, .tick, .change: true
    case .users, .backup, .by(_, .by): false
    case .by(_, let command): isSurelyReadable(command)
    }
  }

  package func wantedRecords(of command: KeyValueCommand) -> [PrefetchRequest] {
    RecordPrefetchPlan(command).records
  }

  package func wantedRecords(ofQuery query: KeyValueQuery) -> [PrefetchRequest] {
    RecordPrefetchPlan(query).records
  }

  package func recall(_ query: KeyValueQuery) -> KeyValueAnswer? {
    switch query {
    case .users: return .users(latestUsers)
    case .position: return .position(revision)
    case .backups: return backups
    case .figures:
      guard case .figures(var figures) = figures else { return nil }
      (figures.settings, figures.claims) = (latestSettings, claims)
      return .figures(figures)
    default: return nil
    }
  }

  package func readBriefly(
    _ machine: inout KeyValueMachine, _ query: KeyValueQuery, at moment: ReadContext,
    into result: inout Result<KeyValueAnswer, ReplicaError>
  ) -> BoundedReadResult {
    machine.keyspace.reading = ReadOnlyQueryState(moment, after: machine.keyspace.time)
    machine.keyspace.reading.isBrief = true
    defer { machine.keyspace.reading = ReadOnlyQueryState() }
    guard let answer = machine.readBriefly(query), !machine.keyspace.reading.hasMetLongValue else {
      // A long query waits for a tick if any key is overdue. Otherwise, it might have to run twice.
      if moment.mayAwaitTick { machine.keyspace.noteNextExpiry() }
      return machine.keyspace.reading.hasSeenOverdue ? .needsTick : .tooLong
    }
    guard !machine.keyspace.reading.hasSeenOverdue else { return .needsTick }
    result = .success(answer)
    return .answered
  }

  package func read(_ machine: KeyValueMachine, _ query: KeyValueQuery, at moment: ReadContext)
    -> KeyValueAnswer
  {
    var copy = machine
    copy.keyspace.reading = ReadOnlyQueryState(moment, after: machine.keyspace.time)
    return copy.ask(query, isBrief: false)
  }

  package var tick: KeyValueCommand? { .tick }

  package func detach(
    _ machine: KeyValueMachine, for query: KeyValueQuery, in view: MachineStateView?,
    as long: BackgroundQueryHandle
  ) -> KeyValueMachine {
    var copy = machine.detached(in: view, for: long)
    if let export = ExportQuery(query), let position = export.cursor?.position {
      copy.changesForExport = machine.keyspace.history.changedKeys(in: export.namespace, from: position)
    }
    return copy
  }
}

extension KeyValueMachine: MachineWithHooks {
  /// The budget of a read on the loop's thread, about 3 ms on a slow processor. It also bounds the reply.
  ///
  /// A read gets twice as much, and counts as too long if it uses more than this. Counter-example to waiting for a
  /// refusal: some commands visit only as many records as the budget allows, and would answer with fewer.
  var briefUnits: Int { mutating get { keyspace.reading.isMemoryTight ? 512 << 10 : 8 << 20 } }

  package static var hooks: MachineHooks<Self> {
    MachineHooks(
      makeFastPaths: { KeyValueFastPaths() }, splitter: { pieces(of: $0, over: $1) }, backups: ownBackups)
  }

  /// Answers a query, or the first calls of one, within the small budget. Returns nil if the first call exceeds it.
  package mutating func readBriefly(_ query: KeyValueQuery) -> KeyValueAnswer? {
    let answer = ask(query, isBrief: true)
    if case .replies(let replies) = answer, replies.isEmpty { return nil }
    return answer
  }

  /// Returns a copy for queries on another thread. Unlike ``frozen(in:)``, it keeps the revision and the positions of
  /// scans.
  package func detached(in view: MachineStateView?, for long: BackgroundQueryHandle? = nil)
    -> KeyValueMachine
  {
    var copy = self
    if let view { copy.keyspace.backend = NodeBackend(view) }
    copy.keyspace.backend.longQuery = long
    // While the copy shared them, the next write would have to copy them.
    (copy.keyspace.history, copy.keyspace.messages) = (ChangeHistory(), ChangeHistory())
    copy.keyspace.formerPages = StringPageHistory()
    return copy
  }
}
