import RaftCore
import RaftReplica

/// The conditions of one run of a search, which its seed decides.
package struct FaultPlan: Sendable {
  let kinds: TestFaults
  /// The options of each replica.
  package private(set) var options: ReplicaOptions
  /// The number of entries that a log keeps; nil if the test's own options apply.
  private(set) var logEntries: Int?
  private(set) var delays: TaskDelays?
  /// The kinds that the run keeps to, because one fault can hide the effect of another: a restart reloads a stale cache.
  let focus: TestFaults
  /// The number of faults that may overlap.
  let overlap: Int
  let random: RandomSource
  /// The source of the pauses; nil if the run has none.
  let pauses: RandomSource?

  package init(seed: UInt64, kinds: TestFaults, options: ReplicaOptions) {
    self.kinds = kinds
    self.options = options
    // Every choice is drawn, so that leaving out one kind of fault doesn't change the others' conditions.
    var random = RandomSource(seed: RandomSource.mix(~seed))
    let entries = random.pick([2, 2, 4, 16, nil])
    let delays = TaskDelays(&random)
    if !random.oneIn(4), kinds.contains(.taskDelays) { self.delays = delays }
    focus = random.pick([.all, .crashes, .partitions])
    overlap = random.draw(1...2)
    self.random = random
    var pauses = RandomSource(seed: RandomSource.mix(seed ^ (1 << 62)))
    self.pauses = (pauses.oneIn(2) || kinds == .pauses) && kinds.contains(.pauses) ? pauses : nil
    if let entries, kinds.contains(.snapshots) { shortenLog(to: entries) }
  }

  private mutating func shortenLog(to entries: Int) {
    let usual = ReplicaOptions()
    guard options.retainedEntries == usual.retainedEntries, options.logEntriesMax == usual.logEntriesMax,
      options.snapshotEntries == usual.snapshotEntries
    else { return }
    logEntries = entries
    options.retainedEntries = 0
    options.logEntriesMax = entries
    options.snapshotEntries = entries
  }
}
