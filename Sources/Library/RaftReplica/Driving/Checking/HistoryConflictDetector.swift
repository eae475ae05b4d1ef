import RaftCore

/// The comparison of this node's committed entries with those of its peers. They can only conflict if a member has forgotten
/// votes or entries, as after a start from an old copy of its directory.
struct HistoryConflictDetector: Sendable {
  /// A process with another history, or one that has stopped serving. Its messages are dropped.
  struct ConflictingPeer: Sendable {
    let node: NodeID
    let boot: UInt64
    let index: LogIndex
    let isStopped: Bool
    let isVoter: Bool
    /// See ``LogHistoryHandshake/denied``.
    let denied: EntryID?
    /// The time from which it counts as absent.
    let until: Ticks
  }

  var record = StoredLogHistory()
  /// The place for the record; nil if there is none.
  var shelf: (any ConsistencyCheckResultStorage)?
  /// The first index that the stored record may say too little about. Until that is compacted, the log has the facts.
  var unsavedFrom: LogIndex?
  /// The latest term whose leader was known when the peers got a note.
  var toldTerm = Term.zero
  var nextNote = Ticks.zero
  private(set) var rivals: [ConflictingPeer] = []
  /// The latest notes of nodes that aren't known to belong to the cluster yet.
  var early: [(node: NodeID, boot: UInt64, note: LogHistoryHandshake)] = []
  static let earlyMax = 64

  var isStopped: Bool { record.stoppedAt != nil }
  var isDivided: Bool { !rivals.isEmpty || record.stoppedAt != nil }

  func rival(_ node: NodeID) -> ConflictingPeer? { rivals.first { $0.node == node } }

  /// Returns whether a process must not influence this node.
  func shuns(_ node: NodeID, boot: UInt64) -> Bool { isStopped || rival(node)?.boot == boot }

  mutating func forgetFormerMembers(of configuration: Configuration, now: Ticks) {
    rivals.removeAll { $0.until <= now && !configuration.contains($0.node) }
  }

  /// Compares a peer's history with this node's, and stops this node if a majority is against it.
  ///
  /// Counter-example to stopping for any leader: A is rolled back to the day when it was the only voter. It elects itself, and
  /// would stop the intact B and C.
  ///
  /// - Parameter written: The end of this node's log, if it leads.
  mutating func compare(
    _ note: LogHistoryHandshake, from peer: NodeID, boot: UInt64, written: EntryID?, voters: Int, now: Ticks,
    until: Ticks
  ) {
    rivals.removeAll { $0.node == peer }
    // Every entry of a term comes from its leader, whose log only grows.
    let denied = written.flatMap { end in
      note.record.fingerprints.spans.first { $0.term == end.term && $0.last > end.index }
        .map { EntryID(term: $0.term, index: max($0.first, end.index.next)) }
    }
    let disowned = note.denied.flatMap { record.fingerprints.contains($0) ? $0 : nil }
    let conflict = record.fingerprints.conflict(with: note.record.fingerprints) ?? (denied ?? disowned)?.index
    guard let index = note.record.stoppedAt ?? conflict else { return }
    let hasStopped = note.record.stoppedAt != nil
    rivals.append(
      ConflictingPeer(
        node: peer, boot: boot, index: index, isStopped: hasStopped, isVoter: note.voters > 0, denied: denied,
        until: until))
    guard !isStopped, !hasStopped else { return }
    // Only a leader can deny an entry, so it speaks for the majority that has elected it.
    let isDenied = disowned != nil && note.voters >= voters
    let against = rivals.count { $0.isVoter && !$0.isStopped && now < $0.until }
    if isDenied || 2 * against > voters { record.stoppedAt = index }
  }
}
