import RaftCore
import RaftTransport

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
/// one line each. ``JSONPipeline`` has the rules.
///
/// *Watches.* Changes that the client watches arrive on lines of their own between answers, and keep the
/// connection open. Watches end when the client closes its side.
///
/// *Invalid bytes.* Bytes that aren't a request get an error, after the answers to everything before them.
/// The connection then closes, because the start of the next request is unknown.
///
/// The shell calls ``received(_:at:)``, ``inputEnded()``, and ``advance(to:mayPause:)``. After each of these calls,
/// and after each ``answer(_:with:)``, it runs every ``nextOperation(mayJoin:)``, sends the result of
/// ``takeOutput(unsentBytes:at:)``, and follows ``wantsReading``, ``isFinished``, and ``nextDeadline``.
package struct JSONConnection: Sendable {
  /// The limits.
  package let options: JSONProtocolOptions

  /// The state of the client's input.
  private enum InputState {
    case open
    /// The client has closed its side. Earlier bytes still count.
    case ended
    /// All further bytes are ignored.
    case over
  }

  private var input = InputState.open
  /// The arrival time of the latest bytes, in nanoseconds, for measuring request durations.
  var arrivedAt: UInt64 = 0
  /// Bytes that have arrived but aren't parsed yet, because too many requests are waiting.
  private var unparsed: Bytes = []
  private var unparsedStart = 0
  private var parser: JSONParser
  /// Whether the parser is inside a request.
  private(set) var isInRequest = false
  private var deadline: UInt64?
  /// Whether that request has missed an earlier deadline.
  private(set) var isRequestOverdue = false
  /// The reason why the node ignores further input, unless the client has ended it.
  private(set) var dropReason: ClientDropReason?
  /// Whether the client has sent so many requests at once that the network may split them anywhere. The connection then waits
  /// for a missing newline. Otherwise, it would close when a packet happens to end with a request's last brace.
  private var isStreaming = false
  private static let streamingCountMin = 16
  /// Whether any answer has been written.
  private var hasAnswered = false
  /// Whether the client has reused the connection after an answer, or has announced that it will.
  private var isPersistent = false
  /// The time at which the connection closes if nothing more arrives.
  private var idleDeadline: UInt64?

  /// The requests without written answers.
  var pipeline: JSONPipeline
  /// The size from which a request is read on another thread, if the shell does that; see ``JSONPipeline/takeUnread()``.
  var unreadBytesMin = Int.max
  /// The size from which a request's buffer grows in larger steps, so that it's copied less often.
  private static let largeBytes = 4 << 20
  /// The client's watches.
  private(set) var watches: JSONConnectionWatches
  /// Whether no operation may start, because the node is checking a login or the permissions for the last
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
    pipeline = JSONPipeline(options)
    watches = JSONConnectionWatches(watchesMax: options.connectionWatchesMax)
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

  /// Adds a request that has arrived in another protocol, which then also decides when the connection closes.
  mutating func submit(_ request: JSONRequest) {
    isPersistent = true
    pipeline.add(.success(request), arrivedAt: arrivedAt)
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
    if pipeline.isEmpty { isFinished = true }
  }

  /// The latest time for the next call to ``advance(to:mayPause:)``; nil if nothing is due.
  package var nextDeadline: UInt64? { deadline ?? idleDeadline }

  /// Rejects a request that has taken too long to arrive, unless the client may pause, and closes a single-use connection.
  package mutating func advance(to now: UInt64, mayPause: Bool = false) {
    if let idleDeadline, now >= idleDeadline {
      isFinished = true
      return endInput()
    }
    guard let deadline, now >= deadline else { return }
    guard !mayPause else {
      isRequestOverdue = true
      self.deadline = now &+ options.receiveMillisecondsMax
      return
    }
    dropReason = .slowRequest
    refuse(
      RequestRefusal(
        .deadline, "the request did not arrive whole within \(options.receiveMillisecondsMax) milliseconds"))
  }

  /// Whether the shell should continue to read. False while too much is waiting, and after the last request.
  package var wantsReading: Bool {
    input == .open && !isFinished && !pipeline.isFull && unparsedStart == unparsed.count
  }

  private mutating func parse(at now: UInt64) {
    while unparsedStart < unparsed.count {
      if !isInRequest {
        guard beginRequest(unparsed[unparsedStart], at: now) else { return }
        continue
      }
      let needed = parser.text.count + unparsed.count - unparsedStart
      // A `ulimit -d` counts unused pages too, so the room stays in proportion to what has arrived.
      if needed >= Self.largeBytes, needed > parser.text.capacity {
        parser.text.reserveCapacity(min(4 * needed, options.requestBytesMax))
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
      guard !pipeline.isFull else { return false }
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
    isRequestOverdue = false
    if pipeline.count >= Self.streamingCountMin { isStreaming = true }
    let document = parser.takeDocument()
    lastStaysOpen = document["keep"]?.bool == true
    if lastStaysOpen { isPersistent = true }
    guard document.text.count < unreadBytesMin else { return pipeline.add(unread: document) }
    pipeline.add(JSONRequest.read(document, options: options), arrivedAt: arrivedAt)
  }

  /// Answers invalid bytes with an error, and ignores all further bytes. All watches end.
  private mutating func refuse(_ refusal: RequestRefusal) {
    dropReason = dropReason ?? .protocolError
    pipeline.add(.failure(refusal), arrivedAt: arrivedAt)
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
  ///
  /// - Parameter mayJoin: Returns whether a read may start beside many other requests, in the log or outside it. Its answer
  ///   should be short, because the connection has to keep it however slowly the client reads.
  package mutating func nextOperation(
    mayJoin: (KeyValueQuery, _ isLogged: Bool) -> Bool = { _, _ in false }
  ) -> (number: UInt64, operation: ClientOperation)? {
    guard !isHeld, pipeline.hasUnstarted else { return nil }
    return pipeline.start(mayJoin: mayJoin)
  }

  /// Takes the answer to an operation, and returns the arrival time of its request. Each operation has exactly one answer.
  @discardableResult
  package mutating func answer(_ number: UInt64, with answer: ClientAnswer) -> UInt64 {
    pipeline.answer(number, with: answer)
  }

  /// Rejects an operation after it was returned by ``nextOperation(mayJoin:)``.
  mutating func refuse(_ number: UInt64, _ refusal: RequestRefusal) { pipeline.refuse(number, refusal) }

  // MARK: - Changes

  /// Whether there is nothing left to send.
  private var isOver: Bool { pipeline.isEmpty && watches.isEmpty && !lastStaysOpen }

  /// Notes that a change may match a watch. See ``JSONConnectionWatches/wake(_:from:)``.
  mutating func wake(_ watch: UInt64?, from index: UInt64) { watches.wake(watch, from: index) }

  /// Returns the watches that have started or ended since the last call.
  mutating func takeWatchTurns() -> [JSONConnectionWatches.StartOrEnd] { watches.takeTurns() }

  /// See ``JSONConnectionWatches/takeProgress(through:)``.
  mutating func takeProgress(through index: UInt64) -> Bytes { watches.takeProgress(through: index) }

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
    parser.text.count + unparsed.count + pipeline.bytes + watches.bytes
  }

  /// The number of requests that have arrived but have no written answer.
  package var requestCount: Int { pipeline.count }

  /// Returns the answers that are ready to send, one per line, or no bytes if there are none.
  ///
  /// - Parameters:
  ///   - unsentBytes: The size of earlier answers that the client has not received yet. Beyond
  ///     ``JSONProtocolOptions/outputBytesMax``, this method returns no more answers.
  ///   - now: The current time, for requests that have waited unparsed.
  package mutating func takeOutput(unsentBytes: Int, at now: @autoclosure () -> UInt64) -> Bytes {
    let output = pipeline.takeLines(unsentBytes: unsentBytes) { watches.note($0, mayBegin: input == .open) }
    guard !output.isEmpty else { return output }
    hasAnswered = true
    if isOver, isStreaming, input == .open {
      idleDeadline = now() &+ options.singleUseMilliseconds
    } else if isOver {
      isFinished = true
      endInput()
    } else if unparsedStart < unparsed.count {
      parse(at: now())
    }
    if pipeline.isEmpty, watches.isEmpty, !isPersistent, !isInRequest, input == .open, !isFinished {
      idleDeadline = now() &+ options.singleUseMilliseconds
    }
    return output
  }
}
