import RaftCore
import Synchronization

/// Measures the running time of calls, for the slow log of one node. The machine learns nothing from it, so no result can
/// depend on a clock. Any thread may use this object.
package final class SlowLogTimer: Sendable {
  private struct SlowCall {
    let digest: UInt64
    let microseconds: UInt64
    /// The time at which it ended, in nanoseconds.
    let end: UInt64
  }

  /// The number of slow calls that wait for their clients. Those of other nodes are never taken.
  private static var countMax: Int { 1_024 }

  fileprivate let clock: @Sendable () -> UInt64
  private let threshold = Atomic<Int64>(-1)
  private let slowCalls = Mutex<[SlowCall]>([])

  /// - Parameter clock: Returns a monotonic time in nanoseconds.
  package init(clock: @escaping @Sendable () -> UInt64) { self.clock = clock }

  /// The running time from which a call is slow; negative if none is.
  package var slowMicroseconds: Int64 {
    get { threshold.load(ordering: .relaxed) }
    set { threshold.store(newValue, ordering: .relaxed) }
  }

  /// Returns those of a client's calls that were slow, with their running times.
  ///
  /// - Parameter age: The time since the calls arrived, in nanoseconds. Earlier ones with the same words aren't theirs.
  package func takeSlow(among calls: [KeyValueCall], age: @autoclosure () -> UInt64) -> [(
    call: KeyValueCall, microseconds: UInt64
  )] {
    // The age is read last. Otherwise, a pause between the two readings would put the arrival after the end of a call.
    let now = clock()
    let arrival = now - min(age(), now)
    return slowCalls.withLock { slow in
      guard slow.last?.end ?? 0 >= arrival, !slow.isEmpty else { return [] }
      // No more of them can have been kept.
      return calls.suffix(8 * Self.countMax).compactMap { call in
        let digest = Self.digest(of: call)
        let place = slow.lastIndex { $0.end < arrival || $0.digest == digest }
        guard let place, slow[place].end >= arrival else { return nil }
        return (call, slow.remove(at: place).microseconds)
      }
    }
  }

  fileprivate func note(_ call: KeyValueCall, microseconds: UInt64, end: UInt64) {
    let slowCall = SlowCall(digest: Self.digest(of: call), microseconds: microseconds, end: end)
    slowCalls.withLock { slow in
      if slow.count >= Self.countMax { slow.removeFirst(Self.countMax / 2) }
      slow.append(slowCall)
    }
  }

  /// Identifies a call by its size and its first bytes. Keeping the call itself would keep its log entry in memory.
  private static func digest(of call: KeyValueCall) -> UInt64 {
    RandomSource.mix(call.arguments.bytes.prefix(256), into: UInt64(call.arguments.bytes.count))
  }
}

/// The place where a machine and its copies find the ``SlowLogTimer``, once a server has set one.
final class SlowLogTimerReference: Sendable {
  /// `AtomicLazyReference` would look up generic types for each request, which takes 600 instructions.
  let timer = Mutex<SlowLogTimer?>(nil)
}

/// Times the calls of one command or query.
///
/// Reading the clock would add a percent to a short call. So it's read only after some work, and after the last call. The time
/// of the short calls in between counts toward the next call that is timed.
struct CallStopwatch {
  /// The work of about a tenth of a millisecond, and the threshold below which that error would matter.
  private static var stepUnits: Int { 256 << 10 }
  private static var coarseMicroseconds: Int64 { 1_000 }

  private var timer: SlowLogTimer?
  private var slowMicroseconds: UInt64 = 0
  private var step = 0
  private var start: UInt64 = 0
  /// The work of the meter from which the clock is read again.
  private(set) var dueUnits = Int.max

  /// Starts to run, unless the slow log is off.
  @inline(__always)
  init(_ slot: SlowLogTimerReference, units: Int) {
    guard let timer = slot.timer.withLock({ $0 }) else { return }
    let threshold = timer.slowMicroseconds
    guard threshold >= 0 else { return }
    (self.timer, slowMicroseconds, start) = (timer, UInt64(threshold), timer.clock())
    step = threshold < Self.coarseMicroseconds ? 0 : Self.stepUnits
    dueUnits = units &+ step
  }

  /// Ends the time of the call at a position.
  @inline(never)
  mutating func lap(after position: Int, of calls: [KeyValueCall], units: Int) {
    guard let timer else { return }
    let now = timer.clock()
    let microseconds = (now &- exchange(&start, with: now)) / 1_000
    dueUnits = units &+ step
    if microseconds >= slowMicroseconds { timer.note(calls[position], microseconds: microseconds, end: now) }
  }
}
