import Dispatch
import RaftSystem
import Synchronization

/// A second thread that runs a loop while the loop's own thread is held up by long work.
///
/// The own thread does the work itself, so short work costs two atomic operations and no thread switch. The
/// stand-in looks every few milliseconds, and takes the loop if it finds the same work twice. One
/// compare-and-swap decides whether it does. Afterwards, the own thread waits for the end of the current turn.
///
/// `@unchecked Sendable` because each of the plain properties belongs to one of the two threads.
final class StandbyLoopThread: @unchecked Sendable {
  private static let lookMilliseconds = 5
  private static let taken = UInt64.max - 1

  /// An odd number during work and an even one otherwise, or `taken` while the stand-in runs the loop.
  private let state = Atomic<UInt64>(0)
  private let isAsleep = Atomic(false)
  private let hasEnded = Atomic(false)
  private let isLoopWanted = Atomic(false)
  private let alarm = DispatchSemaphore(value: 0)
  private let workEnded = DispatchSemaphore(value: 0)
  private let loopReturned = DispatchSemaphore(value: 0)
  /// The own thread's copy of the state.
  private var number: UInt64 = 0
  /// Whether the stand-in knows that the work has ended.
  private var hasSeenEnd = false

  /// Starts the thread. If the system has none left, long work holds up the loop.
  ///
  /// - Parameter serve: Runs turns of the loop until ``isWanted``, or calls ``end()`` and keeps the loop.
  init(label: String, serve: @escaping @Sendable (StandbyLoopThread) -> Void) {
    _ = SystemThread.start { [self] in
      SystemThread.name(label)
      watch(serve)
    }
  }

  // MARK: - On the loop's own thread

  /// Offers the loop to the stand-in.
  func beginWork() {
    number += 1
    state.store(number, ordering: .sequentiallyConsistent)
    if isAsleep.load(ordering: .sequentiallyConsistent) { wake() }
  }

  /// Withdraws the offer. Returns false if the stand-in has taken the loop.
  func endWorkUnlessTaken() -> Bool {
    number += 1
    return state.compareExchange(expected: number - 1, desired: number, ordering: .acquiringAndReleasing)
      .exchanged
  }

  /// Takes the loop back.
  func endWork(waking poller: SocketPoller) {
    if endWorkUnlessTaken() { return }
    isLoopWanted.store(true, ordering: .releasing)
    workEnded.signal()
    poller.wake()
    loopReturned.wait()
    state.store(number, ordering: .releasing)
  }

  /// Ends the stand-in's thread.
  func end() {
    hasEnded.store(true, ordering: .sequentiallyConsistent)
    wake()
  }

  private func wake() {
    if isAsleep.exchange(false, ordering: .sequentiallyConsistent) { alarm.signal() }
  }

  // MARK: - On the stand-in's thread

  /// Whether the own thread waits for the loop.
  var isWanted: Bool { isLoopWanted.load(ordering: .acquiring) }

  /// Waits until the work has ended.
  func awaitWork() {
    if !hasSeenEnd { workEnded.wait() }
    hasSeenEnd = true
  }

  private func watch(_ serve: (StandbyLoopThread) -> Void) {
    var seen: UInt64 = 0
    while !hasEnded.load(ordering: .sequentiallyConsistent) {
      _ = alarm.wait(timeout: .now() + .milliseconds(Self.lookMilliseconds))
      let current = state.load(ordering: .acquiring)
      guard current == exchange(&seen, with: current) else { continue }
      if current % 2 == 0 {
        sleep(while: current)
      } else if state.compareExchange(
        expected: current, desired: Self.taken, ordering: .acquiringAndReleasing
      )
      .exchanged {
        serve(self)
        if hasEnded.load(ordering: .sequentiallyConsistent) { return }
        awaitWork()
        hasSeenEnd = false
        isLoopWanted.store(false, ordering: .relaxed)
        loopReturned.signal()
      }
    }
  }

  private func sleep(while seen: UInt64) {
    isAsleep.store(true, ordering: .sequentiallyConsistent)
    // Work that began a moment ago may not have seen that this thread sleeps.
    if state.load(ordering: .sequentiallyConsistent) != seen
      || hasEnded.load(ordering: .sequentiallyConsistent)
    {
      wake()
    }
    alarm.wait()
  }
}
