import DequeModule
import RaftCore
import RaftReplica
import RaftTransport

/// One connection of a store to a node. It matches answers to requests, passes events to their watches, and
/// gives up on a node that stays silent.
///
/// `@unchecked Sendable`: confined to the store's loop.
final class ClientNodeConnection: StreamHandler, @unchecked Sendable {
  typealias Handler = (Result<NodeResponseMessage, KeyValueError>) -> Void

  /// The address of the node.
  let node: String
  let lane: EncodedClientRequest.ConnectionKind
  private let pool: ClientConnectionPool
  private var connection: StreamConnection?
  private var parser = JSONParser(limits: NodeResponseMessage.limits)
  private var replies = RESPReplyParser(.node)
  /// Whether the node has answered the greetings. Nothing else is sent before. Counter-example: a login fails,
  /// and the write behind it runs with the permissions of the default user.
  private var isReady = false
  private var hasAnsweredGreeting = false
  private var isOver = false
  private var waiting: [(Result<ClientNodeConnection, KeyValueError>) -> Void] = []
  private var asked: Deque<Handler> = []
  private var watches: [UInt64: WatchEventBuffer] = [:]
  /// The time since which the node has been silent, in milliseconds.
  private var silentSince: UInt64
  private var timer: LoopTimer?

  init(to node: String, for lane: EncodedClientRequest.ConnectionKind, in pool: ClientConnectionPool) {
    (self.node, self.lane, self.pool) = (node, lane, pool)
    silentSince = pool.loop.milliseconds
  }

  /// The number of requests and watches that depend on the link.
  var load: Int { waiting.count + asked.count + watches.count }

  /// Calls `handler` once the link can take requests, or has failed.
  func whenReady(_ handler: @escaping (Result<ClientNodeConnection, KeyValueError>) -> Void) {
    guard !isReady else { return handler(.success(self)) }
    waiting.append(handler)
    setTimer()
  }

  /// Takes the result of dialing, and greets the node.
  func dialed(_ result: Result<StreamConnection, KeyValueError>, greetings: [EncodedClientRequest]) {
    switch result {
    case .failure(let error): fail(error)
    case .success(let connection):
      guard !isOver else { return connection.close() }
      self.connection = connection
      connection.handler = self
      guard lane == .local, pool.nodes.isLearned(node) else { return greet(with: greetings[...]) }
      checkCluster { [self] in greet(with: greetings[...]) }
    }
  }

  private func greet(with greetings: ArraySlice<EncodedClientRequest>) {
    guard let first = greetings.first else { return becomeReady() }
    send(first) { [self] result in
      if case .failure(let error) = result { return fail(error) }
      hasAnsweredGreeting = true
      greet(with: greetings.dropFirst())
    }
  }

  /// Checks a learned node before the login. A member's address may lead to another server from here, which must not get the
  /// password.
  private func checkCluster(then proceed: @escaping () -> Void) {
    send(EncodedClientRequest("ping", on: lane).with("member_of", pool.nodes.cluster)) { [self] result in
      if (try? result.get())?["is_member"]?.bool == true { return proceed() }
      fail(KeyValueError(.unreachable, "it doesn't confirm that it is a member of the same cluster"))
    }
  }

  private func becomeReady() {
    isReady = true
    for handler in exchange(&waiting, with: []) { handler(.success(self)) }
  }

  func send(_ request: EncodedClientRequest, then handler: @escaping Handler) {
    guard !isOver else { return handler(.failure(KeyValueError(.unreachable, "the connection is closed"))) }
    if asked.isEmpty { silentSince = pool.loop.milliseconds }
    asked.append(handler)
    connection?.write(request.line)
    setTimer()
  }

  // MARK: - Watches

  /// Passes the events of a watch that the node has just confirmed to its subscription.
  func add(_ subscription: WatchEventBuffer) {
    watches[subscription.id] = subscription
    subscription.whenDropped { [weak self, loop = pool.loop, id = subscription.id] in
      guard let self else { return }
      loop.async { self.unwatch(id) }
    }
    askForProgress()
    setTimer()
  }

  /// A node answers a ping with the progress of the watches.
  private func askForProgress() { send(EncodedClientRequest("ping", on: lane)) { _ in } }

  private func unwatch(_ id: UInt64) {
    guard let subscription = watches.removeValue(forKey: id) else { return }
    subscription.end()
    send(EncodedClientRequest("unwatch", on: .watch).with("id", id)) { _ in }
  }

  // MARK: - Silence

  /// The time for which the node may be silent, in milliseconds. A Redis write can't move to another node, so giving up
  /// early would only lose its reply.
  ///
  /// A live node gets longer for a login. Otherwise, on busy hosts, each node would start to hash the password and be
  /// abandoned, and a lock would expire meanwhile.
  private var patience: UInt64 {
    guard isReady else { return hasAnsweredGreeting ? 3 * pool.patience : pool.patience }
    return lane.commandKind == .write ? pool.timeoutMax : pool.patience
  }

  /// Whether silence is a sign of trouble.
  private var expectsAnswers: Bool { load > 0 && !(isReady && lane.commandKind == .blocking) }

  private func setTimer() {
    guard timer == nil, !isOver, expectsAnswers else { return }
    // Once a slow login ends, the shorter limit applies again.
    let limit = isReady ? UInt64.max : pool.loop.milliseconds + pool.patience
    timer = pool.loop.schedule(at: min(silentSince + patience, limit)) { [self] in
      timer = nil
      if expectsAnswers, pool.loop.milliseconds >= silentSince + patience { actOnSilence() }
      setTimer()
    }
  }

  private func actOnSilence() {
    guard isReady, asked.isEmpty else {
      let error = KeyValueError(.unreachable, "no answer for \(patience) milliseconds")
      pool.noteSilence(of: node)
      return fail(error)
    }
    // A watch looks the same whether nothing changes, the node is frozen, or it is cut off from the others.
    send(.probe(on: lane)) { [self] result in
      if case .failure(let error) = result, error.isTemporary || error.isRejection { fail(error) }
    }
    askForProgress()
  }

  // MARK: - Answers

  func received(_ bytes: Bytes, on connection: StreamConnection) {
    let now = pool.loop.milliseconds
    if isReady, expectsAnswers, !asked.isEmpty { pool.noteAnswer(after: now - silentSince) }
    silentSince = now
    if lane.commandKind == nil { parseLines(bytes) } else { parseReplies(bytes) }
    pool.closeIfUnused(self)
  }

  private func nextReply() throws(KeyValueError) -> Reply? {
    do { return try replies.next() } catch {
      throw KeyValueError(.unreachable, "its answer isn't a Redis reply")
    }
  }

  private func parseReplies(_ bytes: Bytes) {
    replies.append(bytes)
    do throws(KeyValueError) {
      while !isOver, let reply = try nextReply() {
        var result: Result<NodeResponseMessage, KeyValueError> = .success(NodeResponseMessage(reply: reply))
        if case .error(let text) = reply {
          let error = KeyValueError(reply: text)
          // Without a request, this is the reason why the node closes the connection.
          guard !asked.isEmpty else { throw error }
          if !isReady || error.isTemporary || error.isRejection { result = .failure(error) }
        }
        asked.popFirst()?(result)
        // The node closes the connection after this error, so no further command must go there.
        if case .error(let text) = reply, text.hasPrefix("ERR Protocol error") {
          throw KeyValueError(reply: text)
        }
      }
    } catch {
      fail(error)
    }
  }

  private func parseLines(_ bytes: Bytes) {
    var position = 0
    while position < bytes.count, !isOver {
      do {
        position = try parser.parse(bytes, from: position)
      } catch {
        return fail(KeyValueError(.unreachable, "its answer isn't JSON: \(error)"))
      }
      if parser.isComplete { take(NodeResponseMessage(parser.takeDocument())) }
    }
  }

  private func take(_ line: NodeResponseMessage) {
    let type = line["type"]?.string
    if type == "event" || type == "progress" {
      guard let id = line["id"]?.integer(), let subscription = watches[id] else { return }
      if !subscription.deliver(line) { unwatch(id) }
      return
    }
    guard let refusal = line.object("error") else {
      guard type != nil else {
        return fail(KeyValueError(.unreachable, "its reply isn't in raftnode's protocol"))
      }
      asked.popFirst()?(.success(line))
      return
    }
    let error = KeyValueError(refusal: refusal)
    guard error.code == .historyLost else {
      // Without a request, this is the reason why the node closes the connection.
      return asked.popFirst()?(.failure(error)) ?? fail(error)
    }
    guard let id = refusal["id"]?.integer(), let subscription = watches.removeValue(forKey: id) else {
      return
    }
    _ = subscription.deliver(line)
    subscription.end()
  }

  // MARK: - The end

  func encryptionBegan(on connection: StreamConnection, failure: String?) {
    if let failure { fail(KeyValueError(.tlsFailed, "TLS failed: \(failure)")) }
  }

  func closed(_ connection: StreamConnection, reason: String) {
    // In TLS 1.3, a node rejects a certificate only after the client has finished its handshake.
    fail(
      !isReady && connection.isEncrypted
        ? KeyValueError(.tlsFailed, "the connection ended after the TLS handshake: \(reason)")
        : KeyValueError(.unreachable, reason))
  }

  /// Closes the link. Requests that wait for it get `error`, and those already sent have an unknown outcome.
  func fail(_ error: KeyValueError) {
    guard !isOver else { return }
    isOver = true
    timer?.cancel()
    connection?.close()
    pool.remove(self, hasFailed: load > 0 && error.code != .cancelled)
    let broken = KeyValueError(unanswered: error.message, mayHaveArrived: true)
    for subscription in exchange(&watches, with: [:]).values.sorted(by: { $0.id < $1.id }) {
      subscription.end()
    }
    for handler in exchange(&waiting, with: []) { handler(.failure(error)) }
    for handler in exchange(&asked, with: []) { handler(.failure(broken)) }
  }
}
