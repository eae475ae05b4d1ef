import RaftCore

/// The steps of serving a ``ReplicaClient`` that depend on the type of the state machine.
protocol CallTarget: Sendable {
  var querySchema: CommandSchema { get }

  /// Checks a command as a local call would, and that it can be decoded. Any thread may call this.
  func prepare(_ request: CallRequest) throws(CallFailure) -> PreparedCommand

  func encode(_ outcome: AnyOutcome, into writer: inout ByteWriter)

  /// Checks an encoded query, and returns the read that answers its call.
  func prepareRead(_ payload: Bytes, for call: ServedCall)
    throws(CallFailure) -> (read: PendingRead, name: String)
}

/// A client's command that may enter the log.
struct PreparedCommand: Sendable {
  var kind: OperationKind
  var operation: Bytes
  let level: UInt8
  let version: Int
  /// The name for its span; nil if there is no tracer.
  let name: String?
}
