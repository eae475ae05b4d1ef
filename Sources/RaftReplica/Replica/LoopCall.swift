import RaftTransport
import Synchronization

/// The progress of a ``LoopCall``. It isn't nested in that generic type, because each lock would then ask the runtime for it.
private struct LoopCallCancellationState: ~Copyable, Sendable {
  private struct State {
    var waiter: UnsafeContinuation<Void, Never>?
    var hasBegun = false
    var isCancelled = false
  }

  private let state = Mutex(State())

  /// Notes the waiting task. Returns false if it is already cancelled.
  func wait(_ waiter: UnsafeContinuation<Void, Never>) -> Bool {
    state.withLock { state in
      state.waiter = waiter
      return !state.isCancelled
    }
  }

  /// Returns whether the call may begin.
  func begin() -> Bool {
    state.withLock { state in
      state.hasBegun = !state.isCancelled
      return state.hasBegun
    }
  }

  /// Returns whether the call has begun.
  func cancel() -> Bool {
    state.withLock { state in
      state.isCancelled = true
      return state.hasBegun
    }
  }

  /// Returns the waiting task to the first caller.
  func end() -> UnsafeContinuation<Void, Never>? { state.withLock { $0.waiter.take() } }
}

/// A call from a task to a replica's loop. It ends promptly when the task is cancelled.
///
/// It is `@unchecked Sendable` because `withdraw` is used only on the loop, and `result` is set only by the thread that then
/// resumes the task.
package final class LoopCall<Value: Sendable, Failure: Error>: @unchecked Sendable {
  package typealias Done = @Sendable (Result<Value, Failure>) -> Void

  private let progress = LoopCallCancellationState()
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
        guard call.progress.wait(waiter) else { return call.end(.failure(withoutEffect)) }
        loop.async { if call.progress.begin() { call.withdraw = begin { call.end($0) } } }
      }
    } onCancel: {
      call.cancel(on: loop, withoutEffect, maybeWithEffect)
    }
    return try call.result.get()
  }

  private func cancel(on loop: EventLoop, _ withoutEffect: Failure, _ maybeWithEffect: Failure?) {
    guard progress.cancel() else { return end(.failure(withoutEffect)) }
    loop.async { self.withdraw?() }
    guard let maybeWithEffect else { return end(.failure(withoutEffect)) }
    // Only the loop knows whether the request has left the node. A slow state machine may keep it from answering.
    loop.afterDelay(milliseconds: 50) { self.end(.failure(maybeWithEffect)) }
  }

  private func end(_ result: Result<Value, Failure>) {
    guard let waiter = progress.end() else { return }
    self.result = result
    waiter.resume()
  }
}
