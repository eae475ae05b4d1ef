import Dispatch
import RaftCore
import RaftSystem
import RaftTransport

/// A client's request that a replica has begun, and not yet answered.
///
/// `@unchecked Sendable` because it changes only on the replica's loop.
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

  // MARK: - Traps

  /// Runs the program's code for this request, on any thread. If that traps, the client gets an error before the process ends.
  /// Otherwise, it would take the crash for any other, and send the same request to one replica after another.
  func reportingTrap<Value>(_ body: () -> Value) -> Value {
    let observer = TrapObserver { self.reportTrap() }
    observer.begin()
    defer { withExtendedLifetime(observer) { observer.end() } }
    return body()
  }

  private func reportTrap() {
    let isSent = DispatchSemaphore(value: 0)
    let send: @Sendable () -> Void = { [self] in
      connection.answerBeforeCrash(self)
      isSent.signal()
    }
    // During a query, the loop's stand-in takes over.
    if connection.loop.isCurrent { send() } else { connection.loop.async(send) }
    _ = isSent.wait(timeout: .now() + 5)
    // The end of the process resets the connection, and a client that is writing would meet the reset before the error.
    usleep(100_000)
  }
}
