import RaftCore

/// The remaining budget of events, and the facts about the past that the explorer needs to judge later
/// states.
struct ExplorationLedger: Hashable {
  /// The number of times each kind of event may still happen.
  struct Budget: Hashable {
    var timeouts: Int
    var proposals: Int
    var crashes: Int
    var doubles: Int
    var delays: Int
    var reads: Int
    var changes: Int

    init(_ plan: ExplorationPlan) {
      timeouts = plan.timeouts
      proposals = plan.proposals
      crashes = plan.crashes
      doubles = plan.doubles
      delays = plan.delays
      reads = plan.reads
      changes = plan.changes.count
    }
  }

  /// The leader observed in a term.
  struct Leadership: Hashable {
    var term: Term
    var node: NodeID
  }

  /// An entry observed as committed.
  struct CommittedEntry: Hashable {
    var entry: CompactLogEntry
    /// The term of the first node that reported the entry as committed. The entry was committed in this term
    /// or earlier.
    var term: Term
  }

  /// A pending read, with the amount committed when the client asked for it.
  struct Read: Hashable {
    var number: UInt64
    var committed: Int
  }

  var budget: Budget
  /// The leader observed in each term, ordered by term.
  private(set) var leaders: [Leadership] = []
  /// The first entry observed as committed at each index.
  private(set) var committed: [CommittedEntry] = []
  /// The unanswered reads.
  private var reads: [Read] = []
  /// The broken rule.
  var violation: String?

  init(_ plan: ExplorationPlan) { budget = Budget(plan) }

  /// Deducts a step from the budget. Returns false if the budget doesn't allow it.
  mutating func spend(_ kind: NodeTransitionTable.Kind, number: UInt8) -> Bool {
    switch kind {
    case .deliver, .lose, .sync: return true
    case .double: return Self.take(&budget.doubles)
    case .delay: return Self.take(&budget.delays)
    case .crash: return Self.take(&budget.crashes)
    case .timeOut: return Self.take(&budget.timeouts)
    case .propose: return Self.take(&budget.proposals)
    case .read:
      reads.append(Read(number: UInt64(number), committed: committed.count))
      return budget.reads == Int(number) && Self.take(&budget.reads)
    case .change: return budget.changes == Int(number) && Self.take(&budget.changes)
    }
  }

  private static func take(_ count: inout Int) -> Bool {
    count -= 1
    return count >= 0
  }

  /// Checks that no read is older than what was committed when the client asked for it (thesis §6.4).
  mutating func judge(_ outcome: ReadOutcome) {
    guard let position = reads.firstIndex(where: { $0.number == outcome.id.number }) else { return }
    let read = reads.remove(at: position)
    if let index = outcome.readIndex, index.rawValue < read.committed {
      violation = "stale read: it is answered as of \(index), after \(read.committed) had been committed"
    }
  }

  /// Checks election safety, leader completeness and state-machine safety (thesis fig. 3.2).
  mutating func observe(_ face: NodeTransitionTable.ObservableState) {
    if face.leads { observeLeader(face) }
    for (place, mark) in face.log.prefix(face.committed).enumerated() {
      if place == committed.count {
        committed.append(CommittedEntry(entry: mark, term: face.term))
      } else if committed[place].entry != mark {
        let known = committed[place].entry.id
        violation = "state-machine safety: \(face.id) commits \(mark.id), and \(known) was committed there"
      }
    }
  }

  private mutating func observeLeader(_ face: NodeTransitionTable.ObservableState) {
    let own = Leadership(term: face.term, node: face.id)
    if let known = leaders.first(where: { $0.term == face.term }) {
      if known != own {
        violation = "election safety: \(known.node) and \(face.id) lead term \(face.term)"
      }
    } else {
      leaders.insert(own, at: leaders.firstIndex { $0.term > face.term } ?? leaders.count)
    }
    for (place, known) in committed.enumerated() where known.term < face.term {
      if place >= face.log.count || face.log[place] != known.entry {
        violation = "leader completeness: \(face.id) leads term \(face.term) without \(known.entry.id)"
      }
    }
  }
}
