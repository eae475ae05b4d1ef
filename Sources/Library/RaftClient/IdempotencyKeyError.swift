/// The reason why a command with an idempotency key was rejected. The command didn't run.
@nonexhaustive
public enum IdempotencyKeyError: Error, Hashable, Sendable, CustomStringConvertible {
  /// A different command has run with this key.
  case reused
  /// The key is the empty string, which unrelated requests would share.
  case empty
  /// The remembered keys fill ``ReplicaOptions/idempotencyKeyBytesMax``, and none is old enough to be forgotten. Try
  /// again later.
  case tooManyKeys

  /// A description for logs.
  public var description: String {
    switch self {
    case .reused: "not executed: the idempotency key was already used for a different command"
    case .empty: "not executed: the idempotency key is empty"
    case .tooManyKeys:
      "not executed: recent idempotency keys fill their memory; try again later, raise idempotencyKeyBytesMax, or shorten idempotencyKeyRetention"
    }
  }
}
