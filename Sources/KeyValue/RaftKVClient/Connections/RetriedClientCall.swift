import RaftReplica
import RaftTransport

/// One request, from the caller's wish to its result, across any number of attempts.
///
/// `@unchecked Sendable`: set up by its creator, and then confined to the store's loop.
final class RetriedClientCall: @unchecked Sendable {
  let request: EncodedClientRequest
  let deadline: Deadline
  /// Whether the call goes on when its task is cancelled, and briefly when the store closes.
  var isLasting = false
  /// The only node to ask, and only once; nil to try all nodes until the deadline.
  var onlyNode: String?
  /// The receiver of events, if the request starts a watch.
  var subscription: WatchEventBuffer?

  /// The receiver of the result; nil once it has one.
  var handler: ClientNodeConnection.Handler?
  /// The place among the calls of its store; 0 until it has started.
  var number = 0
  var isCancelled = false
  var isFinished = false
  var timer: LoopTimer?
  /// The write's place in a session.
  var stamp: (session: WriteSession, number: UInt64)?
  /// The node of the latest attempt.
  var node = ""
  /// The other nodes, once a watch has begun.
  var otherNodes: [String] = []
  /// The link of the latest copy.
  weak var link: ClientNodeConnection?
  /// Whether a copy is on its way, and its answer has not arrived.
  var isSent = false
  var failover: RequestFailoverState

  init(_ request: EncodedClientRequest, until deadline: Deadline) {
    self.request = request
    self.deadline = deadline
    failover = RequestFailoverState(isRepeatable: request.isRepeatable)
  }

  /// The request for the next attempt.
  var stamped: EncodedClientRequest {
    guard let (session, number) = stamp else { return request }
    return request.with("session", session.id).with("seq", number).with("acked", session.acknowledged)
  }

  /// Gives the caller its result, unless it has one. An error says what is known about all copies.
  func report(_ result: Result<NodeResponseMessage, KeyValueError>) {
    let result = result.mapError { error in
      var error = error
      error.mayHaveBeenApplied = request.mayChangeData && (isSent || failover.mayHaveRun(despite: error))
      return error
    }
    handler.take()?(result)
  }
}
