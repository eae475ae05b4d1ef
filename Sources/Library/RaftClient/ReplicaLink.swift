import RaftCore
import RaftTransport

/// One connection of a ``ReplicaClient`` to a replica. It matches replies to calls, and gives up on a replica that stays silent.
///
/// `@unchecked Sendable` because it is confined to the client's loop.
final class ReplicaLink: StreamHandler, @unchecked Sendable {
  let node: String
  private let pool: ReplicaLinkPool
  private var connection: StreamConnection?
  private var output: CallFrameWriter?
  private var input = CallFrameDecoder()
  /// The replica's greeting, with its latest view. No request is sent before it.
  private(set) var greeting: CallGreeting?
  /// The replica's schemas, where they differ from the client's.
  private var schemas: (commands: CommandSchema?, queries: CommandSchema?)
  private var waiting: [RemoteCall] = []
  /// The calls that the replica has yet to answer, by their IDs.
  private var sent: [UInt64: RemoteCall] = [:]
  private var isOver = false
  /// The time for which the replica may be silent, and the time since which it is, in milliseconds.
  private var silenceMax: UInt64
  private var silentSince: UInt64
  private var timer: LoopTimer?

  init(to node: String, silenceMax: UInt64, in pool: ReplicaLinkPool) {
    (self.node, self.silenceMax, self.pool) = (node, silenceMax, pool)
    silentSince = pool.loop.milliseconds
  }

  /// The number of calls that depend on the link.
  var load: Int { waiting.count + sent.count }

  func dialed(_ result: Result<StreamConnection, TransportError>) {
    switch result {
    case .failure(let error): fail(.unreachable("\(error)", mayHaveArrived: false))
    case .success(let connection):
      guard !isOver else { return connection.close() }
      (self.connection, output) = (connection, CallFrameWriter(for: connection))
      connection.handler = self
      output?.send()
    }
  }

  // MARK: - Requests

  /// Sends a copy of a call. The pool's delegate gets its answer.
  func send(_ call: RemoteCall) {
    guard let output, case .some = greeting else {
      waiting.append(call)
      return setTimer()
    }
    if let failure = obstacle(to: call, unsentBytes: output.unsentBytes) {
      return deliver(.failure(failure), to: call)
    }
    let now = pool.loop.milliseconds
    // Each round of attempts gets twice the time, so that a slow cluster still completes one.
    let usual = UInt64(greeting?.failoverMilliseconds ?? 0) + UInt64(call.request.payload.count >> 12)
    let allowed = usual << min(call.slowAttempts / pool.nodes.count, 8)
    call.request.milliseconds = UInt32(clamping: min(allowed, call.deadline - min(now, call.deadline)))
    if let session = call.session { call.request.stamp.lowestUnacknowledged = session.acknowledged + 1 }
    if sent.isEmpty { silentSince = now }
    (sent[call.id], call.isSent) = (call, true)
    output.add(call.kind.rawValue, id: call.id) { call.request.encode(into: &$0) }
    setTimer()
  }

  /// Returns why this replica must not get a call; nil if it may.
  private func obstacle(to call: RemoteCall, unsentBytes: Int) -> CallFailure? {
    guard call.request.bytes <= greeting?.requestBytesMax ?? 0 else { return .notExecuted(.tooLarge) }
    // Calls that have timed out still wait here.
    guard sent.count < RemoteCallRunner.callsMax, unsentBytes < 4 * RemoteCallRunner.bytesMax else {
      return .notExecuted(.busy)
    }
    // The replica holds back a command of a later version by itself.
    guard let schema = call.kind == .command ? schemas.commands : schemas.queries,
      call.request.version <= greeting?.version ?? 0,
      let field = pool.types.field(setIn: call, unknownTo: schema)
    else { return nil }
    return .unsupported(UnsupportedCommandError(field: field, member: node))
  }

  private func deliver(_ result: Result<Bytes, CallFailure>, to call: RemoteCall) {
    call.isSent = false
    pool.delegate?.take(result, of: call, from: self)
  }

  // MARK: - Replies

  func received(_ bytes: Bytes, on connection: StreamConnection) {
    silentSince = pool.loop.milliseconds
    input.append(bytes)
    do throws(MalformedBytes) {
      while !isOver, let header = try input.header(), var body = input.takeBody(of: header) {
        try take(header, &body)
      }
    } catch {
      fail(.unreachable(error.reason, mayHaveArrived: false))
    }
    pool.closeIfUnused(self)
  }

  private func take(_ header: CallFrame.Header, _ body: inout ByteReader) throws(MalformedBytes) {
    switch CallFrame.ReplyKind(rawValue: header.kind) {
    case .result:
      let bytes = try body.readRaw(body.remaining)
      if let call = sent.removeValue(forKey: header.id) { deliver(.success(bytes), to: call) }
    case .failure:
      let failure = try CallFailure(from: &body)
      guard header.id != 0 else { return fail(failure) }
      if let call = sent.removeValue(forKey: header.id) { deliver(.failure(failure), to: call) }
    case .greeting: welcome(try CallGreeting(from: &body))
    case .view:
      let view = try ClusterView(from: &body)
      greeting?.view = view
      pool.learn(from: view, of: self)
    case .heartbeat, nil: break
    }
  }

  private func welcome(_ greeting: CallGreeting) {
    if let objection = pool.objection(to: greeting.view, at: node) {
      return fail(.unreachable(objection, mayHaveArrived: false))
    }
    self.greeting = greeting
    silenceMax = max(silenceMax, UInt64(greeting.failoverMilliseconds))
    schemas = pool.types.differingSchemas(in: greeting)
    for call in exchange(&waiting, with: []) where !call.isFinished {
      if isOver { pool.send(call) } else { send(call) }
    }
    pool.learn(from: greeting.view, of: self)
  }

  // MARK: - Silence

  private func setTimer() {
    guard timer == nil, !isOver, load > 0 else { return }
    timer = pool.loop.schedule(at: silentSince + silenceMax) { [self] in
      timer = nil
      let now = pool.loop.milliseconds
      // After this process was suspended, timers come before the replies that have arrived meanwhile.
      if connection?.hasUnreadInput == true { silentSince = now }
      guard load > 0, now >= silentSince + silenceMax else { return setTimer() }
      pool.noteSilence()
      fail(.unreachable("no answer for \(silenceMax) milliseconds", mayHaveArrived: false))
    }
  }

  // MARK: - The end

  func encryptionBegan(on connection: StreamConnection, failure: String?) {
    if let failure { fail(.refused("TLS failed: \(failure)")) }
  }

  func closed(_ connection: StreamConnection, reason: String) {
    for call in sent.values { call.hangUps += 1 }
    // In TLS 1.3, a replica rejects a certificate only after the client has finished its handshake.
    fail(
      greeting == nil && connection.isEncrypted
        ? .refused("the connection ended after the TLS handshake: \(reason)")
        : .unreachable(reason, mayHaveArrived: false))
  }

  /// Closes the link. Calls that wait for it get the failure, and those already sent have an unknown outcome.
  func fail(_ failure: CallFailure) {
    guard !exchange(&isOver, with: true) else { return }
    timer.take()?.cancel()
    connection?.close()
    pool.remove(self, hasFailed: load > 0)
    for call in exchange(&waiting, with: []) { deliver(.failure(failure), to: call) }
    let broken = CallFailure.unreachable(failure.explanation, mayHaveArrived: true)
    for call in exchange(&sent, with: [:]).values.sorted(by: { $0.id < $1.id }) {
      deliver(.failure(broken), to: call)
    }
  }
}
