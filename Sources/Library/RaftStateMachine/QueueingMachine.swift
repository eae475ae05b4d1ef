import RaftCore

/// A state machine that may have ``Timers`` or outboxes, as its replica sees it.
package protocol QueueingMachine {
  var hasQueues: Bool { get }
  /// It reads no row.
  var backlog: QueueBacklog { get }
  /// The encoded command that runs the first due timer.
  var timerCommand: Bytes { get }

  /// Returns the work for a leader at a time of the log. It counts due timers up to a maximum.
  func agenda(at time: UInt64, timersMax: Int) -> QueueAgenda
  /// Removes the timer that a command would have run, if it is a ``timerCommand``.
  mutating func dropTimer(ofSkipped command: Any, at time: UInt64)
}

/// An outcome that may stand for the refusal by a full outbox.
package protocol QueueOutcome {
  var fullOutbox: OutboxFullError? { get }
}

/// The work that timers and outboxes have for a leader.
package struct QueueAgenda: Sendable {
  /// The time for which ``nextTimer`` looks ahead, in milliseconds. It exceeds the pause between the looks of an idle leader.
  static var horizon: UInt64 { 2_000 }

  let hasEvents: Bool
  /// The number of timers that can run now.
  package var dueTimers = 0
  /// The time of the first timer after those; nil if there is none within the ``horizon``.
  var nextTimer: UInt64?
}

/// The sizes of a machine's timers and outboxes.
package struct QueueBacklog: Sendable {
  /// The number of waiting timers; nil if the machine has no such field.
  package var timers: Int?
  package var outboxes: [OutboxBacklog] = []
}

/// The events that wait in an ``Outbox``.
public struct OutboxBacklog: Hashable, Sendable {
  /// The coding key of the field, or a path of them.
  public internal(set) var name: String
  /// The number of events that haven't been delivered.
  public internal(set) var count: Int
  /// The outbox's ``Outbox/limit``.
  public internal(set) var limit: Int
}

extension StateMachine {
  /// The machine, if it has timers or outboxes.
  var queueing: (any QueueingMachine)? { (self as? any QueueingMachine).flatMap { $0.hasQueues ? $0 : nil } }

  /// Handles a command that the cluster skips. If its timer stayed, the leader would run that again.
  mutating func didSkip(_ command: Command, at time: UInt64) {
    guard var machine = queueing else { return }
    machine.dropTimer(ofSkipped: command, at: time)
    self = machine as? Self ?? self
  }
}
