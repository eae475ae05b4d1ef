import RaftCore
import RaftTransport

/// One call of a ``ReplicaClient``, across any number of attempts.
///
/// `@unchecked Sendable` because its creator leaves it to the client's loop until it has ended.
final class RemoteCall: InboxCall, @unchecked Sendable {
  let task = WaitingTask()
  let kind: CallFrame.RequestKind
  var request: CallRequest
  /// The time of the loop at which it ends, in milliseconds.
  let deadline: UInt64
  /// The receiver of a call that the client makes for itself; nil if a task waits for it.
  var handler: ((RemoteCall) -> Void)?
  /// The inbox that resumes that task.
  var inbox: CallInbox?
  var result = Result<Bytes, CallFailure>.failure(.notExecuted(.deadline))
  /// Whether a command that has failed may have run.
  var mayHaveRun = false

  /// The place among the calls of its client; 0 until it has started.
  var id: UInt64 = 0
  var isFinished = false
  /// Whether a copy is on its way, and its answer hasn't arrived.
  var isSent = false
  /// The number of attempts for which the replica's time was too short.
  var slowAttempts = 0
  /// The number of replicas that have hung up while they had a copy.
  var hangUps = 0
  var timer: LoopTimer?
  /// The session in which a command has its number.
  var session: WriteSession?
  var failover = RequestFailoverState(isRepeatable: true)

  init(_ kind: CallFrame.RequestKind, _ request: CallRequest = CallRequest(), until deadline: UInt64) {
    (self.kind, self.request, self.deadline) = (kind, request, deadline)
  }
}

/// Follows the commands of a client, so that a test can check its promises. The methods run on the client's loop.
package protocol RemoteCallObserver: Sendable {
  /// Notes that the copies of a call now carry this stamp.
  func didNumber(call: UInt64, as stamp: SessionStamp)
  /// Notes that the caller was told that the command hasn't run, and never will.
  func didRuleOut(call: UInt64)
}
