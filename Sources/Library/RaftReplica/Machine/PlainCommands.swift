import RaftCore

/// Leads a ``CommandRun`` through consecutive commands that have no session and no key, and so need nothing but the machine.
struct PlainCommands {
  /// The offset of the next operation in the entry.
  private(set) var offset: Int
  /// The position of that operation, and the revision of the last one that has begun.
  private(set) var position: OperationPosition
  private(set) var revision: Revision
  /// Whether other work has waited long enough.
  private(set) var isOverdue = false
  private let running: RunningCommandSlot?
  /// The check of outcomes; nil once it needs no more of this entry.
  private var replayCheck: ReplayDeterminismCheck?
  private let marksContinuations: Bool

  /// - Parameter marksContinuations: Whether the machine needs ``ApplyContext/continuesEntry``.
  init(
    _ first: borrowing CommandRun, at position: OperationPosition, running: RunningCommandSlot?,
    replayCheck: ReplayDeterminismCheck?, marksContinuations: Bool
  ) {
    (offset, self.position, revision) = (first.range.upperBound, position, Revision(first.context.revision))
    (self.running, self.marksContinuations) = (running, marksContinuations)
    // The check hasn't needed the first outcome, and gets no more credit within an entry.
    self.replayCheck = replayCheck?.expectsOutcomes == true ? replayCheck : nil
  }

  /// Applies the run. If it keeps outcomes, they become effects of the job's latest entry.
  mutating func apply(
    _ run: inout CommandRun, to machine: inout any HostedMachine, for work: inout ApplyBatch,
    until isOverdue: () -> Bool
  ) throws(MalformedBytes) {
    let place = work.begunCount - 1
    running?.begin(position, as: revision.number)
    try machine.apply(&run) { run, outcome in
      running?.end()
      position.offset &+= 1
      if run.keepsOutcomes { work.effects.append((place, revision.number, .outcome(outcome))) }
      self.isOverdue = isOverdue()
      return !self.isOverdue && advance(&run)
    }
  }

  @inline(__always)
  private mutating func advance(_ run: inout CommandRun) -> Bool {
    guard let range = WriteBatchReader.plainCommand(at: offset, of: run.entry) else { return false }
    // All commands of an entry have the same time.
    let next = revision.number &+ 1
    if replayCheck?.needsOutcome(in: position.entry, revision: next, at: run.context.time, isKeyed: false)
      == true
    {
      return false
    }
    (offset, revision) = (range.upperBound, Revision(next))
    (run.range, run.context.revision, run.context.continuesEntry) = (range, next, marksContinuations)
    running?.begin(position, as: next)
    return true
  }
}
