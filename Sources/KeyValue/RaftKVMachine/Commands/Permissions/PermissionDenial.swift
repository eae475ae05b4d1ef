import RaftCore

/// The reason why a request isn't allowed.
package enum PermissionDenial: Error, Hashable, Sendable {
  /// The connection has not logged in, or its login is no longer valid.
  case loginRequired
  /// The rules exclude the command.
  case command(String)
  /// No pattern allows this key.
  case key(Bytes)
  /// No pattern allows this channel.
  case channel(Bytes)
  /// The rules exclude the database, or a command that needs all of them.
  case database
  /// A user who is confined to namespaces would change the functions that all of them share.
  case sharedFunctions
  /// Comparing the keys with the user's patterns takes too much work.
  case tooMuchWork

  /// The error message of the state machine, which scripts can store. The message for databases is the same as in Valkey.
  package var text: String {
    switch self {
    case .loginRequired: "NOAUTH Authentication required."
    case .command(let name): "NOPERM this user has no permissions to run the '\(name)' command"
    case .key: "NOPERM this user has no permissions to access one of the keys used as arguments"
    case .channel: "NOPERM this user has no permissions to access one of the channels used as arguments"
    case .database: "NOPERM No permissions to access database"
    case .sharedFunctions:
      "NOPERM a user who is confined with db= can't change the functions that all namespaces share; an admin can, and a "
        + "user with a single namespace can load its own"
    case .tooMuchWork: CommandError.tooMuchWork.text
    }
  }

  /// Returns the error message of a connection, which knows its user.
  package func text(for user: Bytes) -> String {
    switch self {
    case .command: "NOPERM " + dryRunText(for: user)
    case .key: "NOPERM No permissions to access a key"
    case .channel: "NOPERM No permissions to access a channel"
    case .loginRequired, .database, .sharedFunctions, .tooMuchWork: text
    }
  }

  /// Returns the reply to `ACL DRYRUN`.
  package func dryRunText(for user: Bytes) -> String {
    let start = "User \(String(decoding: user, as: UTF8.self)) has no permissions to"
    return switch self {
    case .command(let name): "\(start) run the '\(name)' command"
    case .key(let name), .channel(let name):
      "\(start) access the '\(String(decoding: name, as: UTF8.self))' \(reason)"
    case .database: "\(start) access the database"
    case .loginRequired, .sharedFunctions, .tooMuchWork: text
    }
  }

  /// The reason, in the words of `ACL LOG`.
  package var reason: String {
    switch self {
    case .loginRequired: "auth"
    case .command: "command"
    case .key, .tooMuchWork: "key"
    case .channel: "channel"
    case .database, .sharedFunctions: "database"
    }
  }

}
