/// Takes one request from node to node, and knows whether it may have run. It does no I/O, so that clients can follow it
/// on an event loop, and the subcommands of `raftnode` in blocking calls.
package struct RequestFailoverState: Sendable {
  package enum Step {
    /// Send the request to the node that is now current. The round rises whenever as many attempts have failed as there are nodes.
    case retry(round: Int)
    /// No other node would do better.
    case fail
    /// The request may have run, and must not run twice.
    case outcomeUnknown
  }

  /// The way in which one attempt has failed, whatever the protocol is.
  package struct Failure {
    package enum Kind {
      /// The same request can succeed later, or on another node.
      case temporary
      /// It can succeed later, but no other node would do better.
      case temporaryEverywhere
      /// The node doesn't accept the client. Another one may, for example while keys are replaced.
      case rejection
      case permanent
    }

    let kind: Kind
    package let mayHaveRun: Bool
    /// Whether every copy of the request gets this answer, so that no earlier one has taken effect either.
    let isVerdict: Bool

    package init(_ kind: Kind, mayHaveRun: Bool, isVerdict: Bool) {
      (self.kind, self.mayHaveRun, self.isVerdict) = (kind, mayHaveRun, isVerdict)
    }
  }

  private let isRepeatable: Bool
  /// Whether a copy may have taken effect.
  package private(set) var isInDoubt = false
  private var failures = 0
  private var rejections = 0

  /// - Parameter isRepeatable: Whether the request may be sent again although it may have run, like a read or a write in a session.
  package init(isRepeatable: Bool) { self.isRepeatable = isRepeatable }

  /// Notes how a copy that was sent has failed.
  package mutating func note(_ failure: Failure) { if failure.mayHaveRun { isInDoubt = true } }

  /// Decides what follows a failed attempt, and turns to the next node for a retry.
  package mutating func step(after failure: Failure, at node: String, among nodes: inout NodeSelector) -> Step
  {
    guard isRepeatable || !isInDoubt else { return .outcomeUnknown }
    if failure.kind == .rejection { rejections += 1 }
    guard failure.kind == .rejection ? rejections <= nodes.count : failure.kind != .permanent else {
      return .fail
    }
    if failure.kind != .temporaryEverywhere { nodes.leave(node) }
    failures += 1
    return .retry(round: failures / nodes.count)
  }

  /// Whether a request that ends with this failure may have run. A node knows only about the copy that it has received.
  package func mayHaveRun(despite failure: Failure) -> Bool { isInDoubt && !failure.isVerdict }

  /// Returns the range of the pause before a retry, in milliseconds. The first round through the nodes is immediate.
  package static func pause(in round: Int) -> ClosedRange<UInt64> {
    let longest: UInt64 = round == 0 ? 0 : 5 << min(round, 5)
    return (longest / 2)...longest
  }
}
