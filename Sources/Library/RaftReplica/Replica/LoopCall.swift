import RaftTransport

/// A call from a task to any function on a replica's loop.
///
/// It is `@unchecked Sendable` because `withdraw` is used only on the loop, and `result` is set only by the thread that then
/// resumes the task.
package final class LoopCall<Value: Sendable, Failure: Error>: @unchecked Sendable {
  package typealias Done = @Sendable (Result<Value, Failure>) -> Void

  private let task = WaitingTask()
  private var withdraw: (() -> Void)?
  private var result: Result<Value, Failure>

  private init(_ failure: Failure) { result = .failure(failure) }

  /// Runs `begin` on the loop, and waits until it calls its argument.
  ///
  /// - Parameters:
  ///   - withoutEffect: The error if the task is cancelled, and the call is known to have no effect.
  ///   - maybeWithEffect: The error if the task is cancelled after the call began, and the loop is too busy to say
  ///     what became of it; nil if the call never has an effect.
  ///   - begin: Returns a function that withdraws the request.
  package static func run(
    on loop: EventLoop, ifCancelled withoutEffect: Failure, orElse maybeWithEffect: Failure? = nil,
    _ begin: @escaping @Sendable (@escaping Done) -> (() -> Void)?
  ) async throws(Failure) -> Value {
    let call = LoopCall(withoutEffect)
    await withTaskCancellationHandler {
      await withUnsafeContinuation { waiter in
        guard call.task.suspend(waiter) else { return }
        loop.async {
          if call.task.mayBegin() {
            call.withdraw = begin { result in call.task.end(.answered) { call.result = result } }
          }
        }
      }
    } onCancel: {
      call.task.cancel(on: loop, mayHaveEffect: maybeWithEffect != nil) { call.withdraw?() }
    }
    if call.task.ending == .maybeWithEffect, let maybeWithEffect { throw maybeWithEffect }
    return try call.result.get()
  }
}
