import RaftCore

/// The JSON protocol on one connection, as a value without I/O. Bytes go in and operations come out. Answers
/// go in and bytes come out.
///
/// *End of a request.* A request ends at the last byte of its JSON object. No delimiter is required, so the
/// node can start on it at once.
///
/// *Keeping the connection open.* The connection stays open after a request if it carries `"keep": true`, or
/// if a newline or the start of another request follows it. Spaces, tabs, and a carriage return may precede
/// the newline. Only the bytes that have arrived when the answer is written count, because only then can a
/// request turn out to be the last one. If a client sends a request and its newline in two writes, the
/// connection stays open only if the newline arrives before the answer leaves. To be safe, a client sends
/// both in one write, or sets `"keep": true`. After the answer to any other request, the connection closes,
/// and later bytes are ignored.
///
/// *Single-use connections.* A command such as `echo '…' | nc` also ends its request with a newline, but then
/// waits for the connection to close. If only newlines keep a connection open, it therefore closes shortly
/// after the last answer. It stays open if the client has ever sent anything after an answer, because only a
/// client that reuses the connection does that.
///
/// *Order.* Requests take effect in the order in which they arrive, and their answers have the same order,
/// one line each. Consecutive writes can run concurrently, because a replica keeps their order, and so can
/// consecutive reads. A read starts only after all earlier writes are answered, and a write only after all
/// earlier reads. A request about the node itself starts after everything before it is answered.
///
/// *Watches.* Changes that the client watches arrive on lines of their own between answers, and keep the
/// connection open. Watches end when the client closes its side.
///
/// *Invalid bytes.* Bytes that aren't a request get an error, after the answers to everything before them.
/// The connection then closes, because the start of the next request is unknown.
///
/// The shell calls ``received(_:at:)``, ``inputEnded()``, and ``advance(to:)``. After each of these calls,
/// and after each ``answer(_:with:)``, it runs every ``nextOperation()``, sends the result of
/// ``takeOutput(unsentBytes:at:)``, and follows ``wantsReading``, ``isFinished``, and ``nextDeadline``.
package struct JSONConnection: Sendable {
  /// The limits.
  package let options: JSONProtocolOptions

  private enum Slot {
    /// The request is so large that the shell reads its fields on another thread; nil once the shell has taken it.
    case unread(JSONDocument?, bytes: Int)
    /// The request can't start yet.
    case waiting(JSONRequest)
    /// The request is running.
    case running(ReplyTemplate)
    /// The request has an answer that isn't written yet.
    case answered(ReplyTemplate, ClientAnswer)
    /// The request was rejected.
    case refused(RequestRefusal)
  }

  /// The state of the client's input.
  private enum Input {
    case open
    /// The client has closed its side. Earlier bytes still count.
    case ended
    /// All further bytes are ignored.
    case over
  }

  private var input = Input.open
  /// The arrival time of the latest bytes, in nanoseconds, for measuring request durations.
  var arrivedAt: UInt64 = 0
  /// Bytes that have arrived but aren't parsed yet, because too many requests are waiting.
  private var unparsed: Bytes = []
  private var unparsedStart = 0
  private var parser: JSONParser
  /// Whether the parser is inside a request.
  private var isInRequest = false
  private var deadline: UInt64?
  /// Whether any answer has been written.
  private var hasAnswered = false
  /// Whether the client has reused the connection after an answer, or has announced that it will.
  private var isPersistent = false
  /// The time at which the connection closes if nothing more arrives.
  private var idleDeadline: UInt64?

  /// The requests without written answers, in order.
  private var slots: [Slot] = []
  /// The number of the first of these requests. Numbers are consecutive.
  private var firstNumber: UInt64 = 0
  /// The number of these requests, counted from the first one, that have been started or don't need to be.
  private var startedCount = 0
  private var writesRunning = 0
  /// Whether the latest operation is so large that it may travel in parts. The next write then waits for it.
  /// Counter-example: a put of 3 MiB is followed by a small one of the same key, which passes it and is overwritten.
  private var isLatestLarge = false
  /// The size up to which a request certainly travels in one part.
  var wholeBytesMax = 512 << 10
  private var readsRunning = 0
  /// The memory of waiting requests, in bytes.
  private var waitingBytes = 0
  /// The memory of started requests until their answers are written, in bytes.
  private var startedBytes = 0
  /// The approximate size of the answers that are not written yet, in bytes.
  private var answeredBytes = 0
  /// The maximum number of concurrent reads. Each of them may return a value of the maximum size.
  private static let readsRunningMax = 16
  /// The size from which a request is read on another thread, if the shell does that; see ``takeUnread()``.
  var unreadBytesMin = Int.max
  /// The size from which a request gets room for the largest one, so that it's never copied again. Only the pages that it
  /// fills take memory.
  private static let largeBytes = 4 << 20
  /// The client's watches.
  private(set) var watches: WatchTable
  /// Whether no operation may start, because the node is checking a login or the rights for the last
  /// operation.
  var isHeld = false
  /// Whether the connection stays open after the last request so far. It always does after the earlier ones,
  /// because another request followed them.
  private var lastStaysOpen = true

  /// Whether all work is done. The shell closes the connection once all output is sent.
  package private(set) var isFinished = false

  /// Creates a connection that has not received any bytes.
  package init(options: JSONProtocolOptions = JSONProtocolOptions()) {
    self.options = options
    parser = JSONParser(limits: options.jsonLimits)
    watches = WatchTable(watchesMax: options.connectionWatchesMax)
  }

  // MARK: - Bytes in

  /// Handles bytes that arrived at `now`, in milliseconds on any monotonic clock.
  package mutating func received(_ bytes: Bytes, at now: UInt64) {
    guard input == .open, !isFinished else { return }
    if hasAnswered { isPersistent = true }
    idleDeadline = nil
    if unparsedStart == unparsed.count {
      unparsed = bytes
    } else {
      unparsed.removeFirst(unparsedStart)
      unparsed += bytes
    }
    unparsedStart = 0
    parse(at: now)
  }

  /// Handles the end of the client's input. The client may still read answers.
  package mutating func inputEnded() {
    guard input == .open, !isFinished else { return }
    input = .ended
    if unparsedStart == unparsed.count { concludeInput() }
  }

  /// Ends the input once everything that the client sent has been parsed.
  private mutating func concludeInput() {
    guard !isInRequest else {
      return refuse(RequestRefusal(.incomplete, "the connection was closed in the middle of a request"))
    }
    lastStaysOpen = false
    endInput()
    if slots.isEmpty { isFinished = true }
  }

  /// The latest time for the next call to ``advance(to:)``; nil if nothing is due.
  package var nextDeadline: UInt64? { deadline ?? idleDeadline }

  /// Rejects a request that has taken too long to arrive, and closes a single-use connection.
  package mutating func advance(to now: UInt64) {
    if let idleDeadline, now >= idleDeadline {
      isFinished = true
      return endInput()
    }
    guard let deadline, now >= deadline else { return }
    refuse(
      RequestRefusal(
        .deadline, "the request did not arrive whole within \(options.receiveMillisecondsMax) milliseconds"))
  }

  /// Whether the shell should continue to read. False while too much is waiting, and after the last request.
  package var wantsReading: Bool {
    input == .open && !isFinished && !isFull && unparsedStart == unparsed.count
  }

  private var isFull: Bool {
    slots.count >= options.pipelinedRequestsMax || waitingBytes >= options.pipelinedBytesMax
  }

  private mutating func parse(at now: UInt64) {
    while unparsedStart < unparsed.count {
      if !isInRequest {
        guard beginRequest(unparsed[unparsedStart], at: now) else { return }
        continue
      }
      if parser.text.count >= Self.largeBytes {
        parser.text.reserveCapacity(min(options.requestBytesMax, 128 << 20))
      }
      do throws(JSONError) {
        unparsedStart = try parser.parse(unparsed, from: unparsedStart)
      } catch {
        return refuse(RequestRefusal(error))
      }
      if parser.isComplete { endRequest() }
    }
    unparsed = []
    unparsedStart = 0
    if input == .ended { concludeInput() }
  }

  /// Handles a byte between two requests.
  ///
  /// - Returns: False if the byte must wait, or if all further bytes are ignored.
  private mutating func beginRequest(_ byte: UInt8, at now: UInt64) -> Bool {
    switch byte {
    case 0x0A:
      lastStaysOpen = true
      unparsedStart += 1
    // The last three are a byte order mark, with which some editors begin a file.
    case 0x20, 0x09, 0x0D, 0xEF, 0xBB, 0xBF:
      unparsedStart += 1
    default:
      lastStaysOpen = true
      guard !isFull else { return false }
      guard byte == UInt8(ascii: "{") else {
        let encoding = byte >= 0xFE ? "; send UTF-8, not UTF-16" : ""
        refuse(RequestRefusal(.notAnObject, "a request is a JSON object and begins with '{'\(encoding)"))
        return false
      }
      isInRequest = true
      deadline = now &+ options.receiveMillisecondsMax
    }
    return true
  }

  private mutating func endRequest() {
    isInRequest = false
    deadline = nil
    let document = parser.takeDocument()
    lastStaysOpen = document["keep"]?.bool == true
    if lastStaysOpen { isPersistent = true }
    guard document.text.count < unreadBytesMin else {
      waitingBytes += document.text.count
      return slots.append(.unread(document, bytes: document.text.count))
    }
    slots.append(slot(for: JSONRequest.read(document, options: options)))
  }

  private mutating func slot(for result: Result<JSONRequest, RequestRefusal>) -> Slot {
    switch result {
    case .success(var request):
      request.template.arrivedAt = arrivedAt
      waitingBytes += request.bytes
      return .waiting(request)
    case .failure(let refusal): return .refused(refusal)
    }
  }

  /// Returns the next request to start if its fields must be read first. The shell then calls ``didRead(_:)``.
  ///
  /// Counter-example to reading them on the loop: a batch of 128 MiB holds it up for a second.
  mutating func takeUnread() -> JSONDocument? {
    guard startedCount < slots.count, case .unread(let document?, let bytes) = slots[startedCount] else {
      return nil
    }
    slots[startedCount] = .unread(nil, bytes: bytes)
    return document
  }

  /// Takes the result for the document from ``takeUnread()``.
  mutating func didRead(_ result: Result<JSONRequest, RequestRefusal>) {
    guard startedCount < slots.count, case .unread(nil, let bytes) = slots[startedCount] else { return }
    waitingBytes -= bytes
    slots[startedCount] = slot(for: result)
  }

  /// Answers invalid bytes with an error, and ignores all further bytes. All watches end.
  private mutating func refuse(_ refusal: RequestRefusal) {
    slots.append(.refused(refusal))
    lastStaysOpen = false
    endInput()
  }

  private mutating func endInput() {
    input = .over
    watches.removeAll()
    isInRequest = false
    (deadline, idleDeadline) = (nil, nil)
    unparsed = []
    unparsedStart = 0
    parser = JSONParser(limits: options.jsonLimits)
  }

  // MARK: - Operations out, answers in

  /// Returns the next operation that can start, if any, with the number for its answer.
  package mutating func nextOperation() -> (number: UInt64, operation: ClientOperation)? {
    while startedCount < slots.count, !isHeld {
      guard case .waiting(let request) = slots[startedCount] else {
        if case .unread = slots[startedCount] { return nil }
        startedCount += 1
        continue
      }
      guard mayStart(request.operation) else { return nil }
      slots[startedCount] = .running(request.template)
      startedCount += 1
      waitingBytes -= request.bytes
      startedBytes += request.template.bytes
      isLatestLarge = request.bytes > wholeBytesMax
      count(request.operation, by: 1)
      return (firstNumber + UInt64(startedCount - 1), request.operation)
    }
    return nil
  }

  private func mayStart(_ operation: ClientOperation) -> Bool {
    switch operation {
    case .write, .writeOnce, .session, .administer, .logIn, .users, .backup, .verify:
      readsRunning == 0 && (writesRunning == 0 || !isLatestLarge && startedBytes < options.pipelinedBytesMax)
    case .read, .readStale, .watch, .snapshot:
      writesRunning == 0 && readsRunning < Self.readsRunningMax && answeredBytes < options.outputBytesMax
    case .status, .ping, .unwatch, .leases: readsRunning == 0 && writesRunning == 0
    case .authenticated(_, let operation): mayStart(operation)
    }
  }

  private mutating func count(_ operation: ClientOperation, by change: Int) {
    switch operation {
    case .write, .writeOnce, .session, .administer, .logIn, .users, .backup, .verify: writesRunning += change
    case .read, .readStale, .watch, .snapshot: readsRunning += change
    case .status, .ping, .unwatch, .leases: break
    case .authenticated(_, let operation): count(operation, by: change)
    }
  }

  /// Returns the arrival time of a running request.
  func arrival(of number: UInt64) -> UInt64 {
    let position = Int(number &- firstNumber)
    guard slots.indices.contains(position), case .running(let template) = slots[position] else {
      return arrivedAt
    }
    return template.arrivedAt
  }

  /// Takes the answer to an operation. Each operation has exactly one answer.
  package mutating func answer(_ number: UInt64, with answer: ClientAnswer) {
    let position = Int(number &- firstNumber)
    precondition(number >= firstNumber && position < slots.count, "only what was handed out can be answered")
    guard case .running(let template) = slots[position] else {
      preconditionFailure("an operation is answered once, after it was handed out")
    }
    slots[position] = .answered(template, answer)
    answeredBytes += answer.bytes
    switch answer {
    case .written, .session, .administered, .loggedIn, .users, .backup, .verify: writesRunning -= 1
    case .read, .readStale, .watching, .snapshot: readsRunning -= 1
    case .status, .unwatched, .leases: break
    }
  }

  /// Rejects an operation after it was returned by ``nextOperation()``.
  mutating func refuse(_ number: UInt64, _ refusal: RequestRefusal, insteadOf operation: ClientOperation) {
    let position = Int(number &- firstNumber)
    guard case .running(let template) = slots[position] else {
      preconditionFailure("an operation is answered once, after it was handed out")
    }
    slots[position] = .refused(
      RequestRefusal(refusal.code, refusal.message, type: template.typeText))
    startedBytes -= template.bytes
    count(operation, by: -1)
  }

  // MARK: - Changes

  /// Whether there is nothing left to send.
  private var isOver: Bool { slots.isEmpty && watches.isEmpty && !lastStaysOpen }

  /// Notes that a change may match a watch. See ``WatchTable/wake(_:from:)``.
  mutating func wake(_ watch: UInt64?, from index: UInt64) { watches.wake(watch, from: index) }

  /// Returns the watches that have started or ended since the last call.
  mutating func takeWatchTurns() -> [WatchTable.Turn] { watches.takeTurns() }

  /// Ends all watches, because the client has disconnected.
  mutating func endWatches() { watches.removeAll() }

  /// Returns the next query for a watch, or nil if no watch is due.
  package mutating func nextChanges() -> ChangeQuery? { watches.nextQuery() }

  /// Takes the answer to the last ``nextChanges()``, and returns the lines to send.
  package mutating func takeChanges(_ answer: KeyValueAnswer) -> Bytes {
    let lines = watches.take(answer)
    if isOver {
      isFinished = true
      endInput()
    }
    return lines
  }

  // MARK: - Bytes out

  /// The connection's memory use in bytes.
  package var heldBytes: Int {
    parser.text.count + unparsed.count + waitingBytes + startedBytes + answeredBytes + watches.bytes
  }

  /// The number of requests that have arrived but have no written answer.
  package var requestCount: Int { slots.count }

  /// Returns the answers that are ready to send, one per line, or no bytes if there are none.
  ///
  /// - Parameters:
  ///   - unsentBytes: The size of earlier answers that the client has not received yet. Beyond
  ///     ``JSONProtocolOptions/outputBytesMax``, this method returns no more answers.
  ///   - now: The current time, for requests that have waited unparsed.
  package mutating func takeOutput(unsentBytes: Int, at now: UInt64) -> Bytes {
    var writer = JSONWriter()
    var writtenCount = 0
    loop: while writtenCount < slots.count, unsentBytes + writer.bytes.count < options.outputBytesMax {
      switch slots[writtenCount] {
      case .unread, .waiting, .running: break loop
      case .answered(let template, let answer):
        let bytes = answer.bytes
        // Growing step by step would copy a long value twice.
        if bytes >= Self.largeBytes { writer.bytes.reserveCapacity(writer.bytes.count + 2 * bytes) }
        answeredBytes -= bytes
        startedBytes -= template.bytes
        if let refusal = watches.note(answer, mayBegin: input == .open) {
          writer.write(refusal)
        } else {
          writer.write(answer, for: template)
          if let warning = template.warning { writer.extendObject { $0.field("warning", warning) } }
        }
      case .refused(let refusal): writer.write(refusal)
      }
      writer.write(raw: "\n")
      writtenCount += 1
    }
    guard writtenCount > 0 else { return [] }
    slots.removeFirst(writtenCount)
    firstNumber += UInt64(writtenCount)
    startedCount = max(0, startedCount - writtenCount)
    hasAnswered = true
    if isOver {
      isFinished = true
      endInput()
    } else if unparsedStart < unparsed.count {
      parse(at: now)
    }
    if slots.isEmpty, watches.isEmpty, !isPersistent, !isInRequest, input == .open, !isFinished {
      idleDeadline = now &+ options.singleUseMilliseconds
    }
    return writer.bytes
  }
}
