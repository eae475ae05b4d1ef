import RaftCore
import RaftSystem

/// The requests of a JSON connection from their arrival until their answers are sent.
///
/// Requests take effect in the order in which they arrive, and their answers have the same order. Consecutive writes run
/// concurrently, because a replica keeps their order, and so do consecutive reads. A short read among writes goes through
/// the log with them. Any other read waits for the earlier writes, and the later writes wait for it.
struct JSONPipeline: Sendable {
  typealias Lane = RunningJSONRequests.ExecutionPath

  private enum RequestState {
    /// The request is so large that the shell reads its fields on another thread; nil once the shell has taken it.
    indirect case unread(JSONDocument?)
    case waiting(ClientOperation)
    case running
    /// The request has started, and goes on once all earlier answers are sent.
    case postponed(ClientOperation)
    case answered(line: Bytes)
    /// The answer starts or ends a watch at the moment when it is sent.
    indirect case changesWatch(ClientAnswer)
    indirect case refused(RequestRefusal)
  }

  private struct Slot {
    var state: RequestState
    /// The parts of the request that its answer needs; nil unless the request is valid.
    var template: JSONReplyContext?
    var lane = Lane.aside
    /// The memory of the request, and that of its answer.
    var bytes = 0
    var answerBytes = 0
    /// The arrival time of the request's last byte, as passed to the connection.
    var arrivedAt: UInt64 = 0
  }

  /// The size from which an answer is sent by itself, instead of being copied behind others.
  private static let longLineBytes = 256 << 10
  /// The memory of started requests from which no read enters the log, because they may make its answer long.
  private static let loggingBytesMax = 256 << 10
  /// The memory that the answers to concurrent reads should take at most.
  private static let readAheadBytes = 4 << 20

  private let requestsMax: Int
  private let bytesMax: Int
  private let outputBytesMax: Int
  /// The size up to which a request certainly travels in one part.
  var wholeBytesMax = 512 << 10

  private var slots: [Slot] = []
  /// The number of the first request. Numbers are consecutive.
  private var firstNumber: UInt64 = 0
  /// The number of requests, counted from the first one, that have been started or don't need to be.
  private var startedCount = 0
  private var running = RunningJSONRequests()
  private var writesWaiting = 0
  /// The lowest number of a read that may run again after it has failed in the log.
  private var firstToRetry: UInt64 = 0
  /// Whether the latest write is so large that it may travel in parts. The next write then waits for it.
  /// Counter-example: a put of 3 MiB is followed by a small one of the same key, which passes it and is overwritten.
  private var isLatestLarge = false
  /// The approximate memory of waiting requests, of started ones, and of answers, in bytes.
  private var waitingBytes = 0
  private var startedBytes = 0
  private var answeredBytes = 0
  /// The size of the latest answer to a read, which the next ones probably have too.
  private var latestReadBytes = 0
  /// The number after that of the last read that has to be repeated.
  private var repeatedEnd: UInt64 = 0
  /// A lower bound for the number of the first read that is in its first run.
  private var firstRunningRead: UInt64 = 0

  init(_ options: JSONProtocolOptions) {
    (requestsMax, bytesMax) = (options.pipelinedRequestsMax, options.pipelinedBytesMax)
    outputBytesMax = options.outputBytesMax
  }

  var count: Int { slots.count }
  /// Whether any write or read is running.
  var hasRunningAccess: Bool { running.usesLog || running.reads > 0 }
  var loggedReadCount: Int { running.loggedReads }
  var isEmpty: Bool { slots.isEmpty }
  var isFull: Bool { slots.count >= requestsMax || waitingBytes >= bytesMax }
  var hasUnstarted: Bool { startedCount < slots.count }
  var bytes: Int { waitingBytes + startedBytes + answeredBytes }
  /// The number that the next request to arrive gets.
  var endNumber: UInt64 { firstNumber + UInt64(slots.count) }

  // MARK: - Arriving

  mutating func add(_ request: Result<JSONRequest, RequestRefusal>, arrivedAt: UInt64) {
    slots.append(slot(for: request, arrivedAt))
  }

  mutating func add(unread document: JSONDocument) {
    waitingBytes += document.text.count
    slots.append(Slot(state: .unread(document), bytes: document.text.count))
  }

  private mutating func slot(for result: Result<JSONRequest, RequestRefusal>, _ arrivedAt: UInt64) -> Slot {
    switch result {
    case .success(let request):
      let (lane, bytes) = (request.operation.lane, request.template.bytes)
      waitingBytes += bytes
      if lane == .write { writesWaiting += 1 }
      return Slot(
        state: .waiting(request.operation), template: request.template, lane: lane, bytes: bytes,
        arrivedAt: arrivedAt)
    case .failure(let refusal): return Slot(state: .refused(refusal))
    }
  }

  /// Returns the next request to start if its fields must be read first. The shell then calls ``didRead(_:arrivedAt:)``.
  ///
  /// Counter-example to reading them on the loop: a batch of 128 MiB holds it up for a second.
  mutating func takeUnread() -> JSONDocument? {
    guard hasUnstarted, case .unread(let document?) = slots[startedCount].state else { return nil }
    slots[startedCount].state = .unread(nil)
    return document
  }

  /// Takes the result for the document from ``takeUnread()``.
  mutating func didRead(_ result: Result<JSONRequest, RequestRefusal>, arrivedAt: UInt64) {
    guard hasUnstarted, case .unread(nil) = slots[startedCount].state else { return }
    waitingBytes -= slots[startedCount].bytes
    slots[startedCount] = slot(for: result, arrivedAt)
  }

  // MARK: - Starting

  /// Starts the next request if it may start. See ``JSONConnection/nextOperation(mayJoin:)``.
  mutating func start(mayJoin: (KeyValueQuery, _ isLogged: Bool) -> Bool) -> (UInt64, ClientOperation)? {
    while hasUnstarted, case .refused = slots[startedCount].state { startedCount += 1 }
    let position = startedCount
    guard hasUnstarted, case .waiting(let operation) = slots[position].state else { return nil }
    let bytes = slots[position].bytes
    var lane = slots[position].lane
    switch lane {
    case .read, .loggedRead, .retry:
      guard let chosen = laneForRead(operation, mayJoin) else { return nil }
      lane = chosen
    case .write, .administration:
      guard running.admits(lane), logHasRoom(below: bytesMax) else { return nil }
      isLatestLarge = bytes > wholeBytesMax
      if lane == .write { writesWaiting -= 1 }
    case .aside: guard running.admits(lane), startedBytes < bytesMax else { return nil }
    }
    (slots[position].state, slots[position].lane) = (.running, lane)
    startedCount += 1
    waitingBytes -= bytes
    startedBytes += bytes
    running.count(lane, by: 1)
    return (firstNumber + UInt64(position), operation)
  }

  private mutating func logHasRoom(below limit: Int) -> Bool {
    if !running.usesLog { isLatestLarge = false }
    return !running.usesLog || !isLatestLarge && startedBytes < limit
  }

  /// Returns the lane in which a read can start now; nil if it must wait.
  private mutating func laneForRead(
    _ operation: ClientOperation, _ mayJoin: (KeyValueQuery, Bool) -> Bool
  ) -> Lane? {
    guard answeredBytes < outputBytesMax else { return nil }
    // Counter-example to following logged reads too: after one write, an endless pipeline of reads stays in the log.
    if running.hasWrites || writesWaiting > 0 && !operation.isStale, running.admits(.loggedRead),
      slots[startedCount].bytes <= wholeBytesMax, logHasRoom(below: min(bytesMax, Self.loggingBytesMax)),
      let query = operation.query, mayJoin(query, true)
    {
      return .loggedRead
    }
    guard running.admits(.read), repeatedEnd <= firstNumber,
      running.reads * latestReadBytes < Self.readAheadBytes
    else { return nil }
    guard running.hasManyReads else { return .read }
    guard startedBytes < bytesMax, let query = operation.query else { return nil }
    return mayJoin(query, false) ? .read : nil
  }

  // MARK: - Running

  private func position(ofRunning number: UInt64) -> Int {
    let position = Int(truncatingIfNeeded: number &- firstNumber)
    guard slots.indices.contains(position), case .running = slots[position].state else {
      preconditionFailure("an operation is answered once, after it was handed out")
    }
    return position
  }

  /// Returns whether a running read must go through the log.
  func isLogged(_ number: UInt64) -> Bool { slots[position(ofRunning: number)].lane == .loggedRead }

  /// Sets a running operation aside until ``resume()`` returns it. A logged read leaves the log.
  mutating func postpone(_ operation: ClientOperation, _ number: UInt64) {
    let position = position(ofRunning: number)
    slots[position].state = .postponed(operation)
    if slots[position].lane == .read { repeatedEnd = max(repeatedEnd, number + 1) }
    guard slots[position].lane == .loggedRead else { return }
    slots[position].lane = .retry
    running.count(.loggedRead, by: -1)
    running.count(.retry, by: 1)
  }

  /// Returns whether a read that has just ended must be postponed, because too many answers wait. Otherwise, sixteen long values
  /// could exceed the memory for clients. The reads after it are repeated too, so that none returns older data.
  func mustRepeat(_ number: UInt64) -> Bool {
    number > firstNumber && (answeredBytes >= Self.readAheadBytes || repeatedEnd > firstNumber)
  }

  /// Returns whether an earlier read is still running, for example because it waits for a tick. A linearizable read that has
  /// ended must then be repeated. Otherwise, it could return older data than the read before it.
  mutating func hasOvertakenRead(_ number: UInt64) -> Bool {
    firstRunningRead = max(firstRunningRead, firstNumber)
    while firstRunningRead < number {
      let position = Int(firstRunningRead - firstNumber)
      if slots[position].lane == .read, case .running = slots[position].state { return true }
      firstRunningRead += 1
    }
    return false
  }

  /// Returns whether a read that has failed in the log may run outside it.
  func mayRetry(_ number: UInt64) -> Bool { number >= firstToRetry }

  /// Returns the first request if it was postponed.
  mutating func resume() -> (UInt64, ClientOperation)? {
    guard !slots.isEmpty, case .postponed(let operation) = slots[0].state, running.admits(slots[0].lane)
    else { return nil }
    slots[0].state = .running
    return (firstNumber, operation)
  }

  /// Takes the answer to a running operation, and returns the arrival time of its request.
  ///
  /// - Parameter line: What to send instead of the answer's JSON.
  mutating func answer(_ number: UInt64, with answer: ClientAnswer, line: Bytes? = nil) -> UInt64 {
    let position = position(ofRunning: number)
    guard let template = slots[position].template else { preconditionFailure("only valid requests run") }
    let lane = slots[position].lane
    running.count(lane, by: -1)
    if position > 0, lane == .write || lane == .loggedRead, answer.counted.outcome != .notExecuted {
      // Earlier reads can no longer take place before this request.
      firstToRetry = max(firstToRetry, number)
    } else if lane == .retry, mayRetry(number), answer.counted.outcome != .ok {
      // Otherwise, a hundred reads would wait for their deadlines one after another.
      firstToRetry = firstNumber + UInt64(startedCount)
    }
    let bytes = answer.bytes
    if lane == .read { latestReadBytes = bytes }
    slots[position].answerBytes = bytes
    answeredBytes += bytes
    slots[position].state =
      template.kind == .watch || template.kind == .unwatch
      ? .changesWatch(answer) : .answered(line: line ?? Self.line(answer, for: template, bytes: bytes))
    return slots[position].arrivedAt
  }

  private static func line(_ answer: ClientAnswer, for template: JSONReplyContext, bytes: Int) -> Bytes {
    if case .written(.success(let outcome)) = answer, case .none = template.warning {
      switch (template.kind, outcome) {
      case (.put, .done): return putLine
      case (.delete, .done): return deleteLine
      default: break
      }
    }
    // The room for a long value is reserved once its escaped size is known.
    return line(capacity: min(bytes, longLineBytes) + 160) { $0.write(answer, for: template) }
  }

  /// The answers that all plain writes share.
  private static let putLine = line(capacity: 0) { $0.writeDone(.put) }
  private static let deleteLine = line(capacity: 0) { $0.writeDone(.delete) }

  private static func line(capacity: Int, _ write: (inout JSONWriter) -> Void) -> Bytes {
    var writer = JSONWriter(capacity: capacity)
    write(&writer)
    writer.bytes.append(UInt8(ascii: "\n"))
    return writer.bytes
  }

  /// Rejects a running operation.
  mutating func refuse(_ number: UInt64, _ refusal: RequestRefusal) {
    let position = position(ofRunning: number)
    let type = slots[position].template?.typeText ?? refusal.type
    running.count(slots[position].lane, by: -1)
    startedBytes -= slots[position].bytes
    slots[position] = Slot(state: .refused(RequestRefusal(refusal.code, refusal.message, type: type)))
  }

  // MARK: - Leaving

  /// Removes the first requests that have an answer, and returns their lines.
  ///
  /// - Parameter changeWatch: Starts or ends the watch of an answer, or returns the error to send instead.
  mutating func takeLines(unsentBytes: Int, changeWatch: (ClientAnswer) -> RequestRefusal?) -> Bytes {
    var (output, taken) = (Bytes(), 0)
    while taken < slots.count, unsentBytes + output.count < outputBytesMax,
      taken == 0 || slots[taken].answerBytes < Self.longLineBytes, let line = line(at: taken, changeWatch)
    {
      if taken == 0 { output = line } else { output += line }
      answeredBytes -= slots[taken].answerBytes
      startedBytes -= slots[taken].bytes
      taken += 1
    }
    guard taken > 0 else { return output }
    if taken == slots.count { slots.recycle(upTo: .max) } else { slots.removeFirst(taken) }
    firstNumber += UInt64(taken)
    startedCount = max(0, startedCount - taken)
    return output
  }

  private func line(at position: Int, _ changeWatch: (ClientAnswer) -> RequestRefusal?) -> Bytes? {
    switch slots[position].state {
    case .unread, .waiting, .running, .postponed: nil
    case .answered(let line): line
    case .refused(let refusal): refusal.line
    case .changesWatch(let answer):
      changeWatch(answer)?.line ?? slots[position].template.map { Self.line(answer, for: $0, bytes: 0) }
    }
  }
}
