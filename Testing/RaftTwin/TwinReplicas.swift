import RaftCore
import RaftKV
import RaftServer
import RaftSystem

/// Two replicas that apply the same entries, and have nothing else in common.
///
/// The warm one keeps running. The cold one has the other kind of store, and restarts before each entry.
struct TwinReplicas {
  private(set) var warm: TwinReplica
  private var cold: TwinReplica
  /// The context of the latest entry.
  private(set) var context = ApplyContext.beforeRun
  /// The state of both when they were last compared.
  private(set) var snapshot: Bytes
  /// The wrapper around each piece of work of the warm replica.
  private let watch: (() -> Void) -> Void
  /// Whether the cold replica only restores snapshots. Both are in memory then.
  private let isAlone: Bool

  init(isWarmOnDisk: Bool, isAlone: Bool, watch: @escaping (() -> Void) -> Void) throws(FuzzFailure) {
    warm = try TwinReplica(hasDatabase: !isAlone && isWarmOnDisk)
    cold = try TwinReplica(hasDatabase: !isAlone && !isWarmOnDisk)
    self.isAlone = isAlone
    snapshot = warm.machine.snapshotBytes()
    self.watch = watch
  }

  /// Applies a command in the form in which it comes out of the log, and compares all that it has left behind.
  ///
  /// - Parameter level: The feature level of the entry; 0 for an entry of version 0.2.
  mutating func apply(_ command: KeyValueCommand, level: UInt8, after milliseconds: UInt64)
    throws(FuzzFailure) -> KeyValueOutcome
  {
    guard let decoded = try? KeyValueCommand(decoding: command.encoded()) else {
      throw FuzzFailure(reason: "the command cannot be read from the log")
    }
    let (previous, next) = (context, context.next(level: level, after: milliseconds))
    context = next
    var outcome = KeyValueOutcome.done
    warm.fetch(RecordPrefetchPlan(decoded).records)
    watch { outcome = warm.machine.apply(decoded, at: next) }
    try checkSignals(in: outcome)
    if case .replies(let replies) = outcome { try RESPReplyValidator.check(replies) }
    try NamespaceRecount.check(warm.machine)
    if isAlone { return outcome }
    try cold.restart(after: previous)
    try Self.expectEqual("replies", outcome, cold.machine.apply(decoded, at: next))
    try Self.expectEqual("meters", warm.machine.keyspace.meter, cold.machine.keyspace.meter)
    try compareEvents()
    snapshot = warm.machine.snapshotBytes()
    try compareStates()
    return outcome
  }

  /// Sends a query to both replicas. It also fills the caches of the warm one.
  mutating func read(_ query: KeyValueQuery, by login: Login?) throws(FuzzFailure) -> KeyValueAnswer {
    var answer = KeyValueAnswer.notText
    let sent = login.map { KeyValueQuery.by($0, query) } ?? query
    warm.fetch(RecordPrefetchPlan(sent).records)
    watch { answer = warm.machine.read(sent) }
    // This one runs on the machine itself. If it left a trace, the replicas would differ after the next entry.
    watch { _ = warm.machine.readBriefly(sent) }
    if case .replies(let replies) = answer { try RESPReplyValidator.check(replies) }
    if isAlone { return answer }
    // The replicas don't remember the same changes.
    if case .changes = query { return answer }
    // Outside the log, each replica makes its own random choices.
    if case .run(let calls) = query, calls.contains(where: Self.isRandom) { return answer }
    try Self.expectEqual("answers to a read", answer, cold.machine.read(sent))
    return answer
  }

  /// Applies the step of a split, which comes with a configuration.
  mutating func follow(_ split: Split) throws(FuzzFailure) {
    warm.machine.follow(split)
    if isAlone { return }
    try cold.restart(after: context)
    cold.machine.follow(split)
    snapshot = warm.machine.snapshotBytes()
    try compareStates()
  }

  var users: UserTable {
    if case .users(let users) = warm.machine.read(.users) { users } else { UserTable() }
  }

  /// The changes of the latest entry; nil if the history has forgotten them, as it may those of a large entry.
  var latestEvents: [KeyEvent]? { events(in: warm) }

  private func events(in replica: TwinReplica) -> [KeyEvent]? {
    if case .changed(let events, _) = replica.machine.read(.changed(from: context.revision)) {
      events
    } else {
      nil
    }
  }

  /// Flushes the warm replica.
  mutating func flush() throws(FuzzFailure) { try warm.flush() }

  /// Replaces the cold replica by one that starts from a snapshot of the warm one.
  mutating func transferSnapshot() throws(FuzzFailure) {
    if isAlone { snapshot = warm.machine.snapshotBytes() }
    try cold.restore(from: snapshot, after: context)
    try compareStates()
    // A restore counts everything anew.
    let (counted, recounted) = (warm.machine.keyspace, cold.machine.keyspace)
    try Self.expectEqual(
      "sizes", [counted.countedBytes, counted.figures.keys], [recounted.countedBytes, recounted.figures.keys])
    try Self.expectEqual("counts of the databases", counted.figures.databases, recounted.figures.databases)
  }

  /// Whether a call may run RANDOMKEY, SRANDMEMBER, OBJECT FREQ or the like, itself or in a script.
  private static func isRandom(_ call: KeyValueCall) -> Bool {
    call.info?.name == "fcall_ro"
      || call.arguments.prefix(2).contains { word in
        let text = String(decoding: word.prefix(1 << 14), as: UTF8.self).lowercased().utf8
        return ["rand", "freq", "idletime"].contains { Bytes(text).firstRange(of: Bytes($0.utf8)) != nil }
      }
  }

  // MARK: - Comparing

  private func compareStates() throws(FuzzFailure) {
    let other = cold.machine.snapshotBytes()
    // In a debug build, `==` would take most of the time.
    guard other.count != snapshot.count || memcmp(other, snapshot, other.count) != 0 else { return }
    let start = max(zip(snapshot, other).prefix { $0 == $1 }.reduce(-40) { count, _ in count + 1 }, 0)
    let (one, two) = (snapshot[start...].prefix(80), other[start...].prefix(80))
    throw FuzzFailure(reason: "the states differ from byte \(start) on: \(Array(one)) and \(Array(two))")
  }

  private func compareEvents() throws(FuzzFailure) {
    guard let one = latestEvents, let other = events(in: cold) else { return }
    try Self.expectEqual("events", one, other)
  }

  /// Checks that only the meter reports a limit, because a connection then runs commands again.
  private func checkSignals(in outcome: KeyValueOutcome) throws(FuzzFailure) {
    guard case .replies(let replies) = outcome, context.level >= FeatureLevel.ofReservedCalls,
      !context.isOfFirstFormat,
      warm.machine.keyspace.meter.refusal == nil,
      let forged = replies.first(where: { $0.isOverBudget })
    else { return }
    throw FuzzFailure(reason: "no limit was reached, but a reply says so: \(forged)")
  }

  /// Compares two values, and names the properties that differ.
  private static func expectEqual<Value: Equatable>(_ what: String, _ one: Value, _ other: Value)
    throws(FuzzFailure)
  {
    guard one != other else { return }
    let parts = zip(Mirror(reflecting: one).children, Mirror(reflecting: other).children)
      .map { (name: $0.label ?? "element", one: "\($0.value)", other: "\($1.value)") }
      .filter { $0.one != $0.other }
      .map { "\($0.name) is \($0.one.prefix(300)) when warm, and \($0.other.prefix(300)) when cold" }
    let whole = "\("\(one)".prefix(300)) when warm, and \("\(other)".prefix(300)) when cold"
    throw FuzzFailure(
      reason: "the \(what) differ: \(parts.isEmpty ? whole : parts.prefix(3).joined(separator: "; "))")
  }
}
