/// A moment in the history that a schedule of backups has stored.
public struct RestorePoint: Hashable, Sendable {
  private var timeMax = UInt64.max
  private var revisionLimit = UInt64.max

  /// The end of the stored log.
  public static let latest = RestorePoint()

  /// Returns the moment after all commands up to a time of day, in milliseconds since 1970.
  public static func at(milliseconds: UInt64) -> RestorePoint { RestorePoint(timeMax: milliseconds) }

  /// Returns the moment just before the command with a revision.
  public static func before(revision: UInt64) -> RestorePoint { RestorePoint(revisionLimit: revision) }

  /// Returns whether a command comes before the moment.
  package func includes(revision: UInt64, time: UInt64) -> Bool {
    revision < revisionLimit && time <= timeMax
  }

  /// Returns whether a log that ends with this command is long enough.
  package func isReached(revision: UInt64, time: UInt64) -> Bool {
    self == .latest || revision &+ 1 >= revisionLimit || time >= timeMax
  }
}
