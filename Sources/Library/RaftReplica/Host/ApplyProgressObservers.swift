import RaftCore

/// The handlers that follow the state machine on the loop, and the last news that they and the ``ReplicaObservers`` got.
final class ApplyProgressObservers {
  /// The handler to call when the state machine has changed.
  var whenApplied: (() -> Void)?
  /// The same for this package's own modules, so that a program's handler doesn't displace them.
  var alsoWhenApplied: [() -> Void] = []
  /// The last entry that the handlers know of; nil if commands have run since.
  private var noticedIndex: LogIndex? = .zero
  private var observedIndex: LogIndex?
  private var observedTerm: Term?
  private var wasWithdrawn = false

  var hasHandlers: Bool { whenApplied != nil || !alsoWhenApplied.isEmpty }

  /// Makes the handlers due. Counter-example to waiting for the index to change: a slice ends after a command, but before its
  /// entry does. A client then has its reply, while the watches of this node haven't passed that write.
  func didRunCommands() { noticedIndex = nil }

  /// Calls the handlers if commands were applied or a snapshot was installed.
  func notice(applied: LogIndex) {
    guard exchange(&noticedIndex, with: applied) != applied else { return }
    for handler in alsoWhenApplied { handler() }
    whenApplied?()
  }

  /// Records the last entry whose commands the observers get; nil if the driver has ended.
  func didObserve(through index: LogIndex?) { observedIndex = index }

  /// Returns whether the state was replaced since it was last observed.
  func noticeGap(before applied: LogIndex, isWithdrawn: Bool) -> Bool {
    // In an idle cluster, a repair replaces the state without changing the index.
    let isReinstated = exchange(&wasWithdrawn, with: isWithdrawn) && !isWithdrawn
    guard let last = exchange(&observedIndex, with: applied), last != applied || isReinstated else {
      return false
    }
    noticedIndex = .zero
    return true
  }

  /// Returns whether the term in which this node leads has changed.
  func notice(leadingTerm term: Term?) -> Bool { exchange(&observedTerm, with: term) != term }
}
