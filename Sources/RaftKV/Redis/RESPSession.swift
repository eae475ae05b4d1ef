import RaftCore

/// The settings that a client has made on its connection.
struct RESPSession: Hashable, Sendable {
  /// The answers that the client wants.
  enum ReplyMode: Hashable {
    case on, off
    /// All answers except the next one.
    case skip
  }

  var login = Login.anonymous
  var namespace = Bytes("default".utf8)
  /// The database number of the namespace.
  var database = 0
  var name: Bytes = []
  var library: Bytes = []
  var libraryVersion: Bytes = []
  /// The version of the protocol, 2 or 3.
  var version = 2
  /// The reply mode that the current request has set.
  var replyMode: ReplyMode?
  /// Whether the client has closed its own connection.
  var isKilled = false

  /// The start of the name, for lists and logs, which would otherwise hold a megabyte in each entry.
  var shortName: Bytes { Bytes(name.prefix(1_024)) }

  /// The memory use of these settings in bytes.
  var bytes: Int { namespace.count + name.count + library.count + libraryVersion.count }
}
