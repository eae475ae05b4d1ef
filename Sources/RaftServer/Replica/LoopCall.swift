import Dispatch
import RaftTransport
import Synchronization

/// A call from a task to a replica's loop. It ends promptly when the task is cancelled.
///
/// It is `@unchecked Sendable` because `withdraw` is used only on the loop.
final class LoopCall<Value: Sendable, Failure: Error>: @unchecked Sendable {
  typealias Done = @Sendable (Result<Value, Failure>) -> Void

  private struct State {
    var waiter: CheckedContinuation<Result<Value, Failure>, Never>?
    var hasBegun = false
    var isCancelled = false
  }

  private let state = Mutex(State())
  private var withdraw: (() -> Void)?

  /// Runs `begin` on the loop, and waits until it calls its argument.
  ///
  /// - Parameters:
  ///   - withoutEffect: The error if the task is cancelled, and the call is known to have no effect.
  ///   - maybeWithEffect: The error if the task is cancelled after the call began, and the loop is too busy to say
  ///     what became of it; nil if the call never has an effect.
  ///   - begin: Returns a function that withdraws the request.
  static func run(
    on loop: EventLoop, ifCancelled withoutEffect: Failure, orElse maybeWithEffect: Failure? = nil,
    _ begin: @escaping @Sendable (@escaping Done) -> (() -> Void)?
  ) async throws(Failure) -> Value {
    let call = LoopCall()
    let result = await withTaskCancellationHandler {
      await withCheckedContinuation { waiter in
        let isCancelled = call.state.withLock { state in
          state.waiter = waiter
          return state.isCancelled
        }
        guard !isCancelled else { return call.end(.failure(withoutEffect)) }
        loop.async { call.begin(begin) }
      }
    } onCancel: {
      call.cancel(on: loop, withoutEffect, maybeWithEffect)
    }
    return try result.get()
  }

  private func begin(_ begin: (@escaping Done) -> (() -> Void)?) {
    let mayBegin = state.withLock { state in
      state.hasBegun = !state.isCancelled
      return state.hasBegun
    }
    if mayBegin { withdraw = begin { self.end($0) } }
  }

  private func cancel(on loop: EventLoop, _ withoutEffect: Failure, _ maybeWithEffect: Failure?) {
    let hasBegun = state.withLock { state in
      state.isCancelled = true
      return state.hasBegun
    }
    guard hasBegun else { return end(.failure(withoutEffect)) }
    loop.async { self.withdraw?() }
    guard let maybeWithEffect else { return end(.failure(withoutEffect)) }
    // Only the loop knows whether the request has left the node. A slow state machine may keep it from answering.
    DispatchQueue.global().asyncAfter(deadline: .now() + .milliseconds(50)) {
      self.end(.failure(maybeWithEffect))
    }
  }

  private func end(_ result: Result<Value, Failure>) {
    state.withLock { $0.waiter.take() }?.resume(returning: result)
  }
}
