import Dispatch
import Synchronization

/// Says on standard error what a command waits for, once that takes long. Code that waits only names the subject.
///
/// It is silent until ``enable()``, so nodes and programs that use the library print nothing.
package enum WaitNotice {
  private struct State {
    var waits = PendingWaits()
    /// The start of the command; nil while notices are off.
    var start: Int?
    var isWatching = false
  }

  private static let state = Mutex(State())
  private static let queue = DispatchQueue(label: "raftnode.waits")

  package static func enable() { state.withLock { $0.start = SystemClock.milliseconds } }

  /// Runs something that may block.
  ///
  /// - Parameters:
  ///   - subject: What it waits for, such as "an answer from 10.0.0.1:5000".
  ///   - diagnosis: Finds a more exact subject. It runs on another thread, and only if the wait takes long.
  ///   - body: The wait.
  package static func during<Value, Failure>(
    _ subject: @autoclosure () -> String, diagnosis: (@Sendable () -> String?)? = nil,
    _ body: () throws(Failure) -> Value
  ) throws(Failure) -> Value {
    let wait = begin(subject(), diagnosis: diagnosis)
    defer { end(wait) }
    return try body()
  }

  /// Begins a wait, for code that suspends. Pass the result to ``end(_:)``.
  package static func begin(
    _ subject: @autoclosure () -> String, since: Int? = nil, diagnosis: (@Sendable () -> String?)? = nil
  ) -> Int? {
    guard state.withLock({ $0.start != nil }) else { return nil }
    let subject = subject()
    return state.withLock { state in
      if !state.isWatching { lookSoon() }
      state.isWatching = true
      return state.waits.begin(subject, since: since ?? SystemClock.milliseconds, diagnosis: diagnosis)
    }
  }

  package static func end(_ wait: Int?) {
    if let wait { state.withLock { $0.waits.end(wait) } }
  }

  /// Sleeps between two looks at the same thing. Each pause is short, so the time counts from the start of the command.
  package static func pause(milliseconds: UInt32, for subject: String) {
    during(subject, since: state.withLock { $0.start } ?? 0) { _ = usleep(milliseconds * 1_000) }
  }

  /// Runs one step of a wait that has begun earlier.
  package static func during(_ subject: @autoclosure () -> String, since: Int, _ body: () -> Void) {
    let wait = begin(subject(), since: since)
    defer { end(wait) }
    look()
    body()
  }

  private static func lookSoon() {
    queue.asyncAfter(deadline: .now() + .milliseconds(100)) {
      look()
      state.withLock { state in
        state.isWatching = !state.waits.isEmpty
        if state.isWatching { lookSoon() }
      }
    }
  }

  private static func look() {
    state.withLock { state in
      let now = SystemClock.milliseconds
      if let (wait, diagnosis) = state.waits.takeDiagnosis(at: now) {
        DispatchQueue(label: "raftnode.diagnosis").async {
          if let subject = diagnosis() { Self.state.withLock { $0.waits.rename(wait, to: subject) } }
        }
      }
      // The lock keeps the line from following the end of the wait. On a terminal, it replaces any line of progress.
      guard let subject = state.waits.takeNotice(at: now) else { return }
      StandardError.write(
        "\(isatty(STDERR_FILENO) == 1 ? "\r\u{1B}[K" : "")raftnode: still waiting for \(subject)")
    }
  }
}
