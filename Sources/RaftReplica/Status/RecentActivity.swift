/// A node's memory of the recent past, for its log and its status page. Use it on the replica's loop.
package final class RecentActivity {
  let journal = Journal()
  var timeline = Timeline()
  var ledger = ChangeLedger() { didSet { awaitsAuthor = ledger.isWaiting } }
  /// The gauge of the process; nil in a simulation, whose runs must not depend on the real one.
  var gauge: ProcessGauge? = ProcessGauge()
  /// Whether a change waits for the address of its client. Servers ask after every write.
  package private(set) var awaitsAuthor = false
}
