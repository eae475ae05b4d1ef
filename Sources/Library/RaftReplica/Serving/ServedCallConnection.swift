import RaftCore
import RaftTransport

/// A replica's end of the connection of a ``ReplicaClient``. It begins requests as they arrive, and answers each when it ends.
///
/// `@unchecked Sendable` because it is confined to the replica's loop.
final class ServedCallConnection: TimeoutExemptStreamHandler, @unchecked Sendable {
  /// The limits at which it stops reading. Reads have their own, because the size of their replies is unknown.
  private static let limits = (calls: 4_096, reads: 128, unsentBytes: 1 << 20)
  /// The time for which the rest of a request may be missing, without any progress.
  private static let stallMilliseconds: UInt64 = 30_000

  let loop: EventLoop
  private let connection: StreamConnection
  private let server: CallServer
  private let output: CallFrameWriter
  private var input = CallFrameDecoder()
  private var (callCount, readCount) = (0, 0)
  /// The room of the large request that is arriving.
  private var reservedBytes = 0
  private var isPaused = false
  /// The time of the last check of the client's access; nil before the greeting.
  private var checkedAt: UInt64?
  private var lastInput: UInt64 = 0
  private var heartbeat: LoopTimer?
  /// The cluster and the leader in the last view that the client got; nil if it needs another one anyway.
  private var told: (cluster: ClusterID?, leader: NodeID?)?
  /// Whether a result of this turn has compared them with the present ones.
  private var hasCheckedView = false

  init(_ connection: StreamConnection, of server: CallServer) {
    (loop, self.connection, self.server) = (connection.loop, connection, server)
    output = CallFrameWriter(for: connection)
    output.didSend = { [weak self] in
      guard let self else { return }
      hasCheckedView = false
      if isPaused { serve() }
    }
  }

  var mayLeaveRepliesUnread: Bool { false }
  var awaitsOutput: Bool { callCount > 0 }

  // MARK: - Requests

  func received(_ bytes: Bytes, on connection: StreamConnection) {
    lastInput = loop.milliseconds
    // A member may leave, and its machine is then a stranger's.
    if checkedAt.map({ lastInput >= $0 + 1_000 }) ?? true {
      if let refusal = server.refusal(of: connection) { return turnAway(.refused(refusal)) }
      if exchange(&checkedAt, with: lastInput) == nil { greet() }
    }
    input.append(bytes)
    serve()
  }

  private var isFull: Bool {
    callCount >= Self.limits.calls || readCount >= Self.limits.reads
      || output.unsentBytes >= Self.limits.unsentBytes
  }

  private func serve() {
    do throws(MalformedBytes) {
      while connection.isOpen, !isFull, let header = try input.header(), take(header) {}
    } catch {
      connection.noteDrop(.protocolError)
      return turnAway(.refused(error.reason))
    }
    if exchange(&isPaused, with: isFull) != isPaused {
      lastInput = loop.milliseconds
      if isPaused { connection.pauseReading() } else { connection.resumeReading() }
    }
    scheduleHeartbeat()
  }

  /// Begins or refuses the request with this header. Returns false if it has to wait for the body.
  private func take(_ header: CallFrame.Header) -> Bool {
    do throws(CallFailure) {
      guard let kind = CallFrame.RequestKind(rawValue: header.kind) else {
        throw .notExecuted(.notSupportedYet)
      }
      if header.bodyBytes >= CallServer.largeBytes, reservedBytes == 0 {
        try server.reserve(header)
        reservedBytes = header.bodyBytes
      }
      guard var body = input.takeBody(of: header) else { return false }
      let call = ServedCall(
        id: header.id, isRead: kind == .read || kind == .staleRead,
        reservedBytes: exchange(&reservedBytes, with: 0), on: self)
      callCount += 1
      if call.isRead { readCount += 1 }
      if kind == .view { sendView() }
      if let request = try? CallRequest(from: &body) {
        server.run(request, as: kind, call)
      } else {
        call.fail(.notExecuted(.unreadable))
      }
    } catch {
      input.skip(header)
      output.add(CallFrame.ReplyKind.failure.rawValue, id: header.id) { error.encode(into: &$0) }
    }
    return true
  }

  // MARK: - Replies

  func answer(_ call: ServedCall, as kind: CallFrame.ReplyKind, _ body: (inout ByteWriter) -> Void) {
    callCount -= 1
    if call.isRead { readCount -= 1 }
    server.release(call.reservedBytes)
    guard connection.isOpen else { return }
    // A client must know of a failover before it gets a reply from the new history, so that it never returns to the old one.
    if kind == .result, !exchange(&hasCheckedView, with: true), !isViewCurrent { sendView() }
    output.add(kind.rawValue, id: call.id, body)
    // A replica that has stopped closes its connections in this turn.
    if server.host?.isStopped != false { output.send() }
  }

  /// Tells the client that its request is ending this process.
  func answerBeforeCrash(_ call: ServedCall) {
    guard connection.isOpen else { return }
    let failure = CallFailure.invalid(
      "this \(call.isRead ? "query" : "command") has trapped in the code of the replica at \(server.host?.address ?? "?"), "
        + "which crashes. Do not send it again; reject such values in its validate()")
    output.add(CallFrame.ReplyKind.failure.rawValue, id: call.id) { failure.encode(into: &$0) }
    output.send()
  }

  private var standing: (cluster: ClusterID?, leader: NodeID?) {
    (server.host?.cluster.identity.cluster, server.host?.running?.driver.withNode { $0.leader })
  }

  private var isViewCurrent: Bool { told.map { $0 == standing } ?? false }

  private func takeView() -> ClusterView {
    let status = server.host?.status ?? NodeStatus()
    told = status.fork?.state == .unfinished ? nil : standing
    return ClusterView(status)
  }

  private func greet() {
    var greeting = server.greeting
    greeting.view = takeView()
    output.add(CallFrame.ReplyKind.greeting.rawValue, id: 0) { greeting.encode(into: &$0) }
  }

  private func sendView() {
    let view = takeView()
    output.add(CallFrame.ReplyKind.view.rawValue, id: 0) { view.encode(into: &$0) }
  }

  func drained(_ connection: StreamConnection) { if isPaused { serve() } }

  // MARK: - Time

  /// Shows a waiting client that the replica lives, so that a slow request doesn't look like a frozen process.
  private func scheduleHeartbeat() {
    guard heartbeat == nil, connection.isOpen, callCount > 0 || input.isIncomplete else { return }
    let interval = UInt64(server.greeting.failoverMilliseconds / 4)
    heartbeat = loop.schedule(after: interval) { [weak self] in
      guard let self else { return }
      heartbeat = nil
      let silence = loop.milliseconds - lastInput
      guard isPaused || !input.isIncomplete || silence < Self.stallMilliseconds else {
        return connection.drop(.slowRequest)
      }
      if output.unsentBytes == 0, callCount > 0 || input.isIncomplete && silence <= interval {
        output.add(CallFrame.ReplyKind.heartbeat.rawValue, id: 0)
      }
      scheduleHeartbeat()
    }
  }

  // MARK: - The end

  func giveWay(on connection: StreamConnection) { turnAway(.notExecuted(.busy)) }

  func refusePlainText(on connection: StreamConnection) {
    turnAway(.refused("it takes encrypted connections only: give the client its security"))
  }

  private func turnAway(_ failure: CallFailure) {
    output.add(CallFrame.ReplyKind.failure.rawValue, id: 0) { failure.encode(into: &$0) }
    output.send()
    connection.closeAfterFlush()
  }

  func closed(_ connection: StreamConnection, reason: String) {
    heartbeat.take()?.cancel()
    server.release(exchange(&reservedBytes, with: 0))
    input = CallFrameDecoder()
  }
}
