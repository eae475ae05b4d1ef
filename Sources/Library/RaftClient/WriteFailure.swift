/// The reason why a write has failed, inside the library. Only the public methods turn it into the errors that they throw.
@usableFromInline
package enum WriteFailure: Error, Sendable {
  case replica(ReplicaError)
  case idempotencyKey(IdempotencyKeyError)

  package static func notExecuted(_ reason: ReplicaError.Reason) -> Self { .replica(.notExecuted(reason)) }
  package static func unknown(_ reason: ReplicaError.Reason) -> Self { .replica(.unknown(reason)) }

  /// The error that a public method throws.
  @usableFromInline
  package var publicError: any Error {
    switch self {
    case .replica(let error): error
    case .idempotencyKey(let error): error
    }
  }

  /// The error of a write without an idempotency key.
  @usableFromInline
  package var withoutKey: ReplicaError {
    guard case .replica(let error) = self else {
      preconditionFailure("only a write with an idempotency key is rejected for its key")
    }
    return error
  }
}
