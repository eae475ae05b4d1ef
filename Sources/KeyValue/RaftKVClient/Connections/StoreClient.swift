import DequeModule
import RaftReplica
import RaftTransport
import Synchronization

/// Runs the requests of a ``KeyValueStore``. It repeats each one, on one node after another, until it has an
/// answer, its deadline passes, or its task is cancelled. Writes run in a session, so repeating them is safe.
/// Redis commands have none; see ``OutgoingRedisCommand/ReadWriteOrBlocking``.
///
/// `@unchecked Sendable`: everything that changes is confined to `loop`.
final class StoreClient: @unchecked Sendable {
  private enum State {
    case open
    case closing
    case closed
  }

  let backend: any ClientBackend
  let loop: EventLoop
  private let lastWatch = Atomic<UInt64>(0)
  private let pool: ClientConnectionPool
  private var state = State.open
  private var calls: [Int: RetriedClientCall] = [:]
  private var lastCall = 0
  /// The latest reason to repeat a request, for the message of a timeout.
  private var obstacle: String?
  private var outage = OutageReporter()
  private var membersTimer: LoopTimer?
  private var session: WriteSession?
  private var isOpeningSession = false
  private let window: Int
  /// The writes that wait for a session, or for room in it.
  private var unnumbered: Deque<RetriedClientCall> = []
  private var isNumbering = false
  private var closers: [CheckedContinuation<Void, Never>] = []
  private var closingTimer: LoopTimer?

  /// The maximum number of writes in progress, which is what a node reads ahead on one connection.
  static let windowMax = 256
  /// The time that closing waits for the release of locks and of the session, in milliseconds.
  private static let closingMilliseconds: UInt64 = 250
  /// The interval between two requests for the members.
  private static let membersMilliseconds: UInt64 = 2_000

  init(_ backend: any ClientBackend, on loop: EventLoop, patience: Duration, window: Int = windowMax) {
    (self.backend, self.loop, self.window) = (backend, loop, window)
    pool = ClientConnectionPool(backend, on: loop, patience: patience)
  }

  // MARK: - For any caller

  func perform(_ request: EncodedClientRequest, until deadline: Deadline) async throws(KeyValueError)
    -> NodeResponseMessage
  {
    try await perform(RetriedClientCall(request, until: deadline))
  }

  func perform(_ call: RetriedClientCall) async throws(KeyValueError) -> NodeResponseMessage {
    guard !Task.isCancelled else {
      if call.isLasting { post(call) }
      throw .cancelled
    }
    let result = await withTaskCancellationHandler {
      await withCheckedContinuation {
        (done: CheckedContinuation<Result<NodeResponseMessage, KeyValueError>, Never>) in
        loop.async { [self] in
          call.handler = { done.resume(returning: $0) }
          if call.isCancelled { cancel(call) }
          start(call)
        }
      }
    } onCancel: {
      loop.async { [self] in cancel(call) }
    }
    return try result.get()
  }

  func newWatchID() -> UInt64 { lastWatch.add(1, ordering: .relaxed).newValue }

  /// Starts a call without waiting for its result.
  func post(_ call: RetriedClientCall) { loop.async { [self] in start(call) } }

  func reportOutages(to receiver: @escaping @Sendable (String?) -> Void) {
    loop.async { [self] in outage.receiver = receiver }
  }

  /// Keeps asking for the members until the store closes. A node that is gone can't name its successors anymore.
  func followMembers() {
    loop.async { [self] in
      let call = RetriedClientCall(.status, until: Deadline(after: .seconds(10), on: loop))
      let node = pool.nodes.current
      call.onlyNode = node
      call.handler = { [self] result in
        guard state == .open else { return }
        if case .success(let status) = result { pool.learn(from: status, of: node) }
        membersTimer = loop.schedule(after: Self.membersMilliseconds) { [self] in followMembers() }
      }
      start(call)
    }
  }

  /// Ends all calls and connections.
  func close() async {
    await withCheckedContinuation { (done: CheckedContinuation<Void, Never>) in
      loop.async { [self] in
        guard state != .closed else { return done.resume() }
        closers.append(done)
        beginClosing()
      }
    }
  }

  /// Starts to close without waiting.
  func abandon() { loop.async { [self] in beginClosing() } }

  // MARK: - The life of a call

  private func start(_ call: RetriedClientCall) {
    guard !call.isFinished else { return }
    guard state == .open || state == .closing && call.isLasting else {
      return finish(call, .failure(.closed))
    }
    let milliseconds = call.deadline.remaining.millisecondsRoundedUp
    guard milliseconds > 0 else { return timeOut(call) }
    lastCall += 1
    call.number = lastCall
    calls[call.number] = call
    call.timer = loop.schedule(after: milliseconds) { [self] in timeOut(call) }
    guard call.request.needsSession else { return attempt(call) }
    unnumbered.append(call)
    numberWrites()
  }

  private func attempt(_ call: RetriedClientCall) {
    guard !call.isFinished else { return }
    pool.withLink(for: call.request.lane, to: call.onlyNode) { [self] node, result in
      guard !call.isFinished else { return }
      call.node = node
      switch result {
      case .failure(let error): handle(error, of: call)
      case .success(let link):
        (call.isSent, call.link) = (true, link)
        link.send(call.stamped) { [self] in take($0, of: call, from: link) }
      }
    }
  }

  private func take(
    _ result: Result<NodeResponseMessage, KeyValueError>, of call: RetriedClientCall,
    from link: ClientNodeConnection
  ) {
    call.isSent = false
    switch result {
    case .success:
      if call.onlyNode == nil { noteSuccess() }
      // Even if the call has ended meanwhile, the link must know the watch in order to end it.
      if let subscription = call.subscription {
        call.otherNodes = pool.nodes.all.filter { $0 != call.node }
        link.add(subscription)
      }
      finish(call, result)
    case .failure(let error):
      call.failover.note(error)
      // A login ends when its user changes, and only a new connection logs in again.
      if error.isRejection { link.fail(error) }
      handle(error, of: call)
    }
  }

  private func noteSuccess() {
    obstacle = nil
    pool.nodes.noteSuccess()
    outage.noteSuccess()
  }

  private func handle(_ error: KeyValueError, of call: RetriedClientCall) {
    guard !call.isFinished else { return }
    if error.code == .sessionExpired { return renumber(call, after: error) }
    let hasStopped = error.code == .stopping && backend.replica != nil
    let last = hasStopped ? KeyValueError(.closed, "the store's node has stopped") : error
    guard call.onlyNode == nil else { return finish(call, .failure(last)) }
    switch pool.changeNode({ call.failover.step(after: error, at: call.node, among: &$0) }) {
    case .retry(let round) where !hasStopped: retry(call, after: error, round: round)
    case .retry, .fail: finish(call, .failure(last))
    case .outcomeUnknown:
      let message = "the command has no reply from \(call.node): \(error.message)"
      finish(call, .failure(KeyValueError(.outcomeUnknown, message)))
    }
  }

  private func retry(_ call: RetriedClientCall, after error: KeyValueError, round: Int) {
    let reason = "\(call.node): \(error.message)"
    obstacle = reason
    outage.noteFailure(reason, at: loop.milliseconds)
    loop.schedule(after: loop.draw(in: RequestFailoverState.pause(in: round))) { [self] in
      // The session may have stored the refusal, and would repeat it for this number after a new login, or after a split.
      guard error.code == .namespaceMoving || error.code == .loginRequired && !call.failover.isInDoubt,
        let (session, number) = call.stamp.take()
      else {
        return attempt(call)
      }
      session.finish(number)
      unnumbered.prepend(call)
      numberWrites()
    }
  }

  private func timeOut(_ call: RetriedClientCall) {
    let message = "no node completed the request in time" + (obstacle.map { "; last error: \($0)" } ?? "")
    // Its link bears a long silence, so the next call would wait for the same frozen node.
    if call.isSent, !call.request.isRepeatable { pool.leave(call.node) }
    finish(call, .failure(KeyValueError(.timedOut, message)))
  }

  private func cancel(_ call: RetriedClientCall) {
    call.isCancelled = true
    // The task may be cancelled before its call has reached the loop.
    guard call.handler != nil else { return }
    if call.isLasting { call.report(.failure(.cancelled)) } else { finish(call, .failure(.cancelled)) }
  }

  private func finish(_ call: RetriedClientCall, _ result: Result<NodeResponseMessage, KeyValueError>) {
    guard !call.isFinished else { return }
    call.isFinished = true
    call.timer?.cancel()
    calls[call.number] = nil
    if let (session, number) = call.stamp.take() { session.finish(number) }
    call.report(result)
    // Otherwise, the command would go on waiting, and take an element that nobody receives.
    if call.isSent, call.request.lane.commandKind == .blocking { call.link?.fail(.cancelled) }
    numberWrites()
    continueClosing()
  }

  // MARK: - The session

  /// Starts as many waiting writes as the session has room for.
  private func numberWrites() {
    guard !isNumbering else { return }
    isNumbering = true
    defer { isNumbering = false }
    while let call = unnumbered.first {
      if !call.isFinished {
        guard let session else { return openSession() }
        guard let number = session.begin() else { return }
        call.stamp = (session, number)
      }
      unnumbered.removeFirst()
      attempt(call)
    }
  }

  private func openSession() {
    guard !isOpeningSession, state != .closed else { return }
    isOpeningSession = true
    let call = RetriedClientCall(
      EncodedClientRequest("session", on: .write), until: Deadline(after: .seconds(30), on: loop))
    call.isLasting = true
    call.handler = { [self] result in
      isOpeningSession = false
      do throws(KeyValueError) {
        guard let id = try result.get()["session"]?.integer() else { throw .unreadable }
        session = WriteSession(id: id, window: window)
      } catch {
        // Each write has its own deadline. If any is left, it leads to another attempt.
        guard error.code != .timedOut else { return }
        for write in exchange(&unnumbered, with: []) { finish(write, .failure(error)) }
      }
    }
    post(call)
  }

  /// Moves a write to a new session, because the cluster has dropped its own. If an earlier copy may have run,
  /// the new session wouldn't know, so the write fails instead.
  private func renumber(_ call: RetriedClientCall, after error: KeyValueError) {
    if let (old, number) = call.stamp.take() {
      old.finish(number)
      if session === old { session = nil }
    }
    guard !call.failover.isInDoubt, call.request.needsSession else { return finish(call, .failure(error)) }
    unnumbered.prepend(call)
    numberWrites()
  }

  // MARK: - Closing

  private var callsInOrder: [RetriedClientCall] { calls.values.sorted { $0.number < $1.number } }

  private func beginClosing() {
    guard state == .open else { return }
    state = .closing
    membersTimer?.cancel()
    closingTimer = loop.schedule(after: Self.closingMilliseconds) { [self] in finishClosing() }
    // Otherwise, the end of one write would make room for a waiting one, and leave its outcome unknown.
    isNumbering = true
    for call in callsInOrder where !call.isLasting { finish(call, .failure(.closed)) }
    isNumbering = false
    numberWrites()
    continueClosing()
  }

  private func continueClosing() {
    guard state == .closing, calls.isEmpty else { return }
    guard let session = session.take() else { return finishClosing() }
    let call = RetriedClientCall(
      EncodedClientRequest("session", on: .write).with("close", session.id), until: .never)
    call.isLasting = true
    start(call)
  }

  private func finishClosing() {
    state = .closed
    closingTimer?.cancel()
    unnumbered = []
    for call in callsInOrder { finish(call, .failure(.closed)) }
    pool.closeAll()
    for closer in exchange(&closers, with: []) { closer.resume() }
  }
}
