import RaftCore
import RaftServer

/// Joins the short commands that clients send in one turn of the loop into one write and one read.
///
/// A step costs the replica far more than a command. This type only joins calls and divides replies. It neither checks
/// them nor looks into them. All members of a step share one budget, so a client whose command exceeds a limit there
/// has to try again alone.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class TurnRequests: @unchecked Sendable {
  /// Receives a client's part of the result, and whether its step had other members. For a read, there may be fewer
  /// replies than calls.
  typealias Handler = (Result<KeyValueOutcome, ReplicaError>, _ isShared: Bool) -> Void

  /// The calls of the clients with one login.
  private struct Step {
    var login = Login.anonymous
    var calls: [KeyValueCall] = []
    var bytes = 0
    /// Each client's place in ``calls``.
    var members: [(range: Range<Int>, handler: Handler)] = []
  }

  /// The size in bytes, and the number of calls, from which a step takes no more clients.
  private static var stepBytesMax: Int { 32 << 10 }
  private static var stepCallsMax: Int { 512 }

  private unowned let replica: KeyValueReplica
  private var claims = KeyClaims()
  /// The steps that take clients in this turn.
  private var reads = Step()
  private var writes = Step()

  init(of replica: KeyValueReplica) {
    self.replica = replica
    replica.whenTurnEnds { [weak self] in self?.endTurn() }
  }

  /// Proposes a command, together with those of other clients if `mayShare` and the command allow it.
  func propose(
    _ command: KeyValueCommand, once stamp: SessionStamp, mayShare: Bool, then handler: @escaping Handler
  ) {
    guard mayShare, stamp == .none, let (calls, login) = command.pipeline,
      let bytes = Self.sharedBytes(of: calls)
    else {
      return replica.propose(command, once: stamp, within: nil) { handler($0, false) }
    }
    // Submitting can fail at once, and its clients may then fill the next step.
    while !Self.takes(writes, login) || !claimKeys(of: calls) { submitWrites() }
    add(calls, bytes: bytes, of: login, to: &writes, handler)
  }

  /// Runs commands that only read, together with those of other clients if `mayShare` and the commands allow it.
  func read(_ calls: [KeyValueCall], as login: Login, mayShare: Bool, then handler: @escaping Handler) {
    guard mayShare, let bytes = Self.sharedBytes(of: calls) else {
      return submit(reads: Step(login: login, calls: calls, members: [(calls.indices, handler)]))
    }
    while !Self.takes(reads, login) { submit(reads: exchange(&reads, with: Step())) }
    add(calls, bytes: bytes, of: login, to: &reads, handler)
  }

  /// Returns the size of calls that may share a step, and nil for others.
  private static func sharedBytes(of calls: [KeyValueCall]) -> Int? {
    var bytes = 0
    for position in calls.indices {
      guard calls[position].info?.mayShareStep == true else { return nil }
      bytes += calls[position].bytes
    }
    return bytes <= stepBytesMax ? bytes : nil
  }

  private static func takes(_ step: borrowing Step, _ login: Login) -> Bool {
    step.members.isEmpty
      || step.bytes < stepBytesMax && step.calls.count < stepCallsMax && step.login == login
  }

  /// Returns whether no other member of the open step of writes names a key of these calls.
  private func claimKeys(of calls: [KeyValueCall]) -> Bool {
    claims.beginClient(isFirst: writes.members.isEmpty)
    for place in calls.indices where !claims.hasConflict {
      guard let info = calls[place].info else { continue }
      let request = calls[place].arguments
      for position in info.keyIndices(of: request) { request.withWord(position) { claims.claim($0) } }
    }
    return !claims.hasConflict
  }

  private func add(
    _ calls: [KeyValueCall], bytes: Int, of login: Login, to step: inout Step, _ handler: @escaping Handler
  ) {
    step.members.append((step.calls.count..<step.calls.count + calls.count, handler))
    step.bytes += bytes
    guard step.members.count == 1 else {
      if step.members.count == 2 { step.calls.reserveCapacity(min(16 * calls.count, Self.stepCallsMax)) }
      step.calls += calls
      return
    }
    (step.login, step.calls) = (login, calls)
    replica.didGather()
  }

  private func endTurn() {
    // The clients of a step that fails at once may add their next requests.
    while !writes.members.isEmpty || !reads.members.isEmpty {
      if !writes.members.isEmpty { submitWrites() }
      if !reads.members.isEmpty { submit(reads: exchange(&reads, with: Step())) }
    }
  }

  private func submitWrites() {
    let step = exchange(&writes, with: Step())
    let (members, count) = (step.members, step.calls.count)
    replica.propose(step.login.marking(.run(step.calls)), once: .none, for: members.count, within: nil) {
      result in
      if case .success(.replies(let replies)) = result, replies.count != count {
        return Self.divide(.failure(.unknown(.unreadable)), among: members)
      }
      Self.divide(result, among: members)
    }
  }

  private func submit(reads step: Step) {
    replica.read(step.login.marking(.run(step.calls)), for: step.members.count) {
      [members = step.members] answer in
      switch answer {
      case .success(.replies(let replies)): Self.divide(.success(.replies(replies)), among: members)
      case .success: Self.divide(.success(.done), among: members)
      case .failure(let error): Self.divide(.failure(error), among: members)
      }
    }
  }

  private static func divide(
    _ result: Result<KeyValueOutcome, ReplicaError>, among members: [(range: Range<Int>, handler: Handler)]
  ) {
    guard members.count > 1, case .success(.replies(let replies)) = result else {
      for member in members { member.handler(result, members.count > 1) }
      return
    }
    for (range, handler) in members {
      handler(.success(.replies(Array(replies[range.clamped(to: replies.indices)]))), true)
    }
  }
}

extension KeyValueCommand {
  /// The calls and their user, if the command runs calls without watching keys.
  fileprivate var pipeline: (calls: [KeyValueCall], login: Login)? {
    switch self {
    case .run(let calls, let watched): watched.isEmpty ? (calls, .anonymous) : nil
    case .by(let login, .run(let calls, let watched)): watched.isEmpty ? (calls, login) : nil
    default: nil
    }
  }
}
