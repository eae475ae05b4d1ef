import RaftCore

/// The writes of one call of a task, on their way through a ``WriteInbox``.
///
/// It is `@unchecked Sendable` because the task leaves it to the loop until the call has been answered.
class WriteCall: WaitingCall, @unchecked Sendable {
  typealias Answer = Result<WriteResult<AnyOutcome>, WriteFailure>

  /// Passes the writes to the host. Calls ``WriteInbox/answer(_:last:)`` once all have ended.
  func begin(in inbox: WriteInbox) {}

  /// Ends the writes as if their deadline had passed.
  func withdraw(from host: ReplicaHost) {}
}

extension WaitingCall.Ending {
  /// The error of a write that wasn't answered.
  var failure: WriteFailure { self == .maybeWithEffect ? .unknown(.deadline) : .notExecuted(.deadline) }
}

/// A call with one write.
final class SingleWriteCall: WriteCall, @unchecked Sendable {
  private let kind: OperationKind
  private let level: UInt8
  private let stamp: SessionStamp
  private let operation: Bytes
  private let version: Int
  private let milliseconds: UInt64?
  private var ticket: UInt64?
  private(set) var answer = Answer.failure(.notExecuted(.deadline))

  init(
    _ kind: OperationKind, _ stamp: SessionStamp, _ operation: Bytes, level: UInt8, version: Int,
    within milliseconds: UInt64?
  ) {
    (self.kind, self.stamp, self.operation) = (kind, stamp, operation)
    (self.level, self.version, self.milliseconds) = (level, version, milliseconds)
  }

  override func begin(in inbox: WriteInbox) {
    ticket = inbox.host.write(
      kind, session: stamp, level: level, version: version, within: milliseconds, encoded: operation,
      command: { $0.writeRaw(operation) },
      then: { [self] in
        answer = $0
        inbox.answer(self, last: $0)
      })
  }

  override func withdraw(from host: ReplicaHost) { host.cancel(ticket) }
}

/// A call with many commands, which share one buffer.
final class BulkWriteCall: WriteCall, @unchecked Sendable {
  private struct Command {
    let end: Int
    let level: UInt8
    let version: Int
    /// The reason why it isn't proposed; nil if it is.
    let refusal: WriteFailure?
  }

  private let kind: OperationKind
  /// The timeout, or what is left of it when the call begins.
  var milliseconds: UInt64?
  private var commands: [Command] = []
  private var writer = ByteWriter()
  private var tickets: [UInt64?] = []
  private var answers: [Answer] = []
  private var openCount = 0
  /// The highest version of the state machine that a command needs.
  private(set) var version = 1

  init(_ kind: OperationKind, within milliseconds: UInt64?) {
    (self.kind, self.milliseconds) = (kind, milliseconds)
  }

  var count: Int { commands.count }
  var bytes: Int { writer.count }

  /// Adds the command that `encode` writes.
  @inline(__always)
  func add(level: UInt8, version: Int, _ encode: (inout ByteWriter) -> Void) {
    encode(&writer)
    commands.append(Command(end: writer.count, level: level, version: version, refusal: nil))
    self.version = max(self.version, version)
  }

  /// Adds a command that has already failed.
  func add(refusal: WriteFailure) {
    commands.append(Command(end: writer.count, level: 0, version: 0, refusal: refusal))
  }

  /// Returns the answer to each command, after the call has ended.
  func answers(after ending: Ending) -> [Answer] {
    ending == .answered ? answers : commands.map { .failure($0.refusal ?? ending.failure) }
  }

  override func begin(in inbox: WriteInbox) {
    (answers, openCount) = (answers(after: .withoutEffect), commands.count)
    var start = 0
    for (position, command) in commands.enumerated() {
      defer { start = command.end }
      guard command.refusal == nil else {
        didEndOne(in: inbox)
        continue
      }
      let ticket = inbox.host.write(
        kind, session: .none, level: command.level, version: command.version, within: milliseconds,
        command: { $0.writeRaw(writer.bytes[start..<command.end]) },
        then: { [self] in
          answers[position] = $0
          didEndOne(in: inbox)
        })
      tickets.append(ticket)
    }
  }

  private func didEndOne(in inbox: WriteInbox) {
    openCount -= 1
    if openCount == 0 { inbox.answer(self, last: answers[answers.count - 1]) }
  }

  override func withdraw(from host: ReplicaHost) { for ticket in tickets { host.cancel(ticket) } }
}
