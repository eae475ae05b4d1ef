/// An error that only a ``ReplicaClient`` has. If `propose` throws it, the command didn't run.
public struct ReplicaClientError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The kind of error.
  @nonexhaustive
  public enum Reason: Hashable, Sendable {
    /// No replica has answered a new client in time.
    case unreachable
    /// The replicas don't accept the client's address or certificate, or the client doesn't accept theirs.
    case refused
    /// The `validate()` in the replica's code has thrown, although the client's hasn't. Or the replica's code has trapped while
    /// it checked the request or answered the query, which crashes that replica.
    case invalid
  }

  /// The kind of error.
  public let reason: Reason
  /// The cause, and the step that helps.
  public let description: String

  init(_ reason: Reason, _ description: String) { (self.reason, self.description) = (reason, description) }
}
