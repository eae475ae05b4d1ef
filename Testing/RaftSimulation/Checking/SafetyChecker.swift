import RaftCore

/// Observes all nodes of a simulation from outside, and records violations of Raft's safety properties
/// (thesis fig. 3.2).
struct SafetyChecker {
  /// The broken rules, each with the name of its checker.
  private(set) var violations: [(checker: String, text: String)] = []
  /// The leader observed in each term.
  private var leaders: [UInt64: NodeID] = [:]
  /// The first entry observed as committed at each index.
  private(set) var committed: [Entry<Bytes>] = []
  /// The configurations among them.
  private var configurations: [IndexedConfiguration] = []
  /// The predecessor's term and the content of each entry that any node has written (log matching).
  private var written: [EntryID: (before: Term, content: UInt32)] = [:]
  /// The last observed state of each life of a node.
  private var seen: [UInt64: LastObservedState] = [:]
  /// The fingerprints of all snapshots.
  private var snapshots: [SnapshotIdentity: UInt64] = [:]

  /// The index of a snapshot, and whether the former machine wrote it. The next one may write other bytes.
  private struct SnapshotIdentity: Hashable {
    let index: LogIndex
    let isFormer: Bool
  }

  /// The state of one life of a node when it was last inspected.
  private struct LastObservedState: Equatable {
    var term = Term.zero
    var commit = LogIndex.zero
    var isLeader = false
    var last = EntryID.zero
    var applied = LogIndex.zero
  }

  mutating func report(_ checker: String, _ text: String) {
    if violations.count < 20 { violations.append((checker, text)) }
  }

  /// Forgets a life whose process has become a new node.
  mutating func forget(life: UInt64) { seen[life] = nil }

  /// Checks one node.
  mutating func inspect(_ node: borrowing RaftNode<Bytes>, life: UInt64) {
    let now = LastObservedState(
      term: node.term, commit: node.commitIndex, isLeader: node.isLeader, last: node.lastEntry,
      applied: node.appliedIndex)
    let before = seen[life] ?? LastObservedState()
    guard now != before else { return }
    seen[life] = now
    if now.isLeader { inspectLeader(node, before: before) }
    if now.term < before.term { report("monotony", "the term of \(node.id) went back") }
    if now.commit < before.commit { report("monotony", "the commit index of \(node.id) went back") }
    if now.applied < before.applied { report("monotony", "the applied index of \(node.id) went back") }
    guard now.commit > before.commit else { return }
    compareCommitted(node, after: before.commit)
    if let expected = configurations.last(where: { $0.index <= now.commit }),
      node.configuration(at: now.commit)?.configuration != expected.configuration
    {
      report("configuration", "\(node.id) has other members at entry \(now.commit) than the committed log")
    }
  }

  private mutating func inspectLeader(_ node: borrowing RaftNode<Bytes>, before: LastObservedState) {
    let term = node.term.rawValue
    if let known = leaders[term] {
      if known != node.id { report("election safety", "\(known) and \(node.id) lead term \(node.term)") }
    } else {
      leaders[term] = node.id
      checkCompleteness(of: node)
    }
    if before.isLeader, before.term == node.term {
      let isKept =
        node.lastEntry.index >= before.last.index
        && (before.last.index < node.baseIndex || node.term(at: before.last.index) == before.last.term)
      if !isKept { report("leader append-only", "leader \(node.id) has removed \(before.last) from its log") }
    }
    inspectChange(by: node, after: before.last.index)
  }

  /// Checks that a leader appends a configuration only after it has committed the previous one, and an entry of its
  /// own term (thesis §4.1, scenario 45).
  private mutating func inspectChange(by leader: borrowing RaftNode<Bytes>, after: LogIndex) {
    guard let index = leader.configuration(at: leader.lastEntry.index)?.index, index > after,
      index > leader.commitIndex, leader.term(at: index) == leader.term
    else { return }
    let previous = leader.configuration(at: index.previous)?.index ?? .zero
    if previous > leader.commitIndex || leader.term(at: leader.commitIndex) != leader.term {
      report("one change at a time", "\(leader.id) appends the configuration at \(index) too early")
    }
  }

  /// Checks state-machine safety. All nodes must commit the same entry at each index.
  private mutating func compareCommitted(_ node: borrowing RaftNode<Bytes>, after: LogIndex) {
    let after = max(after, node.loadedBase)
    guard node.commitIndex > after, let entries = node.entries(after: after, through: node.commitIndex) else {
      return
    }
    for entry in entries {
      let position = Int(entry.id.index.rawValue) - 1
      if position < committed.count {
        if committed[position] != entry {
          report(
            "state-machine safety",
            "\(node.id) commits \(entry.id), another committed \(committed[position].id) there")
        }
      } else if position == committed.count {
        committed.append(entry)
        if case .configuration(let configuration) = entry.content {
          configurations.append(IndexedConfiguration(index: entry.id.index, configuration: configuration))
        }
      } else {
        report(
          "state-machine safety", "\(node.id) commits \(entry.id) before anybody committed the one before")
      }
    }
  }

  /// Checks leader completeness. A leader must hold everything committed in earlier terms.
  private mutating func checkCompleteness(of leader: borrowing RaftNode<Bytes>) {
    guard let last = committed.last(where: { $0.id.term < leader.term }) else { return }
    guard last.id.index > leader.baseIndex else { return }
    if leader.term(at: last.id.index) != last.id.term {
      report(
        "leader completeness",
        "\(leader.id) leads term \(leader.term) without the committed entry \(last.id)")
    }
  }

  // MARK: - Writes

  /// Checks log matching. Entries with the same index and term must be identical, and so must those before
  /// them (thesis §3.5).
  mutating func inspectWrite(_ entries: ArraySlice<Entry<Bytes>>, of node: borrowing RaftNode<Bytes>) {
    guard let first = entries.first else { return }
    var before = node.term(at: first.id.index.previous) ?? .zero
    for entry in entries {
      let content = Checksum.crc32c(Self.content(of: entry))
      if let known = written[entry.id] {
        if known.before != before || known.content != content {
          report("log matching", "\(node.id) writes another entry \(entry.id) than is known")
        }
      } else {
        written[entry.id] = (before, content)
        if case .configuration(let configuration) = entry.content {
          checkOverlap(configuration, at: entry.id.index, of: node)
        }
      }
      before = entry.id.term
    }
  }

  private static func content(of entry: Entry<Bytes>) -> Bytes {
    switch entry.content {
    case .empty: [0]
    case .payload(let bytes): bytes
    case .configuration(let configuration): configuration.encoded()
    }
  }

  /// Checks that every majority of a configuration overlaps every majority of the previous one (thesis §4.1,
  /// §4.3).
  private mutating func checkOverlap(
    _ configuration: Configuration, at index: LogIndex, of node: borrowing RaftNode<Bytes>
  ) {
    guard index.rawValue > 1, let former = node.configuration(at: index.previous)?.configuration else {
      return
    }
    let isSafe: Bool
    switch (former.isJoint, configuration.isJoint) {
    case (false, false):
      let differing =
        former.voters.count { !configuration.voters.contains($0) }
        + configuration.voters.count { !former.voters.contains($0) }
      isSafe = differing <= 1
    case (false, true): isSafe = configuration.outgoingVoters == former.voters
    case (true, false): isSafe = configuration.voters == former.voters
    case (true, true):
      isSafe = configuration.voters == former.voters && configuration.outgoingVoters == former.outgoingVoters
    }
    if !isSafe {
      report(
        "configuration overlap", "the configuration at \(index) has a majority apart from the one before")
    }
  }

  // MARK: - Snapshots

  /// Checks that equal entries lead to equal states, and therefore to equal snapshots.
  mutating func inspectSnapshot(at index: LogIndex, fingerprint: UInt64, by node: NodeID, isFormer: Bool) {
    let place = SnapshotIdentity(index: index, isFormer: isFormer)
    if let known = snapshots[place], known != fingerprint {
      report("equal states", "\(node) has another state at entry \(index) than another node had there")
    }
    snapshots[place] = fingerprint
  }
}
