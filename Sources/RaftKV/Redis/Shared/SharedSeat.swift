import RaftCore

/// A client's standing in the shared steps, with a copy of the settings that its requests need there.
final class SharedSeat {
  /// Whether the connection holds nothing and is in no special mode, so that its next requests may share a step.
  @exclusivity(unchecked) var isFree = false
  /// Whether it has requests in a step.
  @exclusivity(unchecked) var isTaken = false
  @exclusivity(unchecked) private(set) var namespace: Bytes = []
  @exclusivity(unchecked) private(set) var login = Login.anonymous
  @exclusivity(unchecked) private(set) var version = 2
  /// The ``SharedCommand/number`` of its latest request; nil if its connection knows a later one.
  @exclusivity(unchecked) var lastCommand: UInt16?
  /// The time at which that request arrived, in milliseconds.
  @exclusivity(unchecked) var lastArrival: UInt64 = 0
  /// The number of times that its requests still go to its connection, because a step was of no use to them.
  @exclusivity(unchecked) private var pauses = 0

  /// Frees the seat.
  func free(with session: RESPSession) {
    (isFree, namespace, login, version) = (true, session.namespace, session.login, session.version)
  }

  /// Keeps the next requests out of the steps. Counter-example: a client reads values that are too long for a step, and
  /// each is loaded twice.
  func pause() { pauses = 16 }

  /// Returns whether the current requests must stay out of the steps.
  func sitsOut() -> Bool {
    guard pauses > 0 else { return false }
    pauses -= 1
    return true
  }
}
