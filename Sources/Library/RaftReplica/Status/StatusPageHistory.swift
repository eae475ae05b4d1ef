/// A node's memory of the recent past, for its log and its status page. Use it on the replica's loop.
package final class StatusPageHistory {
  let journal = RecentEventJournal()
  var timeline = ClusterMetricsHistory()
  var ledger = AuditEventAddressJoiner() { didSet { awaitsAuthor = ledger.isWaiting } }
  /// The gauge of the process; nil in a simulation, whose runs must not depend on the real one.
  var gauge: ProcessLoadSampler? = ProcessLoadSampler()
  /// Whether a change waits for the address of its client. Servers ask after every write.
  package private(set) var awaitsAuthor = false
}
