import RaftTransport

/// The backups, routes and requests that RaftServer adds to a replica.
///
/// An option carries them, so that only a program which sets it links them.
package struct OperatorServiceHook: Hashable, Sendable {
  /// Returns the handler for a connection, based on its first bytes, or nil if no protocol begins with them.
  package typealias Accept = (StreamConnection, Bytes) -> (any StreamHandler)?
  package typealias Start =
    @Sendable (_ replica: AnyObject, @escaping @Sendable (CheckNotice) -> Void) -> Accept

  /// Starts the service on a replica's loop. It runs for as long as the result exists.
  let start: Start

  package init(start: @escaping Start) { self.start = start }

  /// There is only one such service.
  package static func == (_: Self, _: Self) -> Bool { true }
  package func hash(into _: inout Hasher) {}
}
