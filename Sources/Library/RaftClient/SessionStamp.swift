import RaftCore

/// The identity of a command within a client session (thesis §6.3). It distinguishes a retry from a new
/// command.
public struct SessionStamp: ByteCodable, Hashable {
  /// The session's ID, assigned by the cluster; 0 for a command outside any session.
  public var session: UInt64
  /// The number of the command within the session, starting at 1.
  public var sequence: UInt64
  /// The lowest command whose response the client may still lack. The cluster can forget the outcomes of all
  /// earlier ones.
  public var lowestUnacknowledged: UInt64
  /// A number for the user who owns the session; 0 if there was no login. The session is hidden from all
  /// other users. Its ID can be guessed, so another user could otherwise take its responses, or have new
  /// commands treated as repeats.
  public var owner: UInt64

  /// The stamp of a command outside any session. A retry may run twice.
  @inlinable public static var none: SessionStamp {
    SessionStamp(session: 0, sequence: 0, lowestUnacknowledged: 0)
  }

  /// Creates the stamp of one command.
  @inlinable public init(session: UInt64, sequence: UInt64, lowestUnacknowledged: UInt64, owner: UInt64 = 0) {
    self.session = session
    self.sequence = sequence
    self.lowestUnacknowledged = lowestUnacknowledged
    self.owner = owner
  }

  /// Encodes the four fields in order.
  public func encode(into writer: inout ByteWriter) {
    writer.write(session)
    writer.write(sequence)
    writer.write(lowestUnacknowledged)
    writer.write(owner)
  }

  /// Decodes the four fields in order.
  public init(from reader: inout ByteReader) throws(MalformedBytes) {
    session = try reader.readUInt64()
    sequence = try reader.readUInt64()
    lowestUnacknowledged = try reader.readUInt64()
    owner = try reader.readUInt64()
  }
}
