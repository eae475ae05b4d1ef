import RaftCore
import RaftServer
import RaftSystem
import RaftTransport

/// Joins the short commands that clients send in one turn of the loop into one write and one read.
///
/// A group costs the replica far more than a command. This type only joins calls and divides replies. It neither checks
/// them nor looks into them. All members of a group share one budget, so a client whose command exceeds a limit there
/// has to try again alone.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class RequestCoalescer: @unchecked Sendable {
  /// The calls of the clients with one login.
  private final class MergedGroup {
    var login = Login.anonymous
    var calls: [KeyValueCall] = []
    var bytes = 0
    /// The clients, each with the position of its first call.
    var members: [(client: BaseClientHandler, start: Int)] = []

    func takes(_ login: Login) -> Bool {
      members.isEmpty || bytes < groupBytesMax && calls.count < groupCallsMax && self.login == login
    }

    func add(_ more: [KeyValueCall], bytes: Int, of login: Login, for client: BaseClientHandler) {
      if members.isEmpty { self.login = login }
      members.append((client, calls.count))
      for place in more.indices { calls.append(more[place]) }
      self.bytes += bytes
    }
  }

  /// The size in bytes, and the number of calls, from which a group takes no more clients.
  private static var groupBytesMax: Int { 32 << 10 }
  private static var groupCallsMax: Int { 512 }
  /// The maximum number of one client's calls. Joining more would cost more than a group.
  private static var memberCallsMax: Int { 24 }
  private static var spareCountMax: Int { 8 }

  private unowned let replica: KeyValueReplica
  private var claims = WriteGroupConflictDetector()
  /// The groups that take clients in this turn.
  private var reads = MergedGroup()
  private var writes = MergedGroup()
  /// Groups that have ended, whose memory serves the next ones.
  private var spare: [MergedGroup] = []

  init(of replica: KeyValueReplica) {
    self.replica = replica
    replica.whenTurnEnds { [self] in endTurn() }
  }

  /// Returns the size of calls that are few and short enough to share a group, and nil for others.
  static func sharedBytes(of calls: [KeyValueCall]) -> Int? {
    let bytes = calls.count <= memberCallsMax ? calls.bytes : .max
    return bytes <= groupBytesMax ? bytes : nil
  }

  /// Proposes short calls together with those of other clients.
  func write(_ calls: [KeyValueCall], bytes: Int, as login: Login, for client: BaseClientHandler) {
    // Submitting can fail at once, and its clients may then fill the next group.
    while !writes.takes(login) || !claimKeys(of: calls) { submitWrites() }
    writes.add(calls, bytes: bytes, of: login, for: client)
    if writes.members.count == 1 { replica.didGather() }
  }

  /// Runs short calls that only read together with those of other clients.
  func read(_ calls: [KeyValueCall], bytes: Int, as login: Login, for client: BaseClientHandler) {
    while !reads.takes(login) { submitReads() }
    reads.add(calls, bytes: bytes, of: login, for: client)
    if reads.members.count == 1 { replica.didGather() }
  }

  /// Returns whether no other member of the open group of writes names a key of these calls.
  private func claimKeys(of calls: [KeyValueCall]) -> Bool {
    // The keys of the first member matter only once there is a second.
    guard !writes.members.isEmpty else { return true }
    if writes.members.count == 1 { claimKeys(of: writes.calls, isFirst: true) }
    claimKeys(of: calls, isFirst: false)
    return !claims.hasConflict
  }

  private func claimKeys(of calls: [KeyValueCall], isFirst: Bool) {
    claims.beginClient(isFirst: isFirst)
    for place in calls.indices {
      if let info = calls[place].info { claimKeys(of: calls[place].arguments, info) }
    }
  }

  @inline(never)
  private func claimKeys(of request: Words, _ info: CommandInfo) {
    for position in info.keyIndices(of: request) { request.withWord(position) { claims.claim($0) } }
  }

  private func endTurn() {
    // The clients of a group that fails at once may add their next requests.
    while !writes.members.isEmpty || !reads.members.isEmpty {
      if !writes.members.isEmpty { submitWrites() }
      if !reads.members.isEmpty { submitReads() }
    }
  }

  private func newGroup() -> MergedGroup { spare.popLast() ?? MergedGroup() }

  /// Takes the calls of a group, which the replica may hold until after its end.
  private func takeCalls(of group: MergedGroup) -> [KeyValueCall] {
    let calls = exchange(&group.calls, with: [])
    group.calls.reserveCapacity(min(calls.count, Self.groupCallsMax))
    return calls
  }

  private func submitWrites() {
    let group = exchange(&writes, with: newGroup())
    replica.propose(
      group.login.marking(.pipeline(takeCalls(of: group))), once: .none,
      for: group.members.count, within: nil
    ) {
      [self] in end(group, with: $0)
    }
  }

  private func submitReads() {
    let group = exchange(&reads, with: newGroup())
    let ticket = replica.read(group.login.marking(.run(takeCalls(of: group))), for: group.members.count) {
      [self] in
      end(group, with: $0.outcome)
    }
    if group.members.count == 1 { group.members[0].0.latestRead = ticket }
  }

  private func end(_ group: MergedGroup, with result: Result<KeyValueOutcome, ReplicaError>) {
    let isShared = group.members.count > 1
    let now = isShared ? group.members[0].client.connection.loop.nanoseconds : nil
    for (client, start) in group.members {
      client.groupEnded(result, sharedFrom: isShared ? start : nil, at: now)
    }
    guard spare.count < Self.spareCountMax else { return }
    group.members.recycle(upTo: .max)
    group.bytes = 0
    spare.append(group)
  }
}

extension Result<KeyValueAnswer, ReplicaError> {
  /// The same as mapping to ``KeyValueAnswer/outcome``, which would look up generic types for each read.
  var outcome: Result<KeyValueOutcome, ReplicaError> {
    switch self {
    case .success(let answer): .success(answer.outcome)
    case .failure(let error): .failure(error)
    }
  }
}

extension KeyValueAnswer {
  /// The outcome that the calls of the query would have had in the log.
  package var outcome: KeyValueOutcome {
    switch self {
    case .replies(let replies): .replies(replies)
    case .versions: .changed
    case .forbidden: .refused(KeyChangeRefusal(position: 0, reason: .forbidden, version: 0))
    default: .done
    }
  }
}
