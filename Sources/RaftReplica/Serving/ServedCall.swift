import RaftCore

/// A client's request that a replica has begun, and not yet answered.
///
/// `@unchecked Sendable` because it is used only on the replica's loop.
final class ServedCall: @unchecked Sendable {
  let id: UInt64
  let isRead: Bool
  /// The room that it has among the large requests, in bytes.
  let reservedBytes: Int
  /// The version of the state machine that it needs.
  var version = 1
  var span: (any CallSpan)?
  private let connection: ServedCallConnection

  init(id: UInt64, isRead: Bool, reservedBytes: Int, on connection: ServedCallConnection) {
    (self.id, self.isRead, self.reservedBytes, self.connection) = (id, isRead, reservedBytes, connection)
  }

  func succeed(_ body: (inout ByteWriter) -> Void) {
    span?.end(error: nil)
    connection.answer(self, as: .result, body)
  }

  func fail(_ failure: CallFailure) {
    span?.end(error: failure.error(mayHaveRun: failure.attempt.mayHaveRun))
    connection.answer(self, as: .failure) { failure.encode(into: &$0) }
  }
}
