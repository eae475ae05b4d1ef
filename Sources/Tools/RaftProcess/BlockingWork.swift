import Dispatch

/// Runs work on a thread that may block. A file system that hangs must not take one of the few threads of tasks.
package enum BlockingWork {
  package static func run<Value: Sendable>(_ work: @escaping @Sendable () throws -> Value) async throws
    -> Value
  {
    try await withCheckedThrowingContinuation { done in
      DispatchQueue(label: "raftnode.blocking").async { done.resume(with: Result { try work() }) }
    }
  }
}
