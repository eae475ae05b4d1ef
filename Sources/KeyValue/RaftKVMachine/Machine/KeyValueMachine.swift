import RaftCore
import RaftStateMachine
import RaftStore

/// The replicated key-value store. It has isolated namespaces of keys. Namespaces and keys are bytes, and
/// each value is a `StoredValue`. The client protocols give them their meaning and enforce their limits.
///
/// Time comes from the log. It advances with each command, and stands still in between.
public struct KeyValueMachine: StateMachine {
  /// The number of expired keys that each command, or tick, removes in addition to its own work. It grows
  /// with that work, so that reclaiming keeps up with clients that create many keys at once.
  var reclaimedWithCommand: Int {
    guard !keyspace.rules.unitsOnlyReject else { return 4 + 2 * keyspace.tally.keys }
    return 4 + min(keyspace.meter.units / WorkMeter.changeUnits, 1_024)
  }
  private static var reclaimedWithTick: Int { 1_000 }
  /// The same limit for members of removed collections.
  var membersWithCommand: Int {
    guard !keyspace.rules.unitsOnlyReject else {
      return 16 + 4 * keyspace.tally.keys + 2 * keyspace.tally.members
    }
    return min(16 + keyspace.meter.units / WorkMeter.lookupUnits, 10_000)
  }
  /// A record that is a page takes longer than a single member, and every other client waits for the tick.
  private var membersWithTick: Int { keyspace.rules.worksByPages ? 400 : 1_000 }

  /// The data.
  package internal(set) var keyspace: Keyspace
  /// The users and their permissions.
  var users: UserTable
  var memory: ReplicatedCommandMemoryBudget
  var renewable = OutageProtectedRenewableKeys()
  var victims = EvictionKeyChooser()
  let use = KeyAccessTracker()
  let timerSlot = SlowLogTimerReference()
  let work = NamespaceWork()
  /// The work that ``work`` doesn't know of yet.
  var unreportedUnits = (write: 0, read: 0)
  /// The latest notable changes, which the replica logs.
  var notable: [AuditEvent] = []
  /// The context for commands in the log, and the one for reads that only this node runs. Each has the permissions
  /// of its latest user.
  var logContext = CommandContext()
  var readContext: CommandContext
  /// Whether only the proposer gets the outcome of the current command.
  private(set) var isOutcomePrivate = false
  /// Whether the current query is in the log. Every replica then sees its uses of keys, so none reports them.
  var isReadingInLog = false
  /// In a copy that answers an ``ExportQuery``, the part of the history that it needs; nil if that is forgotten.
  var changesForExport: [ChangedKey]?
  /// The memory that the earlier commands of the current entry have taken.
  private var entryBytes = 0

  /// Whether the current entry has created so much data that resumable commands leave their calls to a later one.
  var isEntryFull: Bool {
    mutating get { entryBytes &+ keyspace.meter.heldBytes >= WorkMeter.entryMemoryBytes }
  }

  /// Creates an empty store in memory.
  public init() { self.init(backend: NodeBackend()) }

  /// Creates a store with the contents of `backend`, which must be the same on all replicas.
  ///
  /// - Parameters:
  ///   - backend: The storage for the data.
  ///   - history: The history of the latest changes, for clients that follow them. Each replica has its own.
  package init(backend: NodeBackend, history: ChangeHistory = ChangeHistory()) {
    keyspace = Keyspace(backend: backend)
    users = UserTable(in: backend)
    memory = ReplicatedCommandMemoryBudget(in: backend)
    readContext = logContext.forReads(with: use)
    keyspace.history = history
    keyspace.loadTime()
    keyspace.loadNamespaces()
    keyspace.namespaces.mark(owned: users.ownedNamespaces)
  }

  /// Applies a command to the store.
  public mutating func apply(_ command: KeyValueCommand, at context: ApplyContext) -> KeyValueOutcome {
    defer { keepCounts() }
    defer { if keyspace.namespaces.hasChanges { storeNamespaces() } }
    defer { if keyspace.touched.hasDigests { noteUses() } }
    keyspace.revision = context.revision
    keyspace.rules = Rules(context)
    isOutcomePrivate = context.isOutcomePrivate
    keyspace.history.begin(context.revision)
    keyspace.history.trail?.clear()
    (keyspace.tally, keyspace.command) = (Keyspace.LogEntryCounters(), "")
    if keyspace.rules.takesLimitsFromSettings {
      keyspace.beginWork(in: command.firstNamespace, totalBytesMax: memory.commandBytesMax)
      if keyspace.rules.countsItems { keyspace.meter.countItems() }
    } else {
      keyspace.meter = keyspace.rules.limitsWork ? WorkMeter() : .unlimited
    }
    if !context.continuesEntry { entryBytes = 0 }
    defer {
      entryBytes &+= keyspace.meter.heldBytes
      count(work: keyspace.meter.units, in: command.firstNamespace, isRead: false)
    }
    let formerTime = keyspace.time
    if context.time > formerTime {
      let gap = context.time - keyspace.time
      if gap >= OutageProtectedRenewableKeys.outageMin { renewable.outlast(gap, in: &keyspace) }
      if context.time / 1_000 > keyspace.time / 1_000 {
        use.note(context.revision, atSeconds: context.time / 1_000)
      }
      keyspace.time = context.time
      keyspace.storeTime()
    }
    if keyspace.namespaces.keepsVersions {
      VersionRecorder.begin(
        by: command.login.user, after: formerTime, mayGrowData: command.mayGrowData, &keyspace)
    }
    defer { if keyspace.notableActions.count > 0 { concludeNotableActions(of: command) } }
    if keyspace.legacyGarbage.mayExist, keyspace.rules.ownsGarbage { keyspace.adoptLegacyGarbage() }
    defer { if keyspace.garbage.mayExist { reclaimGarbage(after: command) } }
    switch command {
    case .by(let login, let command): return perform(command, by: login)
    case .users: return perform(command, by: .anonymous)
    default: return users.isOpen ? perform(command) : perform(command, by: .anonymous)
    }
  }

  @inline(never)
  private mutating func storeNamespaces() {
    if keyspace.namespaces.keepsVersions { VersionSweeper.makeRoom(&keyspace) }
    keyspace.namespaces.store(in: &keyspace.backend)
  }

  @inline(never)
  private mutating func reclaimGarbage(after command: KeyValueCommand) {
    let steps = keyspace.reclaimGarbage(of: command.namespaces(limit: 16), steps: membersWithCommand)
    count(work: steps * WorkMeter.newMemberUnits, in: command.firstNamespace, isRead: false)
  }

  @inline(never)
  private mutating func noteUses() {
    use.note(logged: keyspace.touched.take(), at: keyspace.revision, counts: countsUses)
  }

  /// Applies a command without checking any permissions.
  mutating func perform(_ command: KeyValueCommand) -> KeyValueOutcome {
    switch command {
    case .put(let namespace, let key, let value):
      return make(KeyChange(namespace: namespace, key: key, action: .put(value, milliseconds: nil)))
    case .delete(let namespace, let key):
      return make(KeyChange(namespace: namespace, key: key, action: .delete))
    case .run(let calls, let watched): return perform(calls, watched: watched, with: nil)
    case .tick:
      keyspace.reclaimExpired(limit: Self.reclaimedWithTick)
      if keyspace.claims.isPruning { prune() }
      keyspace.reclaimGarbage(limit: membersWithTick)
      CollectionLayoutMigrator.advance(&keyspace)
      if keyspace.namespaces.keepsVersions { VersionSweeper.advance(&keyspace) }
      if !keyspace.rules.ownsGarbage { ExpiryIndexCleanupCursor.advance(&keyspace, steps: membersWithTick) }
      if keyspace.namespaces.isMeasuring {
        // Measuring may move the slots that the changes so far refer to.
        keyspace.namespaces.store(in: &keyspace.backend)
        keyspace.namespaces.measure(in: &keyspace.backend)
      }
    case .change(let changes):
      let outcome = make(changes)
      keyspace.reclaimExpired(limit: reclaimedWithCommand)
      return outcome
    case .users(let changes): return change(users: changes)
    case .backup(let change): return self.change(backups: change)
    case .by(let login, let command): return perform(command, by: login)
    }
    return .done
  }

  @inline(__always)
  mutating func startStopwatch() -> CallStopwatch { CallStopwatch(timerSlot, units: keyspace.meter.units) }

  /// Answers a query from the state after the last command.
  public func read(_ query: KeyValueQuery) -> KeyValueAnswer {
    var copy = self
    return copy.ask(query, isBrief: false)
  }

  /// The approximate size of the data in bytes, either in memory or as stored.
  public var dataBytes: Int {
    keyspace.backend.store.dataBytes(keyspace.counts, codeBytes: keyspace.namespaces.codeBytes)
  }

  @inline(__always)
  mutating func keepCounts() {
    keyspace.backend.store.keep(keyspace.counts, at: keyspace.time, by: keyspace.rules)
  }

  /// Continues from existing data that includes all commands up to `revision`. Earlier changes are unknown.
  public mutating func resume(after revision: UInt64) {
    keyspace.revision = revision
    victims = EvictionKeyChooser()
    keyspace.history.restart(after: revision)
    keyspace.formerPages = StringPageHistory()
    keyspace.messages = .forMessages
    keyspace.messages.forget(through: revision)
  }
}

extension KeyValueMachine: StoredStateMachine {
  /// Makes `state` the storage for the data, including any data already in it.
  public mutating func keep(in state: MachineState) {
    self = KeyValueMachine(backend: NodeBackend(in: state), history: keyspace.history)
    if let counts = state.storedCounts.flatMap({ KeyspaceStatistics($0, at: keyspace.time) }) {
      keyspace.counts = counts
      let stored = state.storedIndexBytes
      keyspace.counts.indexBytes = stored?.all ?? KeyspaceStatistics.measureIndexes(in: keyspace.backend)
      state.exemptIndexBytes = stored?.exempt ?? keyspace.counts.indexBytes
      keyspace.counts.recountNamed(in: keyspace.backend, fileBytes: state.estimatedBytes)
    } else {
      keyspace.counts =
        KeyspaceStatistics(reading: keyspace.backend)
        ?? KeyspaceStatistics(estimating: keyspace.backend, bytes: state.estimatedBytes)
    }
  }

  /// Returns a read-only store with the contents of `view`.
  public func frozen(in view: MachineStateView) -> KeyValueMachine {
    KeyValueMachine(backend: NodeBackend(view))
  }
}
