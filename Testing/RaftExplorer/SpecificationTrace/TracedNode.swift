import RaftCore

/// One core, with the contents of its disk and the state that the trace has shown.
struct TracedNode {
  /// A message in transit, with its entries and configuration.
  struct Packet {
    var message: Message
    var entries: [Entry<UInt32>] = []
    var configuration: IndexedConfiguration?
    /// The message as the trace shows it; nil if the trace leaves it out.
    var line: SpecificationMessage?
  }

  /// The state from which a restart recovers. It's always the state at some `Ready`.
  private struct Disk {
    var state: RecoveredState<UInt32>
    var shown: SpecificationState
  }

  var core: RaftNode<UInt32>
  /// The state that the trace has shown so far. It lags behind the core during an input, and equals it
  /// afterwards.
  var shown: SpecificationState
  /// The highest index that each node has acknowledged to this leader, as far as the trace has shown.
  var matches: [NodeID: LogIndex] = [:]
  var clock = Ticks.zero
  /// Messages held back until the next `Ready`.
  var outbox: [Packet] = []
  /// The ends of the log that this leader will acknowledge to itself at the next `Ready`.
  var ownAcknowledgements: [LogIndex] = []
  /// Whether this candidate's vote for itself waits for the next `Ready`.
  var hasOwnVote = false
  var isDown = false
  /// The configuration that the node knew before it had a log.
  private let firstConfiguration: IndexedConfiguration?
  private var disk: Disk
  private var starts: UInt64 = 1

  var id: NodeID { core.id }

  init(id: NodeID, state: RecoveredState<UInt32>, options: RaftOptions) throws {
    core = try RaftNode(id: id, recovered: state, options: options, seed: id.rawValue)
    firstConfiguration = state.baseConfiguration
    shown = SpecificationState(
      term: state.hardState.term, vote: state.hardState.votedFor, commit: state.commitIndex,
      log: core.lastEntry.index)
    disk = Disk(state: state, shown: shown)
  }

  /// Whether anything waits to become durable, or to be released afterwards.
  var needsReady: Bool {
    core.hasUnsavedChanges || !outbox.isEmpty || hasOwnVote || !ownAcknowledgements.isEmpty
  }

  /// The applied configuration, which is the last one known to be committed.
  var appliedConfiguration: IndexedConfiguration? { core.configuration(at: shown.commit) }

  mutating func showApplied(_ applied: IndexedConfiguration) {
    shown.voters = applied.configuration.voters
    shown.learners = applied.configuration.learners
    shown.configurationIndex = applied.index
  }

  /// Whether the trace shows `peer` as a member.
  func knows(_ peer: NodeID) -> Bool { shown.voters.contains(peer) || shown.learners.contains(peer) }

  /// Makes everything durable that the trace has shown. Everything that waited for it goes into `outputs`.
  mutating func persist(into outputs: inout Outputs) {
    while let write = core.takeWrite() {
      precondition(
        write.hardState == HardState(term: shown.term, votedFor: shown.vote),
        "the trace shows the term and vote that are written")
      core.didPersist(write.assumeDurable(), into: &outputs)
    }
    let base = core.baseIndex
    disk.shown = shown
    disk.state = RecoveredState(
      hardState: HardState(term: shown.term, votedFor: shown.vote),
      base: EntryID(term: core.term(at: base) ?? .zero, index: base),
      baseConfiguration: base == .zero ? firstConfiguration : core.configuration(at: base),
      entries: core.entries(after: base, through: core.lastEntry.index).map(Array.init) ?? [],
      commitIndex: shown.commit, appliedIndex: base)
  }

  mutating func applyCommitted() {
    while let range = core.takeCommitted(bytesMax: .max) { core.didApply(through: range.through) }
  }

  /// Restarts the node, which loses everything since its last `Ready`.
  mutating func restart(options: RaftOptions) throws {
    starts += 1
    core = try RaftNode(
      id: id, recovered: disk.state, options: options, seed: id.rawValue + 1_000 * starts, now: clock)
    shown = disk.shown
    shown.role = .follower
    matches = [:]
    outbox = []
    ownAcknowledgements = []
    hasOwnVote = false
    isDown = false
  }
}
