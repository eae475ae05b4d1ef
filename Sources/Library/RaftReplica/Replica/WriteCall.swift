import RaftCore

/// The writes of one call of a task, on their way through a replica's ``CallInbox``.
///
/// It is `@unchecked Sendable` because the task leaves it to the loop until the call has been answered.
@usableFromInline
class WriteCall: InboxCall, @unchecked Sendable {
  @usableFromInline typealias Answer = Result<WriteResult<AnyOutcome>, WriteFailure>

  @usableFromInline final let task = WaitingTask()
  /// The way back, while the call is open. A handler that captured these would need an allocation.
  private var origin: (host: ReplicaHost, inbox: CallInbox)?

  /// Passes the writes to the host, and answers the call once all have ended.
  func begin(at host: ReplicaHost) {}

  fileprivate final func begin(at host: ReplicaHost, from inbox: CallInbox) {
    origin = (host, inbox)
    begin(at: host)
  }

  /// Ends the writes as if their deadline had passed.
  func withdraw(from host: ReplicaHost) {}

  /// - Parameter last: The answer to its last write.
  fileprivate final func answer(last: Answer?) {
    guard let (host, inbox) = origin.take() else { return }
    if case .success = last {
      inbox.answer(task, isSuccess: true)
    } else {
      inbox.answer(task, isSuccess: false)
    }
    if host.running?.driver.hasEnded != true { inbox.resumeAnswered() }
  }
}

// While it waits for resumed tasks, the replica begins no short batch.
extension ReplicaHost: CallReceiver {
  func begin(_ call: any InboxCall, from inbox: CallInbox) {
    unsafeDowncast(call, to: WriteCall.self).begin(at: self, from: inbox)
  }

  func withdraw(_ call: any InboxCall) { unsafeDowncast(call, to: WriteCall.self).withdraw(from: self) }

  func setGathering(_ isGathering: Bool) {
    running?.driver.awaitsCallers = isGathering
    if !isGathering { scheduleFlush() }
  }
}

extension WaitingTask.Ending {
  /// The error of a write that wasn't answered.
  var failure: WriteFailure { self == .maybeWithEffect ? .unknown(.deadline) : .notExecuted(.deadline) }
}

/// A call with one write.
@usableFromInline
final class SingleWriteCall: WriteCall, @unchecked Sendable {
  private let kind: OperationKind
  private let level: UInt8
  private let isReadable: Bool
  private let stamp: SessionStamp
  private let operation: Bytes
  let version: Int
  let milliseconds: UInt64?
  private var ticket: UInt64?
  private var answer = Answer.failure(.notExecuted(.deadline))

  /// - Parameter isReadable: Whether the command needs no trial decoding.
  @usableFromInline
  init(
    _ kind: OperationKind, _ stamp: SessionStamp, _ operation: Bytes, isReadable: Bool, level: UInt8,
    version: Int, within milliseconds: UInt64?
  ) {
    (self.kind, self.stamp, self.operation, self.isReadable) = (kind, stamp, operation, isReadable)
    (self.level, self.version, self.milliseconds) = (level, version, milliseconds)
  }

  /// Returns the answer, after the call has ended.
  @usableFromInline
  func answer(after ending: WaitingTask.Ending) -> Answer {
    ending == .answered ? answer : .failure(ending.failure)
  }

  /// Returns a new call with the same write.
  func repeated(within milliseconds: UInt64?) -> SingleWriteCall {
    SingleWriteCall(
      kind, stamp, operation, isReadable: isReadable, level: level, version: version, within: milliseconds)
  }

  override func begin(at host: ReplicaHost) {
    ticket = host.write(
      kind, session: stamp, level: level, version: version, within: milliseconds, encoded: operation,
      isSurelyReadable: isReadable, command: { $0.writeRaw(operation) },
      then: { [self] in
        (answer, ticket) = ($0, nil)
        answer(last: $0)
      })
  }

  override func withdraw(from host: ReplicaHost) { host.cancel(ticket) }
}

/// A call with many commands, which share one buffer and one waiter.
@usableFromInline
final class BulkWriteCall: WriteCall, @unchecked Sendable {
  /// The timeout, or what is left of it when the call begins.
  var milliseconds: UInt64?
  private var group: WriteGroup
  /// The commands that aren't proposed, with their positions among all.
  private var refusals: [(position: Int, failure: WriteFailure)] = []
  private var tickets: Range<UInt64> = 0..<0
  private var answers: [Answer] = []
  /// The highest version of the state machine that a command needs.
  private(set) var version = 1

  init(_ kind: OperationKind, capacity: Int, within milliseconds: UInt64?) {
    (group, self.milliseconds) = (WriteGroup(kind, capacity: capacity), milliseconds)
  }

  var count: Int { group.writes.count + refusals.count }
  var bytes: Int { group.commands.count + group.writes.count * WriteBatchFormat.unstampedBytes }

  /// Adds the command that `encode` writes. If that returns false, the command fails as unreadable.
  @usableFromInline
  func add(level: UInt8, version: Int, _ encode: (inout ByteWriter) -> Bool) {
    guard group.add(level: level, version: version, encode) else {
      return add(refusal: .notExecuted(.unreadable))
    }
    self.version = max(self.version, version)
  }

  /// Adds a command that has already failed.
  @usableFromInline
  func add(refusal: WriteFailure) { refusals.append((count, refusal)) }

  /// Returns the answer to each command, after the call has ended.
  func answers(after ending: WaitingTask.Ending) -> [Answer] {
    let proposed =
      ending == .answered ? answers : Array(repeating: .failure(ending.failure), count: group.writes.count)
    guard !refusals.isEmpty else { return proposed }
    var (all, rest) = ([Answer](), proposed[...])
    for (position, failure) in refusals {
      while all.count < position, let answer = rest.popFirst() { all.append(answer) }
      all.append(.failure(failure))
    }
    return all + rest
  }

  override func begin(at host: ReplicaHost) {
    tickets = host.write(group, within: milliseconds) { [self] in
      (answers, tickets) = ($0, 0..<0)
      answer(last: $0.last)
    }
  }

  override func withdraw(from host: ReplicaHost) { for ticket in tickets { host.cancel(ticket) } }
}
