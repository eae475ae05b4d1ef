import Dispatch

/// A task that one thread runs on another and waits for.
///
/// `@unchecked Sendable` because the semaphore orders the two threads' access.
final class BlockingCrossThreadCall<Value, Failure: Error>: @unchecked Sendable {
  private var body: (() throws(Failure) -> Value)?
  private var result: Result<Value, Failure>?
  private let isDone = DispatchSemaphore(value: 0)

  init(_ body: @escaping () throws(Failure) -> Value) { self.body = body }

  func run() {
    result = takeResult()
    isDone.signal()
  }

  /// Releases the body, which must no longer be held when the other thread continues.
  private func takeResult() -> Result<Value, Failure>? {
    guard let body = body.take() else { return nil }
    return Result { () throws(Failure) in try body() }
  }

  func wait() throws(Failure) -> Value {
    isDone.wait()
    guard let result else { preconditionFailure("whoever signals has left a result") }
    return try result.get()
  }
}
