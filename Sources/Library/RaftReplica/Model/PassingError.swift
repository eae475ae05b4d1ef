/// An error of this library that may go away by itself, so that it is no reason to end a service.
package protocol PassingError: Error {
  var isPassing: Bool { get }
}

extension PassingError {
  package var isPassing: Bool { true }
}

/// Every reason counts. Counter-example to leaving out `tooLarge`: one oversized result ends the process of each leader in turn.
extension ReplicaError: PassingError {}
extension ChangesMissed: PassingError {}
extension UnsupportedCommandError: PassingError {}
extension MembershipError: PassingError {}
extension OutboxFullError: PassingError {}

extension ReplicaClientError: PassingError {
  package var isPassing: Bool { reason != .invalid }
}

extension IdempotencyKeyError: PassingError {
  package var isPassing: Bool { self == .tooManyKeys }
}
