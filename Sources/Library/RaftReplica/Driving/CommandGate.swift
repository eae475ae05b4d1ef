import RaftCore

/// Decides how far a node may apply its log, given the commands that have crashed it, and the decisions about them.
///
/// A decision is later in the log than its command, so the gate reads ahead. A node waits between two entries, where its state
/// can be stored, copied and replaced as usual.
struct CommandGate: Sendable {
  /// The reason why an entry must not be applied.
  enum Obstacle: Hashable, Sendable {
    /// A command of the entry has crashed this node.
    case crash(TrapRecord)
    /// A command of the entry may be skipped, but the decision isn't committed and stored here yet.
    case undecided
    /// The state includes a command that this decision skips.
    case diverged(LoggedDecision)
  }

  /// The number of applied decisions to retry that are remembered for members that lag.
  private static let retriesMax = 16

  /// Nil on a node without a directory, which can't remember a crash, but follows the decisions.
  private(set) var journal: TrapJournal?
  private var records: [TrapRecord] = []
  /// The last operation that an earlier process of this node may have finished; nil while that is unknown.
  private(set) var horizon: OperationPosition?
  /// The applier's table, as of the last applied entry.
  private(set) var skips = SkippedCommands()
  /// The decisions among the entries that aren't applied yet, and the last of those that was read.
  private(set) var pending: [LoggedDecision] = []
  private(set) var scanned = EntryID.zero
  private var appliedRetries: [LoggedDecision] = []
  /// The decisions that the leader has announced.
  private var expected: [DecisionHints.Hint] = []
  /// The last entry that is known to hold a decision.
  private(set) var lastDecision = LogIndex.zero
  /// The first entry that must not be applied; nil if there is none.
  private(set) var stop: (index: LogIndex, obstacle: Obstacle)?

  /// Whether there is anything to consider before a job. If not, the gate costs a job only this check.
  var isActive: Bool { !pending.isEmpty || !records.isEmpty || !expected.isEmpty || stop != nil }

  var needsHorizon: Bool { horizon == nil && journal != nil }

  /// Whether the leader has announced a decision that this node's log lacks.
  var expectsDecision: Bool { !expected.isEmpty }

  /// Continues from the records of earlier processes.
  mutating func resume(from journal: TrapJournal, as node: NodeID) {
    journal.adopt(by: node)
    (self.journal, records) = (journal, journal.records)
    if journal.isFirstProcess { lowerHorizon(to: OperationPosition(endOf: .zero)) }
    for record in records where record.cause == .firstAttempt { lowerHorizon(to: record.position) }
  }

  /// Notes that no earlier process has finished an operation after `position`.
  ///
  /// The end of a read index of this process will do, because only committed entries are applied. Counter-example to the end of
  /// the stored log: a leader acknowledges a command before its own write has ended, loses power, and gets the entry again.
  mutating func lowerHorizon(to position: OperationPosition) { horizon = min(horizon ?? position, position) }

  mutating func adopt(_ skips: SkippedCommands) {
    self.skips = skips
    for record in skips.records { lastDecision = max(lastDecision, record.decision.index) }
  }

  // MARK: - Decisions

  /// Reads the entries after `start`, which replace any that were read before.
  mutating func scan(_ entries: ArraySlice<Entry<Bytes>>, after start: LogIndex, through last: EntryID) {
    if !pending.isEmpty { pending.removeAll { $0.entry.index > start } }
    for entry in entries {
      guard let decision = CommandDecision(in: entry) else { continue }
      pending.append(LoggedDecision(entry: entry.id, decision: decision))
      lastDecision = max(lastDecision, entry.id.index)
    }
    scanned = last
  }

  /// Returns the known decisions about a command, except for an applied skip.
  func decisions(about position: OperationPosition) -> [LoggedDecision] {
    (appliedRetries + pending).filter { $0.position == position }
  }

  /// Returns the decisions after an entry. Counter-example to only committed ones: a waiting majority drops entries because of
  /// its backlog, so no decision is ever committed.
  func hints(after index: LogIndex, commitIndex: LogIndex) -> DecisionHints {
    let logged = (appliedRetries + pending).filter { $0.decision.kind != .dismiss }.map {
      DecisionHints.Hint(command: $0.position.index, decision: $0.entry, isSkip: $0.isSkip)
    }
    let applied = skips.records.filter { $0.decision.index <= commitIndex }.map {
      DecisionHints.Hint(command: $0.position.index, decision: $0.decision, isSkip: true)
    }
    return DecisionHints(
      all: (applied + logged).filter { $0.decision.index > index })
  }

  mutating func expect(_ hints: DecisionHints) { expected = hints.all }

  // MARK: - Applying

  /// Ends the records that need no waiting any more, and finds the ``stop``. Call this while no job runs, and after ``scan(_:after:through:)``.
  ///
  /// - Parameters:
  ///   - level: The feature level at the applied entry.
  ///   - appliedElsewhere: An entry that another member has applied.
  /// - Returns: False if the end of a record can't be stored.
  mutating func update(
    _ node: borrowing RaftNode<Bytes>, applied: LogIndex, level: UInt8, appliedElsewhere: LogIndex
  ) -> Bool {
    appliedRetries += pending.filter { $0.entry.index <= applied && $0.decision.kind == .retry }
    appliedRetries.removeFirst(max(appliedRetries.count - Self.retriesMax, 0))
    pending.removeAll { $0.entry.index <= applied }
    // A decision counts once this node has stored it. Otherwise, a stored state could lack a command whose skip is in no log of its site.
    let (commitIndex, decided) = (node.commitIndex, min(node.commitIndex, node.durableIndex))
    // A later term without the decision means that the log will never have it.
    let term = node.term(at: commitIndex) ?? .zero
    expected.removeAll {
      $0.command <= applied || $0.decision.index <= commitIndex || $0.decision.term < term
    }
    for record in records {
      let (entry, index) = (record.position.entry, record.position.index)
      let isOver =
        index <= applied || index <= commitIndex && node.term(at: index) ?? entry.term != entry.term
        || pending.contains { $0.entry.index <= decided && $0.ends(record) }
        || index == applied.next && !FeatureLevel.canSkipCommands(at: level)
        || record.cause == .killed && index <= appliedElsewhere
      guard isOver else { continue }
      guard journal?.remove(record) == true else { return false }
      records.removeAll { $0 == record }
    }
    stop = findStop(applied: applied, decided: decided)
    return true
  }

  private func findStop(applied: LogIndex, decided: LogIndex) -> (index: LogIndex, obstacle: Obstacle)? {
    let logged = pending.filter(\.isSkip)
    if let skip = logged.first(where: { $0.position.index <= applied && !skips.contains($0.position) }) {
      return (applied.next, .diverged(skip))
    }
    let undecided =
      logged.filter { $0.entry.index > decided }.map(\.position.index)
      + expected.filter(\.isSkip).map(\.command)
    let first = undecided.filter { $0 > applied }.min()
    if let record = records.first, record.position.index <= first ?? record.position.index {
      return (record.position.index, .crash(record))
    }
    return first.map { ($0, .undecided) }
  }

  /// Ends the entries of a job before the ``stop``, and marks the skipped commands in them.
  func prepare(_ entries: inout [Entry<Bytes>]) {
    // The first entry is before the stop, or already begun.
    if let stop { entries = entries.prefix(1) + entries.dropFirst().prefix { $0.id.index < stop.index } }
    let positions = pending.filter(\.isSkip).map(\.position)
    if !positions.isEmpty { entries = entries.map { $0.skipping(positions) } }
  }
}
