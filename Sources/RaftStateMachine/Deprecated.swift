import RaftCore

// The declarations of version 0.2 that have changed since.

@_documentation(visibility: package)
extension ApplyContext {
  /// The ``revision``. It grows from one command to the next, but isn't a position in the log.
  @available(*, deprecated, message: "use `revision`")
  public var logIndex: LogIndex { LogIndex(revision) }

  /// Creates the context of one command.
  @available(*, deprecated, message: "use `init(revision:time:level:)`")
  public init(logIndex: LogIndex, time: UInt64) { self.init(revision: logIndex.rawValue, time: time) }
}

// A machine of 0.2 may implement these two, so they're still requirements, and the replica still calls them.
// Counter-example to mere forwarders: such a machine compiles, and silently isn't told where it resumes.
@_documentation(visibility: package)
extension StateMachine {
  /// Calls ``read(_:)``.
  public func read(_ query: Query, at index: LogIndex) -> Answer { read(query) }

  /// Does nothing.
  public mutating func resume(after index: LogIndex) {}
}

@_documentation(visibility: package)
extension ReplicaError.Reason {
  /// The leader lost its leadership before it had finished the request.
  @available(*, deprecated, renamed: "leaderChanged")
  public static var leadershipLost: Self { .leaderChanged }
}
