import RaftCore
import RaftServer

/// A problem that means "try later, or at another node". This type alone decides how a Redis client learns of one.
///
/// Libraries retry after `LOADING` or a closed connection, and give up after any other error. But many of them send the whole pipeline
/// again, so a client gets `UNKNOWN` or `TRYAGAIN` wherever that would repeat a write.
package struct TransientFailure: Hashable, Sendable {
  /// What the reply depends on, besides the problem.
  struct Circumstances {
    var style = OutageReplyStyle.tryAgain
    var isStopping = false
    /// Whether the command has been waiting for an element.
    var isBlocked = false
    /// Whether the client is known to retry after `TRYAGAIN`. A closed connection would leave it in doubt about its write.
    var understandsErrors = false
    /// Whether a retry would also repeat an earlier write of the pipeline.
    var followsWrite = false
    /// Whether the node undoes the command if it runs after all.
    var isUndone = false
  }

  let explanation: String
  let mayHaveRun: Bool
  private var isOfStop = false

  static func notExecuted(_ explanation: String) -> Self { Self(explanation: explanation, mayHaveRun: false) }
  static func unknown(_ explanation: String) -> Self { Self(explanation: explanation, mayHaveRun: true) }

  /// The error that makes no library repeat a pipeline that has begun. `TRYAGAIN` guarantees that nothing was done.
  var text: String { "\(mayHaveRun ? "UNKNOWN outcome unknown" : "TRYAGAIN not executed"): \(explanation)" }

  /// Returns the error for the client, or nil if its connection must close without one.
  func text(in circumstances: Circumstances) -> String? {
    guard !circumstances.understandsErrors else { return text }
    let isUnsafe = circumstances.followsWrite || mayHaveRun && !circumstances.isUndone
    if isUnsafe, circumstances.style == .tryAgain { return text }
    // Redis has no error for an unknown outcome.
    guard !mayHaveRun, !isOfStop, !circumstances.isStopping, !circumstances.isBlocked else { return nil }
    return "LOADING not executed: \(explanation)"
  }
}

extension TransientFailure {
  /// Returns nil if trying again can't help.
  init?(_ error: ReplicaError) {
    guard error != .notExecuted(.dataFull), error != .notExecuted(.tooLarge), error != .notExecuted(.skipped)
    else { return nil }
    self.init(
      explanation: error.reason.explanation, mayHaveRun: error.mayHaveRun, isOfStop: error.reason == .stopping
    )
  }
}
