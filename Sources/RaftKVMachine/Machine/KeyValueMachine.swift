import RaftCore
import RaftServer
import RaftStore

/// The replicated key-value store. It has isolated namespaces of keys. Namespaces and keys are bytes, and
/// each value is a ``StoredValue``. The client protocols give them their meaning and enforce their limits.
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
  private static var membersWithTick: Int { 1_000 }

  /// The data.
  package internal(set) var keyspace: Keyspace
  /// The users and their rights.
  var users: UserTable
  /// The settings of the cluster, as stored.
  package internal(set) var settings: ClusterSettings
  var victims = VictimChooser()
  let use = KeyUse()
  /// The latest notable changes, which the replica logs.
  var notable: [NotableChange] = []
  /// The context for commands in the log, and the one for reads that only this node runs.
  let logContext = CommandContext()
  private let readContext: CommandContext

  /// Creates an empty store in memory.
  public init() { self.init(backend: NodeBackend()) }

  /// Creates a store with the contents of `backend`, which must be the same on all replicas.
  ///
  /// - Parameters:
  ///   - backend: The storage for the data.
  ///   - history: The history of the latest changes, for clients that follow them. Each replica has its own.
  @_documentation(visibility: package)
  public init(backend: NodeBackend, history: ChangeHistory = ChangeHistory()) {
    keyspace = Keyspace(backend: backend)
    users = UserTable(in: backend)
    settings = StoredSettings.read(from: backend)
    readContext = logContext.forReads()
    keyspace.history = history
    keyspace.time = keyspace.storedTime
  }

  /// Applies a command to the store.
  public mutating func apply(_ command: KeyValueCommand, at context: ApplyContext) -> KeyValueOutcome {
    defer { keyspace.backend.store.keep(keyspace.counts, at: keyspace.time) }
    keyspace.touched.isWanted = settings.policy.followsUse
    defer { use.note(logged: exchange(&keyspace.touched, with: TouchedKeys()).digests, at: context.revision) }
    keyspace.revision = context.revision
    keyspace.rules = Rules(context)
    keyspace.history.begin(context.revision)
    (keyspace.tally, keyspace.command) = (Keyspace.Tally(), "")
    keyspace.meter =
      keyspace.rules.takesLimitsFromSettings
      ? WorkMeter(settings) : keyspace.rules.limitsWork ? WorkMeter() : .unlimited
    if context.time > keyspace.time {
      keyspace.time = context.time
      keyspace.storeTime()
    }
    defer { if keyspace.deeds.count > 0 { concludeDeeds(of: command) } }
    switch command {
    case .by(let login, let command): return perform(command, by: login)
    case .users: return perform(command, by: .anonymous)
    default: return users.isOpen ? perform(command) : perform(command, by: .anonymous)
    }
  }

  /// Applies a command without checking any rights.
  mutating func perform(_ command: KeyValueCommand) -> KeyValueOutcome {
    switch command {
    case .put(let namespace, let key, let value):
      _ = make([KeyChange(namespace: namespace, key: key, action: .put(value, milliseconds: nil))])
    case .delete(let namespace, let key):
      _ = make([KeyChange(namespace: namespace, key: key, action: .delete)])
    case .run(let calls, let watched): return perform(calls, watched: watched, with: nil)
    case .tick:
      keyspace.reclaimExpired(limit: Self.reclaimedWithTick)
      keyspace.reclaimMembers(limit: Self.membersWithTick)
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

  /// Answers a query from the state after the last command.
  public func read(_ query: KeyValueQuery) -> KeyValueAnswer {
    if case .by(let login, let query) = query { return answer(query, by: login) }
    return users.isOpen ? answer(query) : answer(query, by: .anonymous)
  }

  /// Answers a query. Only scripts are checked against the user's rights.
  ///
  /// - Parameter isBrief: Whether to answer only the calls that fit into ``briefUnits``, which may be none.
  func answer(_ query: KeyValueQuery, with rights: Rights? = nil, isBrief: Bool = false) -> KeyValueAnswer {
    let revision = keyspace.revision
    var view = keyspace
    (view.meter, view.rules) = (WorkMeter(settings), keyspace.rules.forReads)
    view.touched.isWanted = settings.policy.followsUse
    defer { use.note(read: view.touched.digests, after: revision) }
    switch query {
    case .get(let namespace, let key):
      guard let value = JSONView.value(of: key, in: namespace, &view) else { return .value(nil) }
      return value.json.map { .value($0) } ?? .notText
    case .run(let calls):
      if case .reserved(.victims(let bytesMax)) = RunForm(calls) {
        return .replies([eviction(below: bytesMax)])
      }
      if calls.count == 1, calls[0].isReserved, calls[0] == NamespaceSize.call {
        return .replies(isBrief ? [] : [NamespaceSize.reply(from: view)])
      }
      return .replies(replies(to: calls, on: &view, with: rights, isBrief: isBrief))
    case .namespaces:
      // One more than a client receives.
      return .namespaces(NamespaceCounts.names(limit: AnswerLimit.namespaces + 1, in: keyspace.backend))
    case .versions(let keys):
      view.touched.isInspecting = true
      return .versions(
        keys.map { key in
          view.meter = WorkMeter()
          var version = (try? view.version(of: key)) ?? 0
          if version == 0, key.version == WatchedKey.absence { version = WatchedKey.absence | revision }
          return WatchedKey(namespace: key.namespace, key: key.key, version: version)
        })
    case .clock:
      // Ticks also remove the remains of deleted collections.
      return .clock(now: keyspace.time, nextExpiry: keyspace.hasGarbage ? keyspace.time : keyspace.nextExpiry)
    case .lookup(let namespace, let key):
      return .found(KeyFinding(value: JSONView.value(of: key, in: namespace, &view), time: keyspace.time))
    case .page(let query): return .page(.read(query, from: view))
    case .namespacePage(let lower, let limit):
      return .namespacePage(.read(from: lower, limit: limit, in: keyspace.backend))
    case .changes(let query):
      return keyspace.history.page(query, applied: revision).map { .changes($0) }
        ?? .forgotten(before: keyspace.history.forgottenThrough + 1)
    case .changed(let first):
      return .changed(keyspace.history.events(from: first), through: revision)
    case .messages(let first):
      let isWhole = first > keyspace.messages.forgottenThrough
      return .changed(isWhole ? keyspace.messages.remembered(from: first) : nil, through: revision)
    case .position: return .position(revision)
    case .figures: return .figures(keyspace.figures)
    case .users: return .users(users)
    case .backups: return .backups(backups)
    case .by(let login, let query): return answer(query, by: login)
    }
  }

  /// Runs commands that only read, as many as one answer and its budget hold.
  private func replies(
    to calls: [KeyValueCall], on view: inout Keyspace, with rights: Rights?, isBrief: Bool
  ) -> [Reply] {
    let context = readContext.limited(to: rights)
    var replies: [Reply] = []
    replies.reserveCapacity(calls.count)
    var bytes = 0
    if isBrief { view.meter.leave(min(2 * Self.briefUnits, view.meter.unitsLeft)) }
    for call in calls where bytes < AnswerLimit.readBytes {
      view.backend.store.warm(calls[...], at: replies.count)
      let info = call.info
      guard info?.isWrite != true else {
        replies.append(.error("ERR a command that changes something is proposed, not asked"))
        continue
      }
      let reply = CommandInterpreter.execute(
        call.arguments, info, namespace: call.namespace, in: context, takesFlatReply: call.takesFlatReply,
        on: &view)
      if isBrief, view.meter.unitsLeft < Self.briefUnits { break }
      // The next batch starts with it, and has its own budget.
      if view.meter.refusal != nil, !replies.isEmpty { break }
      bytes += reply.bytes
      replies.append(reply)
    }
    return replies
  }

  /// The approximate size of the data in bytes, either in memory or as stored.
  public var dataBytes: Int { keyspace.backend.memoryBytes ?? max(keyspace.counts.bytes, 0) }

  /// Continues from existing data that includes all commands up to `revision`. Earlier changes are unknown.
  public mutating func resume(after revision: UInt64) {
    keyspace.revision = revision
    victims = VictimChooser()
    keyspace.history.restart(after: revision)
    keyspace.messages = .forMessages
    keyspace.messages.forget(through: revision)
  }
}

extension KeyValueMachine: StoredStateMachine {
  /// Makes `state` the storage for the data, including any data already in it.
  public mutating func keep(in state: MachineState) {
    self = KeyValueMachine(backend: NodeBackend(in: state), history: keyspace.history)
    if let counts = state.storedCounts.flatMap({ KeyspaceCounts($0, at: keyspace.time) }) {
      keyspace.counts = counts
      keyspace.counts.recountNamed(in: keyspace.backend, fileBytes: state.estimatedBytes)
    } else {
      keyspace.counts =
        KeyspaceCounts(reading: keyspace.backend)
        ?? KeyspaceCounts(estimating: keyspace.backend, bytes: state.estimatedBytes)
    }
  }

  /// Returns a read-only store with the contents of `view`.
  public func frozen(in view: MachineStateView) -> KeyValueMachine {
    KeyValueMachine(backend: NodeBackend(view))
  }
}
