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
  /// Whether its user has all rights, and the time until which that is assumed, in milliseconds.
  @exclusivity(unchecked) private var isUnrestricted = false
  @exclusivity(unchecked) private var rightsUntil: UInt64 = 0

  /// Frees the seat.
  func free(with session: RESPSession) {
    if session.login != login { (login, rightsUntil) = (session.login, 0) }
    (isFree, namespace, version) = (true, session.namespace, session.version)
  }

  /// Keeps the next requests out of the steps. Counter-example: a client reads values that are too long for a step, and
  /// each is loaded twice.
  func pause() { (pauses, rightsUntil) = (16, 0) }

  /// Returns whether the client may join a step. The state machine checks its rights again, so they may be out of date.
  func mayJoin(at now: UInt64, _ access: AccessControl) -> Bool {
    guard pauses == 0 else {
      pauses -= 1
      return false
    }
    guard now >= rightsUntil else { return isUnrestricted }
    isUnrestricted = access.users(for: login, at: now)?.isUnrestricted(login) ?? true
    rightsUntil = now + 100
    return isUnrestricted
  }
}
