import RaftCore
import RaftReplica

/// A client that runs one operation at a time. Within its session, it retries operations whose outcome is
/// unknown.
struct SimulatedClient<Machine: StateMachine> {
  /// The client's current operation.
  struct Operation {
    enum Kind {
      case open
      case write(Machine.Command, SessionStamp)
      case read(Machine.Query)
    }

    let kind: Kind
    /// The operation's index among the recorded ones; nil if the client opens a session.
    let record: Int?
    /// The highest index that any earlier answer depended on when the operation began.
    let floor: LogIndex
    /// The attempts that are still unanswered.
    var attempts: [(slot: Int, life: UInt64, ticket: UInt64)] = []
    var tries = 0
    /// The host of the last attempt.
    var lastSlot = 0
    /// Whether an attempt may have taken effect.
    var isUncertain = false
  }

  let usesSession: Bool
  var session: UInt64 = 0
  var lastSequence: UInt64 = 0
  var operation: Operation?

  init(usesSession: Bool) { self.usesSession = usesSession }
}

/// An operation as its client saw it.
struct RecordedOperation<Machine: StateMachine> {
  enum Ending {
    case written(Machine.Outcome)
    case read(Machine.Answer)
    case notExecuted
    case unknown
  }

  let client: Int
  let operation: SimulatedOperation<Machine>
  let start: UInt64
  var command: (session: UInt64, sequence: UInt64)?
  var end: UInt64?
  var ending = Ending.unknown
}
