import RaftTransport

/// A replica that calls handlers on its loop when its state has changed.
package protocol AppliedEntryNotifier: AnyObject, Sendable {
  var loop: EventLoop { get }
  func alsoWhenApplied(_ handler: @escaping () -> Void)
}

/// Work that follows the changes of a replica's state, at most once in a period. While nothing changes, it runs only
/// once a second, for changes that no entry announces, such as a smaller disk.
///
/// Counter-example to a plain timer: an idle node wakes seventy times a second to find that nothing has changed.
///
/// `@unchecked Sendable`: confined to the replica's loop, but any thread may release it.
package final class ThrottledTask: @unchecked Sendable {
  private static var idleMilliseconds: UInt64 { 1_000 }

  private let loop: EventLoop
  private let period: UInt64
  private let work: () -> Void
  private let alarm = ReusableTimer()

  /// Schedules the first run. The work runs for as long as this object exists.
  ///
  /// - Parameter period: The length of a period in milliseconds. Periods begin at its multiples.
  package init(following replica: any AppliedEntryNotifier, period: UInt64, _ work: @escaping () -> Void) {
    (loop, self.period, self.work) = (replica.loop, period, work)
    alarm.action = { [weak self, weak alarm] _ in
      if let self { fire() } else { alarm?.stop() }
    }
    // This runs in nearly every turn, for which a weak reference is too slow.
    replica.alsoWhenApplied { [alarm, loop] in alarm.fire(by: 0, on: loop) }
    runSoon()
  }

  /// Runs the work as soon as the period allows.
  package func runSoon() { run(by: 0) }

  /// Runs the work no later than at a time of the loop, if the period allows.
  package func run(by deadline: UInt64) { alarm.fire(by: deadline, on: loop) }

  private func fire() {
    let now = loop.milliseconds
    // At round times, all tasks share one wake-up.
    alarm.earliest = (now / period + 1) * period
    work()
    run(by: (now / Self.idleMilliseconds + 1) * Self.idleMilliseconds)
  }
}
