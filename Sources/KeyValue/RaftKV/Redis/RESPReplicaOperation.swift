import RaftCore

/// An operation that a ``RESPConnection`` needs from the replica.
package enum RESPReplicaOperation: Hashable, Sendable {
  /// Commands and transactions, the first of which changes data.
  case write([KeyValueCall])
  /// Commands and transactions that only read.
  case read([KeyValueCall])
  /// Commands that run atomically if no watched key has changed.
  case transaction([KeyValueCall], watched: [WatchedKey])
  /// The same for commands that only read.
  case readTransaction([KeyValueCall], watched: [WatchedKey])
  /// Gets the versions of keys.
  case watch([WatchedKey])
  /// Gets the names of all namespaces.
  case namespaces
  /// SAVE, BGSAVE or LASTSAVE.
  indirect case backup(Words)
  /// An operation that needs the list of users.
  indirect case access(AuthOrACLOperation)

  /// Whether the state machine runs the client's commands for it.
  var runsCommands: Bool {
    switch self {
    case .write, .read, .transaction, .readTransaction: true
    case .watch, .namespaces, .backup, .access: false
    }
  }
}

/// The operation in progress.
enum PendingRESPOperationKind {
  /// The first slots of the ``RESPPipeline``.
  case slots
  case watch
  case namespaces
  case backup
  /// An operation on behalf of this request, which is then answered or checked again.
  indirect case access(Words)
  indirect case config(ConfigChange)
}
