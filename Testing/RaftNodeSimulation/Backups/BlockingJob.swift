import Dispatch
import RaftSystem

/// Work that may block, as a coroutine. It has a thread, but runs only while its caller waits, so a run repeats exactly.
///
/// `@unchecked Sendable` because the semaphores let one thread run at a time.
final class BlockingJob: @unchecked Sendable {
  private(set) var isDone = false
  private let mayRun = DispatchSemaphore(value: 0)
  private let hasPaused = DispatchSemaphore(value: 0)
  private var work: (() -> Void)?

  init(_ work: @escaping () -> Void) {
    self.work = work
    let hasThread = SystemThread.start { [self] in
      mayRun.wait()
      self.work?()
      // What the work holds must be released before the simulation goes on.
      (self.work, isDone) = (nil, true)
      hasPaused.signal()
    }
    precondition(hasThread, "the system has no thread left")
  }

  /// Runs the work until it blocks or ends.
  func resume() {
    mayRun.signal()
    hasPaused.wait()
  }

  /// Blocks until the next ``resume()``. Call this from the work.
  func suspend() {
    hasPaused.signal()
    mayRun.wait()
  }
}
