import RaftCore
import RaftStore
import RaftSystem

/// Committed entries to apply, and what has become of them.
package struct ApplyBatch: Sendable {
  var entries: [Entry<Bytes>] = []
  /// The node whose clients wait for effects.
  let node: NodeID
  /// That node's large command, if the entries may complete it.
  var known: CachedLargeCommand?
  var replayCheck: ReplayDeterminismCheck?
  /// The journal for a trap of one of the commands; nil if the node has none.
  var traps: TrapJournal?

  /// Whether the first entry was begun by an earlier job.
  var isResumed = false
  /// The number of entries that were begun or resumed, and the number of those that are complete.
  var begunCount = 0
  var endedCount = 0
  /// The effects of the operations of this node's batches, in order, each with its entry's place and the revision after it.
  var effects: [(place: Int, revision: UInt64, effect: AppliedOperationResult<AnyOutcome?>)] = []
  /// The reason why the entry after the complete ones can't be read.
  var fault: MalformedBytes?

  /// The applier's values after the work.
  var last = EntryID.zero
  var time: UInt64 = 0
  var timeOffset = LogToWallClockOffset.zero
  var isBetweenEntries = true
  var dataBytes = 0
  /// The sizes of the stored state's recent changes, and of the parts that wait; nil if the state isn't stored.
  var unflushed: (changes: Int, records: Int, parts: Int)?
  var chains = PartialLargeCommandSizes()

  mutating func reset() {
    entries.recycle(upTo: .max)
    effects.recycle(upTo: .max)
    (begunCount, endedCount, fault, known, replayCheck, traps) = (0, 0, nil, nil, nil, nil)
  }
}

extension Applier {
  /// Applies the entries, or some of them.
  ///
  /// - Parameter isOverdue: Whether other work has waited long enough. It is checked after each operation, because
  ///   an entry can hold thousands.
  package mutating func perform(_ work: inout ApplyBatch, until isOverdue: () -> Bool) {
    work.isResumed = !isBetweenEntries
    if let check = work.replayCheck { replayCheck = check }
    running = work.traps?.beginJob()
    do throws(MalformedBytes) {
      for entry in work.entries {
        if isBetweenEntries { try begin(entry) }
        work.begunCount += 1
        guard try applyOperations(of: &work, until: isOverdue) else { break }
        work.endedCount += 1
        // The state can only be stored, copied or checked between entries. Counter-example to continuing after a
        // resumed entry: if each operation takes longer than a turn, no job ever ends there.
        if work.endedCount == work.entries.count || isOverdue() || work.isResumed || entry.mayAskForCheck {
          break
        }
      }
    } catch {
      work.fault = error
    }
    work.traps?.endJob()
    running = nil
    if let current = witness {
      current.pause()
      if last.index > current.end { witness = nil }
    }
    (work.last, work.time, work.isBetweenEntries) = (last, time, isBetweenEntries)
    if work.endedCount > 0, work.isBetweenEntries { commit() }
    if let check = work.replayCheck {
      replayCheck = nil
      if failure == nil { check.write() }
      if check.difference != nil { record = nil }
    }
    work.dataBytes = dataBytes
    work.unflushed = if let state { (state.recentBytes, state.recentRecords, chains.bytes) } else { nil }
    work.timeOffset = timeOffset
    work.chains = chains.isEmpty ? PartialLargeCommandSizes() : chains.sizes(for: work.node, at: time)
  }

  /// The size of the machine's data.
  package var dataBytes: Int { mutating get { hosted.dataBytes } }

  /// Returns whether the current entry is complete.
  private mutating func applyOperations(of work: inout ApplyBatch, until isOverdue: () -> Bool)
    throws(MalformedBytes) -> Bool
  {
    guard !isBetweenEntries else { return true }
    let isOwn = origin == work.node
    // A transaction holds whole entries, and ends with its job, so that no query or reply meets an open one.
    let mayPause = !traits.hasOwnFiles
    while true {
      if try applyPlain(for: &work, keepsOutcomes: isOwn, until: { mayPause && isOverdue() }) { return false }
      guard let (_, effect) = try next(knowing: work.known, keepsOutcome: isOwn) else { return true }
      if isOwn { work.effects.append((work.begunCount - 1, revision.number, effect)) }
      // The entry stays incomplete, so nothing stores or commits it.
      if let check = work.replayCheck, check.difference != nil { return false }
      if mayPause, isOverdue() { return false }
    }
  }
}

extension Entry where Payload == Bytes {
  /// Whether the entry is a batch without operations, like a request for a check of the state.
  var mayAskForCheck: Bool {
    if case .payload(let payload) = content { payload.count == WriteBatchFormat.headerBytes } else { false }
  }
}
