/// The end of a write, whatever the state machine is. A read ends through a ``ReadAction`` instead.
struct AnyWriteCompletion: Sendable {
  let ticket: UInt64
  var result: Result<WriteResult<AnyOutcome>, WriteFailure>
  /// The revision after the write; nil if the state machine wasn't involved.
  var revision: UInt64?
  /// The reason for which it has waited until its deadline.
  var wait: AdmissionWaitReason?
}

/// The end of a write, for a shell that knows the state machine.
package enum FinishedWriteResult<Machine: StateMachine>: Sendable {
  case write(ticket: UInt64, Result<WriteResult<Machine.Outcome>, ReplicaError>)

  init(_ ended: AnyWriteCompletion) {
    let result = ended.result.map { result -> WriteResult<Machine.Outcome> in
      switch result {
      case .outcome(let outcome): .outcome(outcome.value(as: Machine.Outcome.self))
      case .opened(let session): .opened(session)
      case .closed: .closed
      case .configured: .configured
      }
    }
    self = .write(ticket: ended.ticket, result.mapError(\.withoutKey))
  }
}
