import RaftCore

/// Committed entries, together with the applier that a driver has lent out for them. The job touches nothing
/// else, so the driver can receive inputs while it runs, however long that takes.
///
/// Its owner reuses it. Between two loans, it holds a blank applier.
package struct ApplyJob<Machine: StateMachine>: Sendable {
  var applier: Applier<Machine>
  var entries: [Entry<Bytes>] = []
  /// The node whose clients wait for effects.
  let node: NodeID
  /// That node's large command, if the entries may complete it.
  var known: KnownChain?

  /// Whether the first entry was begun by an earlier job.
  var isResumed = false
  /// The number of entries that were begun or resumed, and the number of those that are complete.
  var begunCount = 0
  var endedCount = 0
  /// The effects of the operations of this node's batches, in order, and their number in each entry.
  var effects: [Applier<Machine>.Effect] = []
  var effectCounts: [Int] = []
  /// The revision after each effect.
  var revisions: [UInt64] = []
  /// The reason why the entry after the complete ones can't be read.
  var fault: MalformedBytes?

  /// Queries the state that was lent.
  package func read(_ query: Machine.Query) -> Machine.Answer { applier.read(query) }

  /// Applies the entries, or some of them.
  ///
  /// - Parameter isOverdue: Whether other work has waited long enough. It is checked after each operation, because
  ///   an entry can hold thousands.
  package mutating func run(until isOverdue: () -> Bool) {
    isResumed = !applier.isBetweenEntries
    do throws(MalformedBytes) {
      for entry in entries {
        if applier.isBetweenEntries { try applier.begin(entry) }
        begunCount += 1
        effectCounts.append(0)
        guard try applyOperations(until: isOverdue) else { break }
        endedCount += 1
        // The state can only be stored, copied or checked between entries. Counter-example to continuing after a
        // resumed entry: if each operation takes longer than a turn, no job ever ends there.
        if isOverdue() || isResumed || entry.mayAskForCheck { break }
      }
    } catch {
      fault = error
    }
    if let witness = applier.witness {
      witness.pause()
      if applier.last.index > witness.end { applier.witness = nil }
    }
    if endedCount > 0, applier.isBetweenEntries { applier.commit() }
  }

  /// Returns whether the current entry is complete.
  private mutating func applyOperations(until isOverdue: () -> Bool) throws(MalformedBytes) -> Bool {
    guard !applier.isBetweenEntries else { return true }
    let isOwn = applier.origin == node
    let before = effects.count
    defer { effectCounts[begunCount - 1] = effects.count - before }
    while let (_, effect) = try applier.next(knowing: known) {
      if isOwn {
        effects.append(effect)
        revisions.append(applier.revision.number)
      }
      // A transaction holds whole entries, and ends with its job, so that no query or reply meets an open one.
      if isOverdue(), applier.transactions == nil { return false }
    }
    return true
  }

  mutating func reset() {
    entries.removeAll(keepingCapacity: true)
    effects.removeAll(keepingCapacity: true)
    revisions.removeAll(keepingCapacity: true)
    effectCounts.removeAll(keepingCapacity: true)
    (begunCount, endedCount, fault, known) = (0, 0, nil, nil)
  }
}

extension Entry where Payload == Bytes {
  /// Whether the entry is a batch without operations, like a request for a check of the state.
  var mayAskForCheck: Bool {
    if case .payload(let payload) = content { payload.count == BatchLayout.headerBytes } else { false }
  }
}
