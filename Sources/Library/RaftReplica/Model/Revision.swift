/// An identifier for something that a command creates: the version of a value, a session, or a position among
/// changes. It increases with every command and is the same on every replica.
///
/// It starts from the time in the log, so that a cluster that starts over, empty or from a backup, doesn't
/// reuse identifiers. Counter-example to counting from 1: a memory cluster is restarted and gives a new
/// client the session of an old one. The old client's write receives the outcome of the new client's write,
/// and never runs.
package struct Revision: Hashable, Sendable {
  /// The number itself. It stays below 2^53, so that every JSON parser can represent it exactly.
  package let number: UInt64

  package init(_ number: UInt64) { self.number = number }

  static let zero = Revision(0)

  /// The time at which the count begins, in milliseconds since 1970: the start of 2025.
  private static let beginning: UInt64 = 1_735_689_600_000
  /// The number of identifiers per millisecond.
  private static let share: UInt64 = 1_000
  static let millisecondsMax: UInt64 = 1 << 43

  /// Returns the time since the count began.
  static func milliseconds(until time: UInt64) -> UInt64 { min(time - min(time, beginning), millisecondsMax) }

  /// The latest time of the log at which it can have been assigned.
  package var time: UInt64 { Self.beginning + number / Self.share }

  /// Returns the next identifier in a cluster whose time may have been corrected. Counter-example to ignoring the offset: a cluster
  /// that began in 1970 counts from 1 for ever, so its restored backup repeats revisions.
  func next(at time: UInt64, _ offset: LogToWallClockOffset) -> Revision {
    next(at: time &+ UInt64(max(offset.milliseconds, 0)))
  }

  /// Returns the next identifier, assigned at `time`.
  func next(at time: UInt64) -> Revision {
    let passed = Self.milliseconds(until: time)
    return Revision(max(number + 1, passed * Self.share))
  }
}
