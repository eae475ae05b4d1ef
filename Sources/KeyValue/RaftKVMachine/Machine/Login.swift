import RaftCore

/// The user of a connection, and the generation in which it logged in.
public struct Login: ByteCodable, Hashable {
  /// The name of the user.
  package var user: Bytes
  /// The generation of the user at the time of the login; 0 for a connection without a login.
  package var generation: UInt64

  /// A connection without a login. It belongs to `default` if that user needs no password.
  package static let anonymous = Login(user: User.defaultName, generation: 0)

  /// The holder of the cluster's key, who has all permissions regardless of the users. No user can have this name,
  /// because it contains a space, and no client can name a generation.
  package static let keyHolder = Login(user: Bytes("cluster key".utf8), generation: .max)

  package var isAnonymous: Bool { generation == 0 }

  package init(user: Bytes, generation: UInt64) {
    self.user = user
    self.generation = generation
  }

  public func encode(into writer: inout ByteWriter) {
    writer.write(user)
    writer.write(generation)
  }

  public init(from reader: inout ByteReader) throws(MalformedBytes) {
    user = try reader.readBytes()
    generation = try reader.readUInt64()
  }

  /// Attributes a command to this user. Commands of anonymous connections stay unmarked in the log.
  package func marking(_ command: KeyValueCommand) -> KeyValueCommand {
    isAnonymous ? command : .by(self, command)
  }

  /// Attributes a query to this user.
  package func marking(_ query: KeyValueQuery) -> KeyValueQuery { isAnonymous ? query : .by(self, query) }
}

extension KeyValueCommand {
  /// The login with which the command runs.
  var login: Login { if case .by(let login, _) = self { login } else { .anonymous } }
}
