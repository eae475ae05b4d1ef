import RaftCore

/// Records the outcomes of a program's commands, and compares them with those of a replay after a crash. Otherwise, a changed
/// `apply` would rewrite acknowledged history, and no verification would notice, because all replicas agree.
///
/// It is `@unchecked Sendable` because, like the applier, it is used by one thread at a time.
package final class ReplayDeterminismCheck: @unchecked Sendable {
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
  private let advice: String
  private let tell: (String) -> Void
  private var hasWarned = false
  private var credit = 0
  private var creditTime: UInt64 = 0

  /// Reads the recorded outcomes.
  ///
  /// - Parameters:
  ///   - log: The recovered log; nil if the replica is new.
  ///   - tell: Writes a line before it returns, for a program that ends without reading the replica's events.
  init(
    in files: (any ReplayCheckFile, any ReplayCheckFile), of node: NodeID,
    continuing log: RecoveredState<Bytes>?,
    build: UInt32, fileBytesMax: Int, tell: @escaping (String) -> Void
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
    (self.expected, self.build, self.tell) = (expected, build, tell)
    advice = """
      Start the old build, and stop it cleanly before you upgrade. \
      Or take a peer's state: start this replica with an empty directory, and run raftnode member replace. \
      To accept the new outcomes instead, stop all replicas, and choose the ONE with the newest log; this one ends at entry \(end). \
      For this one, set ReplicaOptions.acceptedReplay to "\(node)". Then start the others with empty directories
      """
  }

  /// Returns whether ``note(_:as:of:in:revision:isKeyed:)`` needs the outcome of a command. Call this for each command, in order.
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

  /// Compares an encoded outcome with the recorded one, or records it.
  func note<Outcome: ByteCodable>(
    _ outcome: Bytes, as type: Outcome.Type, of name: @autoclosure () -> String, in entry: EntryID,
    revision: UInt64, isKeyed: Bool
  ) {
    guard let recorded = expected.last else {
      if !isKeyed { credit -= 1 + outcome.count / Self.bytesPerCredit }
      if outcome.count <= Self.outcomeBytesMax { journal.add(outcome, in: entry, revision: revision) }
      return
    }
    removeExpected()
    guard recorded.build != build || !hasWarned,
      ReplayOutcomeComparison.differs(outcome, from: recorded.bytes, as: type)
    else { return }
    // The outcomes may be secret.
    let finding = "returns another outcome for revision \(revision) (\(name())) than before the crash"
    guard recorded.build == build else {
      let reason = "this build \(finding), so replaying the log would change acknowledged history. \(advice)"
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

  private func removeExpected() { if expected.count == 1 { expected = [] } else { expected.removeLast() } }

  /// Writes the recorded outcomes. Call this before their callers get them.
  func write() { journal.write(keepingAfter: storedIndex) }
}
