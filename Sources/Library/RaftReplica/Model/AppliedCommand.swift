/// A command that a replica has applied, as ``Replica/changes(buffering:)`` reports it.
///
/// An observer sees every command once and in order, whichever replica proposed it. A replica never waits for an
/// observer. If one would miss a command, its sequence first delivers what it holds, and then throws
/// ``ChangesMissed``. When the replica stops, the sequence ends.
public struct AppliedCommand<Command: Sendable, Outcome: Sendable>: Sendable {
  /// The command.
  public let command: Command
  /// The command's result.
  public let outcome: Outcome
  /// The context in which the command ran.
  public let context: ApplyContext
  /// Its place in a client session.
  package var stamp = SessionStamp.none

  /// The number that identifies the command on every replica. It increases, but not by one.
  public var revision: UInt64 { context.revision }
}

/// The error that ends a sequence of changes which would otherwise have a gap. To start over, call
/// ``Replica/follow(_:timeout:buffering:)``.
public struct ChangesMissed: Error, Hashable, Sendable, CustomStringConvertible {
  /// The cause, for logs.
  public let description: String

  /// The observer left as many changes unread as its buffer holds.
  public static let fellBehind = Self(description: "changes were missed: the observer's buffer is full")
  /// The replica was so far behind that it received a snapshot instead of commands.
  public static let snapshot = Self(description: "changes were missed: a snapshot has replaced the state")
}
