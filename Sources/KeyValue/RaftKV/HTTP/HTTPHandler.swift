import RaftCore
import RaftServer
import RaftTransport

/// Serves an HTTP client, one request at a time. Requests for keys run as those of a JSON client, so they have the same permissions,
/// limits and outcomes. It answers the others itself, such as those of probes, Prometheus and the console.
///
/// `@unchecked Sendable`: confined to the node's loop, like the connection that it serves.
final class HTTPHandler: JSONHandler, @unchecked Sendable {
  enum Phase {
    /// It waits for the head of a request.
    case idle
    /// A request is in progress, and the next one has to wait.
    case busy
    /// ``HTTPHandler/reader`` waits for the rest of a body.
    case readingBody
    /// The response is a watch, which only the connection's end stops.
    case streaming
    /// The connection closes once its output is sent.
    case closing
  }

  let page: KeyValueStatusEndpoints
  var phase = Phase.idle
  private(set) var parser = HTTPParser()
  /// The request in progress.
  private(set) var request: HTTPRequest?
  var reader: KeyRequestReader?
  var keyExchange: KeyExchange?
  /// What follows the answer that is waiting in the JSON connection; nil if that is its line.
  var nextStep: KeyExchange.Step?
  var events: ServerSentEvents?
  /// The fields with which the latest request for keys was admitted as ``login``. Checking a password again would cost more than
  /// the rest of the request.
  var admitted: (authorization: Bytes?, host: Bytes, edition: Int, isProven: Bool)?
  /// Whether the connection begins with a `HEAD`, until its bytes arrive. The node may turn it away before that.
  private var beginsWithHead: Bool
  private var date: HTTPDate
  private var hasInputEnded = false
  private var isBodyOverdue = false
  /// The time for the rest of an incomplete request, or for a watch's heartbeat, in milliseconds.
  private var deadline: UInt64?

  init(
    _ connection: StreamConnection, firstBytes: Bytes, of replica: KeyValueReplica,
    in context: SharedClientState, among clients: SharedJSONClientState, page: KeyValueStatusEndpoints
  ) {
    (self.page, beginsWithHead) = (page, HTTPParser.beginsHeadRequest(firstBytes[...]))
    date = HTTPDate(milliseconds: connection.loop.wallMilliseconds)
    super.init(connection, of: replica, in: context, among: clients, language: .http)
  }

  override var heldBytes: Int { super.heldBytes + parser.heldBytes + (reader?.heldBytes ?? 0) }
  override var isIdle: Bool { phase != .busy && super.isIdle }
  override var isRequestOverdue: Bool { phase == .readingBody && isBodyOverdue }
  override var isSendingLargeRequest: Bool { parser.isInBody || super.isSendingLargeRequest }
  override var announcedBytes: Int? { phase == .readingBody ? 0 : nil }

  override func received(_ bytes: Bytes, on connection: StreamConnection) {
    guard !isOver, phase != .streaming, phase != .closing else { return }
    (client.arrivedAt, beginsWithHead) = (connection.loop.nanoseconds, false)
    parser.append(bytes)
    pump()
  }

  override func noteInputEnd() { hasInputEnded = true }

  override func deadlinePassed() {
    deadline = nil
    if let events {
      tellProgress()
      if connection.pendingBytes == 0 { connection.write(events.heartbeat) }
    } else if phase == .readingBody, mayPause {
      isBodyOverdue = true
    } else {
      connection.noteDrop(.slowRequest)
      return finish(
        last(HTTPResponse(.timeout, "the request did not arrive whole within \(timeout) milliseconds")))
    }
    pump()
  }

  override func text(of refusal: ClientRefusalReason) -> Bytes {
    events == nil ? last(HTTPResponse(closing: refusal)) : lastEvent(RequestRefusal(closing: refusal))
  }

  override func end(_ refusal: RequestRefusal, _ reason: ClientDropReason) {
    end(telling: events == nil ? last(KeyAPIError(refusal).response) : lastEvent(refusal), reason)
  }

  private func lastEvent(_ refusal: RequestRefusal) -> Bytes {
    (events?.events(for: refusal.line) ?? []) + (events?.end ?? [])
  }

  override func forget() {
    super.forget()
    (parser, request, reader, keyExchange, nextStep) = (HTTPParser(), nil, nil, nil, nil)
  }

  // MARK: - Requests

  override func pump() {
    guard !isOver, !isPumping else { return }
    do throws(HTTPRequestError) {
      if phase == .idle, hasRoomForOutput, let request = try parser.next() { begin(request) }
      if phase == .readingBody, !isOver { read(body: try parser.takeBody()) }
    } catch {
      connection.noteDrop(.protocolError)
      connection.write(last(HTTPResponse(error.status, error.reason)))
      (phase, reader) = (.closing, nil)
    }
    super.pump()
  }

  private var hasRoomForOutput: Bool { connection.pendingBytes < client.options.outputBytesMax }

  private func begin(_ request: HTTPRequest) {
    (self.request, phase, deadline, isBodyOverdue) = (request, .busy, nil, false)
    request.encodedPath.starts(with: KeyRoute.root) ? admit(forKeys: request) : answer(forPage: request)
  }

  // MARK: - Responses

  /// Answers a request that hasn't become an operation.
  func send(_ response: HTTPResponse) {
    guard !isOver else { return }
    statistics.requests.note(.http, .other)
    conclude(with: response)
    pump()
  }

  /// Sends the response to the request in progress.
  func conclude(with response: HTTPResponse) {
    guard let request = request.take() else { return }
    (reader, keyExchange, deadline) = (nil, nil, nil)
    // The rest of a refused body may never come, for example after an `Expect`.
    let isLast = request.isLast || parser.isInBody || isDismissed || response.framing != .length
    write(response, isHead: request.isHead, isLast: isLast)
    phase = isLast ? .closing : parser.isUnfinished ? .busy : .idle
    guard phase == .busy else { return }
    // Other clients get their turn between two requests of this one.
    connection.loop.async { [self] in
      phase = .idle
      pump()
    }
  }

  private func write(_ response: HTTPResponse, isHead: Bool, isLast: Bool) {
    date.advance(to: connection.loop.wallMilliseconds)
    // Copying a long body behind the head would double its memory.
    let isApart = !isHead && response.body.count >= 64 << 10
    connection.write(response.encoded(withoutBody: isHead || isApart, isLast: isLast, date: date))
    if isApart { connection.write(response.body) }
  }

  /// Returns the bytes of a response after which the connection closes.
  private func last(_ response: HTTPResponse) -> Bytes {
    date.advance(to: connection.loop.wallMilliseconds)
    let isHead = beginsWithHead || request?.isHead ?? parser.isInHeadRequest
    return response.encoded(withoutBody: isHead, isLast: true, date: date)
  }

  override func settleConnection() {
    switch phase {
    case .streaming where hasInputEnded: return finish()
    case .streaming where client.watches.isEmpty:
      connection.write(events?.end ?? [])
      (phase, events) = (.closing, nil)
    case .idle where hasInputEnded && hasRoomForOutput, .readingBody where hasInputEnded: phase = .closing
    default: break
    }
    guard phase != .closing else { return awaitDrain() ? finish() : () }
    let wantsReading = phase == .streaming || parser.heldBytes <= HTTPParser.headBytesMax && hasRoomForOutput
    let isWaiting = wantsReading && (phase == .readingBody || phase == .idle && parser.isUnfinished)
    let period = phase == .streaming ? ServerSentEvents.heartbeatMilliseconds : isWaiting ? timeout : nil
    deadline = period.map { deadline ?? connection.loop.milliseconds &+ $0 }
    settle(wantsReading: wantsReading, deadline: deadline)
  }

  // MARK: - Answers of the JSON connection

  /// The line of an answer for which there is a ``nextStep``.
  private static let placeholder: Bytes = [0x0A]

  override func record(_ answer: ClientAnswer, for number: UInt64) -> UInt64 {
    nextStep = keyExchange?.step(after: answer) { effectiveUsers(for: login)?.userPermissions(of: login) }
    return client.pipeline.answer(number, with: answer, line: nextStep == nil ? nil : Self.placeholder)
  }

  override func transmit(_ lines: Bytes) {
    if let bytes = events?.events(for: lines) { return connection.write(bytes) }
    switch nextStep.take() {
    case .run(let operation): submit(operation)
    case .respond(let response): conclude(with: response)
    case nil where client.watches.isEmpty: conclude(with: HTTPResponse(relaying: lines))
    case nil: beginEvents(with: lines)
    }
  }
}
