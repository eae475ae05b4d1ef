/// Decides whether a request that has failed goes to the next node, and knows whether it may have run. ``KeyValueStore`` and
/// the subcommands of `raftnode` both follow it.
package struct RetryPolicy: Sendable {
  package enum Decision {
    case nextNode
    /// No other node would do better.
    case fail
    /// The request may have run, and must not run twice.
    case outcomeUnknown
  }

  private let isRepeatable: Bool
  /// Whether a copy may have taken effect.
  package private(set) var isInDoubt = false
  private var rejections = 0

  /// - Parameter isRepeatable: Whether the request may be sent again although it may have run, like a read or a write in a session.
  package init(isRepeatable: Bool) { self.isRepeatable = isRepeatable }

  /// Notes how a copy of the request has failed.
  package mutating func note(_ error: KeyValueError) { if error.mayHaveBeenApplied { isInDoubt = true } }

  package mutating func decide(after error: KeyValueError, nodeCount: Int) -> Decision {
    guard isRepeatable || !isInDoubt else { return .outcomeUnknown }
    guard error.isRejection else { return error.isTemporary ? .nextNode : .fail }
    rejections += 1
    return rejections <= nodeCount ? .nextNode : .fail
  }

  /// Whether a request that ends with this error may have run. A node knows only about the copy that it has received.
  package func mayHaveRun(despite error: KeyValueError) -> Bool { isInDoubt && !error.isVerdict }
}
