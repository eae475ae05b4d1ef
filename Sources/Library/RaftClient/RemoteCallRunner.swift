import DequeModule
import RaftCore
import RaftTransport

/// Runs the calls of a ``ReplicaClient``. It repeats each one, at one replica after another, until it has an answer or its
/// deadline passes. Commands run in a session, so repeating them is safe.
///
/// `@unchecked Sendable` because everything that changes is confined to the loop.
final class RemoteCallRunner: CallReceiver, @unchecked Sendable {
  /// The number of calls, and the size of their commands and queries, at which further ones fail as busy.
  static let callsMax = 65_536
  static let bytesMax = 64 << 20
  /// The time for which a call waits beyond its deadline for the replica's own error, which may rule out that it has run.
  private static let graceMilliseconds: UInt64 = 100
  private static let viewIntervalMilliseconds: UInt64 = 2_000
  /// The time for which closing waits for the end of the session.
  private static let closingMilliseconds: UInt64 = 250

  let loop: EventLoop
  let pool: ReplicaLinkPool
  private let observer: (any RemoteCallObserver)?
  /// A random number that hides the session from other clients. Otherwise, one whose session a failover has lost could use
  /// another's, if the new history gives out the same ID.
  private let owner: UInt64
  private var calls: [UInt64: RemoteCall] = [:]
  private var lastID: UInt64 = 0
  private var payloadBytes = 0
  /// The latest reason to repeat a call, and the replica that gave it; nil since the last success.
  private var obstacle: (failure: CallFailure, node: String)?
  private var viewTimer: LoopTimer?
  private var session: WriteSession?
  private var window = 1
  private var isOpeningSession = false
  /// The commands that wait for a session, or for room in it.
  private var unnumbered: Deque<RemoteCall> = []
  private var isNumbering = false
  /// The number of commands that have a number, and haven't ended.
  private var numberedCount = 0
  private var isGathering = false
  /// The timer that ends the wait for earlier commands; nil if there is no such wait. See ``isHoldingCommands()``.
  private var holding: LoopTimer?
  private var isClosed = false
  /// The handlers that wait for the end of closing; nil before and after.
  private var closers: [() -> Void]?

  init(_ pool: ReplicaLinkPool, observer: (any RemoteCallObserver)?) {
    (self.pool, self.observer, owner) = (pool, observer, pool.loop.draw(in: 1...(1 << 62)))
    loop = pool.loop
    pool.delegate = self
  }

  // MARK: - The life of a call

  func begin(_ waiting: any InboxCall, from inbox: CallInbox) {
    let call = unsafeDowncast(waiting, to: RemoteCall.self)
    call.inbox = inbox
    guard !isClosed else { return fail(call, .notExecuted(.stopping)) }
    guard calls.count < Self.callsMax, payloadBytes < Self.bytesMax else {
      return fail(call, .notExecuted(.busy))
    }
    start(call)
  }

  func withdraw(_ call: any InboxCall) {
    fail(unsafeDowncast(call, to: RemoteCall.self), .notExecuted(.deadline))
  }

  func setGathering(_ isGathering: Bool) {
    self.isGathering = isGathering
    guard isGathering else { return numberCommands() }
    guard holding == nil else { return }
    holding = loop.schedule(after: CallInbox.gatheringMilliseconds) { [self] in
      holding = nil
      numberCommands()
    }
  }

  private func start(_ call: RemoteCall) {
    lastID += 1
    (call.id, calls[lastID]) = (lastID, call)
    payloadBytes += call.request.payload.count
    call.timer = loop.schedule(at: call.deadline) { [self] in
      guard call.isSent else { return timeOut(call) }
      call.timer = loop.schedule(after: Self.graceMilliseconds) { [self] in timeOut(call) }
    }
    guard call.kind == .command else { return attempt(call) }
    unnumbered.append(call)
    numberCommands()
  }

  private func attempt(_ call: RemoteCall) { if !call.isFinished { pool.send(call) } }

  /// Takes the answer to one copy of a call.
  func take(_ result: Result<Bytes, CallFailure>, of call: RemoteCall, from link: ReplicaLink) {
    guard !call.isFinished else { return }
    guard case .failure(var failure) = result else {
      // A replica that can't serve still has a view.
      if call.kind != .view {
        obstacle = nil
        pool.noteSuccess()
      }
      if call.kind == .openSession { window = max(Int(link.greeting?.window ?? 1), 1) }
      return finish(call, result)
    }
    call.failover.note(failure.attempt)
    if failure == .notExecuted(.sessionExpired), call.kind == .command { return renumber(call) }
    if case .refused(let text) = failure { failure = .refused("\(link.node): \(text)") }
    if case .replica = failure, link.greeting?.view.leader == link.node {
      pool.changeNode { $0.noteAnswerOfLeader() }
    }
    let step = pool.changeNode { call.failover.step(after: failure.attempt, at: link.node, among: &$0) }
    guard case .retry(let round) = step else { return fail(call, failure) }
    // A replica reports a trap, but not a query that takes all of its memory or its stack. That one must not go on to all others.
    guard call.hangUps < 2 || call.kind != .read && call.kind != .staleRead else {
      return fail(call, failure)
    }
    obstacle = (failure, link.node)
    if case .replica(let error) = failure, [.deadline, .noLeader].contains(error.reason) {
      call.slowAttempts += 1
    }
    guard loop.milliseconds < call.deadline else { return timeOut(call) }
    loop.schedule(after: loop.draw(in: RequestFailoverState.pause(in: round))) { [self] in attempt(call) }
  }

  private func timeOut(_ call: RemoteCall) {
    guard let (failure, node) = obstacle else { return fail(call, .notExecuted(.deadline)) }
    switch failure {
    case .refused: fail(call, failure)
    case .replica(let error) where error.reason != .stopping: fail(call, .notExecuted(error.reason))
    default: fail(call, .unreachable("\(node): \(failure.explanation)", mayHaveArrived: false))
    }
  }

  private func fail(_ call: RemoteCall, _ failure: CallFailure) {
    guard !call.isFinished else { return }
    if call.kind == .command {
      call.mayHaveRun = call.isSent || call.failover.mayHaveRun(despite: failure.attempt)
      if !call.mayHaveRun { observer?.didRuleOut(call: call.id) }
    }
    finish(call, .failure(failure))
  }

  private func finish(_ call: RemoteCall, _ result: Result<Bytes, CallFailure>) {
    (call.isFinished, call.result) = (true, result)
    call.timer.take()?.cancel()
    if calls.removeValue(forKey: call.id) != nil { payloadBytes -= call.request.payload.count }
    call.request.payload = []
    takeSession(of: call)?.finish(call.request.stamp.sequence)
    if let handler = call.handler.take() {
      handler(call)
    } else {
      call.inbox.take()?.answer(call.task, isSuccess: (try? result.get()) != nil)
    }
    if !unnumbered.isEmpty { numberCommands() }
  }

  /// Starts a call that no task waits for.
  private func post(
    _ kind: CallFrame.RequestKind, session: UInt64 = 0, within milliseconds: UInt64,
    then handler: @escaping (RemoteCall) -> Void
  ) {
    let call = RemoteCall(kind, until: loop.milliseconds + milliseconds)
    (call.request.stamp.session, call.request.stamp.owner, call.handler) = (session, owner, handler)
    start(call)
  }

  /// Keeps asking for the members until the client closes. A replica that is gone can't name its successors anymore.
  func followMembers() {
    guard !isClosed else { return }
    viewTimer = loop.schedule(after: Self.viewIntervalMilliseconds) { [self] in
      post(.view, within: Self.viewIntervalMilliseconds) { [self] _ in followMembers() }
    }
  }

  // MARK: - The session

  /// Starts as many waiting commands as the session has room for.
  private func numberCommands() {
    guard !isClosed, !isHoldingCommands(), !exchange(&isNumbering, with: true) else { return }
    defer { isNumbering = false }
    while let call = unnumbered.first {
      if !call.isFinished {
        guard let session else { return openSession() }
        guard let number = session.begin() else { return }
        call.session = session
        numberedCount += 1
        call.request.stamp = SessionStamp(
          session: session.id, sequence: number, lowestUnacknowledged: 0, owner: owner)
        observer?.didNumber(call: call.id, as: call.request.stamp)
      }
      unnumbered.removeFirst()
      attempt(call)
    }
  }

  /// Returns whether the commands of resumed tasks still wait for the replies to earlier ones, and for the tasks that those
  /// resume. The leader would let a short batch wait for them too. Counter-example to leaving it at that: one task is late, and from
  /// then on two groups take turns, each with its own syncs.
  private func isHoldingCommands() -> Bool {
    guard holding != nil else { return false }
    if isGathering || numberedCount > 0, unnumbered.count < CallInbox.gatheredMax { return true }
    holding.take()?.cancel()
    return false
  }

  private func takeSession(of call: RemoteCall) -> WriteSession? {
    if call.session != nil { numberedCount -= 1 }
    return call.session.take()
  }

  private func openSession() {
    guard !exchange(&isOpeningSession, with: true) else { return }
    post(.openSession, within: 30_000) { [self] call in
      isOpeningSession = false
      switch call.result {
      case .success(let bytes):
        guard let id = try? UInt64(decoding: bytes) else { return failUnnumbered(.notExecuted(.unreadable)) }
        session = WriteSession(id: id, window: window)
      // After a timeout, any command that is left leads to another attempt.
      case .failure(let failure): if failure.attempt.kind != .temporary { failUnnumbered(failure) }
      }
    }
  }

  private func failUnnumbered(_ failure: CallFailure) {
    for call in exchange(&unnumbered, with: []) { fail(call, failure) }
  }

  /// Moves a command to a new session, because the cluster has dropped its own. If an earlier copy may have run, only an
  /// idempotency key could tell, so a command without one fails instead.
  private func renumber(_ call: RemoteCall) {
    if takeSession(of: call) === session { session = nil }
    guard !call.failover.isInDoubt || call.request.idempotencyKey != nil else {
      return fail(call, .notExecuted(.sessionExpired))
    }
    guard loop.milliseconds < call.deadline else { return timeOut(call) }
    unnumbered.prepend(call)
    numberCommands()
  }

  // MARK: - Closing

  /// Ends all calls, the session and the connections.
  func close(then done: @escaping () -> Void) {
    guard !exchange(&isClosed, with: true) else { return closers?.append(done) ?? done() }
    closers = [done]
    viewTimer.take()?.cancel()
    unnumbered = []
    for call in calls.values.sorted(by: { $0.id < $1.id }) { fail(call, .notExecuted(.stopping)) }
    guard let session = session.take() else { return finishClosing() }
    post(.closeSession, session: session.id, within: Self.closingMilliseconds) { [self] _ in finishClosing() }
  }

  private func finishClosing() {
    pool.closeAll()
    for closer in closers.take() ?? [] { closer() }
  }
}
