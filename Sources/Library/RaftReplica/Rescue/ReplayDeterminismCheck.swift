import RaftCore

/// Records the outcomes of a program's commands, and compares them with those of a replay after a crash. Otherwise, a changed
/// `apply` would rewrite acknowledged history, and no verification would notice, because all replicas agree.
///
/// It is `@unchecked Sendable` because, like the applier, it is used by one thread at a time.
package final class ReplayDeterminismCheck: @unchecked Sendable {
  /// The environment variable that accepts other outcomes than those of one build. Its value is the code of that build, so it
  /// is the same for all replicas, and has no effect on the next change.
  static let acceptingVariable = "RAFTNODE_ACCEPT_REPLAY"
  /// The size of the longest outcome that is recorded, in bytes.
  static let outcomeBytesMax = 4 << 10
  /// The credit that an idle replica saves. Each millisecond of the log's time adds 1. A command without an idempotency key
  /// costs 1, and more for a long outcome. Encoding all their outcomes would slow a busy replica of a `Codable` machine.
  static let creditMax = 10_000
  private static let bytesPerCredit = 256
  /// The interval at which credit is added. With a little in every millisecond, a busy replica would write to the journal after
  /// nearly every entry.
  private static let creditMilliseconds: UInt64 = 100

  /// The last entry of the log with a recorded outcome at the start. That entry is committed, because it was applied.
  let lastRecordedIndex: LogIndex
  /// The last entry that no restart replays.
  var storedIndex = LogIndex.zero
  /// The reason why the replica must stop; nil while no outcome has differed.
  private(set) var difference: String?
  /// A warning that hasn't been passed on yet.
  var warning: String?

  private var journal: OutcomeJournal
  /// The recorded outcomes whose commands haven't run yet, with the next one at the end.
  private var expected: [OutcomeJournalRecord]
  private let build: UInt32
  /// The advice on ``ReplicaOptions/acceptedReplay``.
  private let reset: String
  private let tell: (String) -> Void
  private var hasWarned = false
  private var credit = 0
  private var creditTime: UInt64 = 0

  /// Reads the recorded outcomes.
  ///
  /// - Parameters:
  ///   - log: The recovered log; nil if the replica is new.
  ///   - accepted: The value of the ``acceptingVariable``.
  ///   - tell: Writes a line before it returns, for a program that ends without reading the replica's events.
  init(
    in files: (any ReplayCheckFile, any ReplayCheckFile), of node: NodeID,
    continuing log: RecoveredState<Bytes>?,
    build: UInt32, fileBytesMax: Int, accepting accepted: String? = nil, tell: @escaping (String) -> Void
  ) {
    let end = log.map { $0.entries.last?.id ?? $0.base } ?? .zero
    var expected: [OutcomeJournalRecord] = []
    journal = OutcomeJournal(in: files, build: build, fileBytesMax: fileBytesMax) { outcome in
      let entry = outcome.entry
      guard let log, entry.index > max(log.appliedIndex, log.base.index) else { return }
      // A replica may apply entries before it has stored them, and `recover --before` cuts off applied ones.
      let isDue =
        entry.index > end.index
        ? entry.term >= end.term : log.entries[log.base.index.distance(to: entry.index) - 1].id == entry
      if isDue { expected.append(outcome) }
    }
    expected.sort { $0.position > $1.position }
    lastRecordedIndex = expected.first { $0.entry.index <= end.index }?.entry.index ?? .zero
    if expected.contains(where: { $0.build != build && Self.code(of: $0.build) == accepted }) {
      // The replay records its own outcomes, so that the next start needs no variable.
      expected = []
      journal.removeAll()
      tell("\(Self.acceptingVariable) is set, so this replica accepts the outcomes of its replay")
    }
    (self.expected, self.build, self.tell) = (expected, build, tell)
    reset = """
      To give all replicas the state of one instead, stop them, and choose the ONE with the newest log; this one ends at entry \(end). \
      For this one, set ReplicaOptions.acceptedReplay to "\(node)". Then start the others with empty directories, as a new cluster
      """
  }

  private static func code(of build: UInt32) -> String { String(build, radix: 16) }

  private func advice(against recorded: UInt32) -> String {
    """
    To keep the old outcomes, start the old build, and stop it cleanly before you upgrade. \
    Or take a peer's state: start this replica with an empty directory, and run raftnode member replace. \
    To accept the new outcomes, start this build with the environment variable \(Self.acceptingVariable)=\(Self.code(of: recorded)), \
    which keeps the cluster and every entry. Replicas that replay less may then differ, so run raftnode verify. \(reset)
    """
  }

  /// Whether it has recorded outcomes left to compare.
  var expectsOutcomes: Bool { !expected.isEmpty }

  /// Returns whether ``note(_:keyedAs:of:in:revision:)`` needs the outcome of a command. Call this for each command, in order.
  func needsOutcome(in entry: EntryID, revision: UInt64, at time: UInt64, isKeyed: Bool) -> Bool {
    while let next = expected.last {
      // Nothing is recorded in between. Counter-example: the new build records a changed outcome that the old one had left
      // out, and stops at the next. Then the old build stops too.
      guard next.position < (entry.index, revision) else {
        return next.entry == entry && next.revision == revision
      }
      removeExpected()
    }
    if time > creditTime, time - creditTime >= Self.creditMilliseconds {
      credit = min(credit + Int(min(time - creditTime, 1 << 30)), Self.creditMax)
      creditTime = time
    }
    return isKeyed || credit > 0
  }

  /// Compares an outcome with the recorded one, or records it.
  ///
  /// - Parameter keyed: The encoding that an idempotency key has needed; nil if the command has none.
  func note(
    _ outcome: some ByteCodable, keyedAs keyed: Bytes?, of name: @autoclosure () -> String, in entry: EntryID,
    revision: UInt64
  ) {
    guard let recorded = expected.last else {
      guard let bytes = keyed ?? encodeOnCredit(outcome), bytes.count <= Self.outcomeBytesMax else { return }
      return journal.add(bytes, in: entry, revision: revision)
    }
    removeExpected()
    guard recorded.build != build || !hasWarned,
      ReplayOutcomeComparison.differs(outcome, as: keyed ?? outcome.encoded(), from: recorded.bytes)
    else { return }
    // The outcomes may be secret.
    let finding = "returns another outcome for revision \(revision) (\(name())) than before the crash"
    guard recorded.build == build else {
      let reason =
        "this build \(finding), so replaying the log would change acknowledged history. "
        + advice(against: recorded.build)
      difference = reason
      return tell("the replica stops: \(reason)")
    }
    // Counter-example to stopping: replies contain the process's ID, and no build could start the cluster after a power failure.
    let text =
      "the same build \(finding): apply depends on something besides the state and the command, so replicas may differ. "
      + "After a crash, another build would stop here"
    (warning, hasWarned) = (text, true)
    tell(text)
  }

  /// Returns nil if it has given up on a long outcome. A type's own `encode(into:)` can't be interrupted.
  private func encodeOnCredit(_ outcome: some ByteCodable) -> Bytes? {
    let bytes: Bytes? =
      if let outcome = outcome as? any FieldComparableOutcome {
        outcome.encoded(upTo: Self.outcomeBytesMax)
      } else {
        outcome.encoded()
      }
    credit -= 1 + (bytes?.count ?? Self.outcomeBytesMax) / Self.bytesPerCredit
    return bytes
  }

  private func removeExpected() { if expected.count == 1 { expected = [] } else { expected.removeLast() } }

  /// Writes the recorded outcomes. Call this before their callers get them.
  func write() { journal.write(keepingAfter: storedIndex) }
}
