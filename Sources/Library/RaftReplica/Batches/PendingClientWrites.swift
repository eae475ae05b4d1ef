import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// The writes of this node's clients on their way into the log, in the order of their arrival.
///
/// Each write is encoded immediately, into the batch that will become an entry. A batch stays here until this
/// node has applied it, or knows that no node ever will.
struct PendingClientWrites: Sendable {
  /// A batch and its operations.
  struct Batch: Sendable {
    struct Operation: Sendable {
      let ticket: UInt64
      var deadline: Deadline
      /// The offset at which its bytes end.
      let end: Int
      /// Whether the client has received a response or is gone.
      var isOver = false
    }

    var writer: ByteWriter
    var operations: [Operation] = []
    var number: UInt64 = 0
    /// The earliest deadline of any operation, or an earlier time.
    var firstDeadline = Ticks(.max)
    /// Whether any operation has ended without running.
    var hasEnded = false
    /// Whether the batch holds a part of a large command, and nothing else.
    var isPart = false

    /// The bytes that count towards the limit for waiting writes. Large commands have their own.
    var countedBytes: Int { isPart ? 0 : writer.count - WriteBatchFormat.headerBytes }
    /// Whether a client is waiting for any of the operations.
    var hasOpen: Bool { operations.contains { !$0.isOver } }

    init(capacity: Int) {
      writer = ByteWriter(capacity: capacity)
      writer.beginBatch()
    }

    /// Adds writes of a group, with consecutive tickets.
    ///
    /// - Parameter size: The size of their operations.
    mutating func append(
      _ positions: Range<Int>, of group: borrowing WriteGroup, bytes size: Int, ticket: UInt64,
      deadline: Deadline
    ) {
      var (end, ticket, added) = (writer.count, ticket, exchange(&operations, with: []))
      group.commands.bytes.withUnsafeBytes { commands in
        writer.bytes.append(upTo: size) { out in
          for position in positions {
            let command = UnsafeRawBufferPointer(rebasing: commands[group.range(at: position)])
            out.append(littleEndian: UInt32(command.count + 1))
            out.append(group.kind.rawValue)
            out.append(raw: command)
            end += WriteBatchFormat.unstampedBytes + command.count
            added.append(Operation(ticket: ticket, deadline: deadline, end: end))
            ticket &+= 1
          }
        }
      }
      (operations, firstDeadline) = (added, min(firstDeadline, deadline.ticks))
    }
  }

  /// The number of bytes, and of operations, from which a batch is full.
  private static let batchBytesMax = 64 << 10
  private static let batchOperationsMax = 4_096
  /// The number of bytes from which a batch no longer waits for more writes.
  private static let gatheredBytes = 16 << 10
  /// The maximum number of batches, and of bytes, that the leader may hold before this node has applied them.
  /// At least one batch is always sent.
  private static let inflightMax = 64
  static let inflightBytesMax = 8 << 20
  /// The same limit for this node. Everything in flight must fit into the queue of one connection.
  private let inflightBytes: Int

  /// The source of the batches being sent now.
  private(set) var source: BatchOriginID
  /// The index of the configuration that this node had applied when it sent the first batch of `source`.
  private(set) var since: LogIndex?
  /// The term in which the first batches were sent.
  private(set) var term = Term.zero
  private var batches: [Batch] = []
  /// An empty list with the storage of an earlier batch.
  private var spareOperations: [Batch.Operation] = []
  private var sentCount = 0
  private(set) var sentBytes = 0
  private var lastNumber: UInt64 = 0
  private var lastSent = Ticks.zero
  /// Whether batches have returned to the queue since the last ``expireSpared(at:)``.
  private(set) var hasTakenBack = false
  /// Whether callers that have just got their replies may be about to write again.
  var awaitsCallers = false
  /// The number of pending writes.
  private(set) var count = 0
  /// The total size of all batches in bytes.
  private(set) var bytes = 0

  init(node: NodeID, run: UInt64, queueBytes: Int) {
    source = BatchOriginID(node: node, run: run)
    inflightBytes = min(Self.inflightBytesMax, queueBytes / 4)
  }

  /// Whether any writes haven't been sent yet.
  var hasWaiting: Bool { batches.count > sentCount }
  /// Whether any sent batches haven't been applied yet.
  var hasSent: Bool { sentCount > 0 }

  // MARK: - Adding writes

  /// The result of adding a write.
  enum AddResult {
    case added
    /// Nothing was added, because the command can't be decoded.
    case unreadable
    /// Nothing was added, because this command doesn't fit into an entry.
    case large(ArraySlice<UInt8>)
  }

  /// Adds a write.
  ///
  /// - Parameters:
  ///   - bytesMax: The maximum size of its command in bytes.
  ///   - isReadable: Whether the encoded command can be decoded. Counter-example to assuming that: a command's
  ///     decoder rejects a value that its encoder writes. The entry is committed, and stops every replica for good.
  mutating func add(
    _ kind: OperationKind, _ stamp: SessionStamp, ticket: UInt64, deadline: Deadline, bytesMax: Int,
    isReadable: (ByteReader) -> Bool, _ command: (inout ByteWriter) -> Void
  ) -> AddResult {
    if !isLastOpen { beginBatch(capacity: 512) }
    let place = batches.count - 1
    let start = batches[place].writer.count
    let encoded = batches[place].writer.writeOperation(kind, stamp, command)
    let end = encoded.upperBound
    let fits = end - start - WriteBatchFormat.operationBytes <= bytesMax
    guard fits, kind != .command || isReadable(ByteReader(batches[place].writer.bytes, in: encoded)) else {
      // A large command keeps the buffer, and the batch gets a copy of the few bytes before it.
      let bytes = batches[place].writer.bytes
      batches[place].writer.bytes = Bytes(bytes[..<start])
      if batches[place].operations.isEmpty { batches.removeLast() }
      return fits ? .unreadable : .large(bytes[encoded])
    }
    batches[place].operations.append(.init(ticket: ticket, deadline: deadline, end: end))
    batches[place].firstDeadline = min(batches[place].firstDeadline, deadline.ticks)
    count += 1
    bytes += end - start
    // A large write gets its own batch.
    if end - start > Self.batchBytesMax, batches[place].operations.count > 1 { split(place, from: start) }
    return .added
  }

  /// Adds a write of a group, which must fit into an entry. The following ones go with it for as long as they fit into its batch and
  /// meet a condition.
  ///
  /// - Parameter mayFollow: Gets the position of a write, and the number and the size of those that go before it.
  /// - Returns: The position of the first write that it hasn't added.
  @inline(__always)
  mutating func add(
    _ group: borrowing WriteGroup, from first: Int, ticket: UInt64, deadline: Deadline,
    while mayFollow: (_ position: Int, _ count: Int, _ bytes: Int) -> Bool
  ) -> Int {
    let isOpen = isLastOpen && group.range(at: first).count <= Self.batchBytesMax
    let (start, known) =
      isOpen
      ? (batches[batches.count - 1].writer.count, batches[batches.count - 1].operations.count)
      : (WriteBatchFormat.headerBytes, 0)
    var (end, size) = (first + 1, group.range(at: first).count + WriteBatchFormat.unstampedBytes)
    while end < group.writes.count, start + size < Self.batchBytesMax,
      known + end - first < Self.batchOperationsMax,
      case let next = group.range(at: end).count, next <= Self.batchBytesMax,
      mayFollow(end, end - first, size)
    {
      (end, size) = (end + 1, size + next + WriteBatchFormat.unstampedBytes)
    }
    if !isOpen { beginBatch(capacity: start + size) }
    batches[batches.count - 1].append(first..<end, of: group, bytes: size, ticket: ticket, deadline: deadline)
    (count, bytes) = (count + end - first, bytes + size)
    return end
  }

  private mutating func beginBatch(capacity: Int) {
    var batch = Batch(capacity: capacity)
    swap(&batch.operations, &spareOperations)
    batches.append(batch)
  }

  /// Adds a part of a large command as a batch of its own.
  ///
  /// - Parameter write: The write if this is its last part. No client waits for any other.
  mutating func addPart(of write: LargeWriteSplitter.Write?, bytes: Int, _ body: (inout ByteWriter) -> Void) {
    var batch = Batch(capacity: WriteBatchFormat.headerBytes + 2 * WriteBatchFormat.operationBytes + bytes)
    batch.isPart = true
    let kind: OperationKind = write?.pieces.isKeyed == true ? .keyedPart : .part
    let end = batch.writer.writeOperation(kind, write?.stamp ?? .none, body).upperBound
    let deadline = write?.deadline ?? Deadline(ticks: Ticks(.max))
    batch.operations = [.init(ticket: write?.ticket ?? 0, deadline: deadline, end: end, isOver: write == nil)]
    batch.firstDeadline = deadline.ticks
    if write != nil { count += 1 }
    batches.append(batch)
  }

  /// The number of parts of large commands that haven't been applied yet.
  var partCount: Int { batches.count(where: \.isPart) }
  /// Whether a client waits for the last part of a large command.
  var hasOpenPart: Bool { batches.contains { $0.isPart && $0.hasOpen } }

  private var isLastOpen: Bool {
    let last = batches.count - 1
    return last >= sentCount && batches[last].writer.count < Self.batchBytesMax
      && batches[last].operations.count < Self.batchOperationsMax && !batches[last].isPart
  }

  /// Moves the last operation of a batch, which begins at `start`, into a new batch.
  private mutating func split(_ place: Int, from start: Int) {
    guard let last = batches[place].operations.popLast() else { return }
    var alone = Batch(capacity: WriteBatchFormat.headerBytes + last.end - start)
    alone.writer.writeRaw(batches[place].writer.bytes[start...])
    alone.operations = [.init(ticket: last.ticket, deadline: last.deadline, end: alone.writer.count)]
    alone.firstDeadline = last.deadline.ticks
    batches[place].writer.bytes.removeLast(last.end - start)
    batches.append(alone)
  }

  // MARK: - Sending batches

  /// Starts sending in `term`. Numbers start at 1 again.
  mutating func begin(_ term: Term, since index: LogIndex) {
    guard term != self.term || since == nil else { return }
    precondition(sentCount == 0, "what was sent in an earlier term is settled first")
    self.term = term
    if since == nil { since = index }
    lastNumber = 0
  }

  /// Returns whether the waiting writes should wait for more. They do so while the previous batch is in
  /// flight, but for at most one tick. If writes were sent one by one as they arrive, each would cost every
  /// node a message, a record, and a turn. They also wait while ``awaitsCallers``.
  func isGathering(at now: Ticks) -> Bool {
    (sentCount > 0 && lastSent == now || awaitsCallers) && batches.count == sentCount + 1
      && batches[sentCount].writer.count < Self.gatheredBytes
  }

  /// Prepares ``next``, the next batch to send. Call ``didSend(at:)`` once it is sent.
  ///
  /// - Returns: False if there is no batch, or if enough are in flight.
  mutating func prepare() -> Bool {
    guard sentCount < Self.inflightMax else { return false }
    while sentCount < batches.count {
      if batches[sentCount].hasEnded { removeEnded(at: sentCount) }
      guard !batches[sentCount].operations.isEmpty else {
        batches.remove(at: sentCount)
        continue
      }
      guard sentCount == 0 || sentBytes + batches[sentCount].writer.count <= inflightBytes else {
        return false
      }
      batches[sentCount].number = lastNumber + 1
      batches[sentCount].writer.bytes.nameBatch(source, number: lastNumber + 1)
      return true
    }
    return false
  }

  /// The batch that is ready to be sent.
  var next: Bytes { batches[sentCount].writer.bytes }

  /// Writes the time into the batch that is ready to be sent, in place.
  mutating func stampNext(_ time: UInt64) { batches[sentCount].writer.bytes.stampBatch(time: time) }

  /// Removes operations that have ended, because they must not run. Counter-example: while there is no
  /// leader, the deadline of a write passes, and its client learns that it wasn't executed. Then a leader is
  /// elected and receives the write.
  private mutating func removeEnded(at place: Int) {
    let former = batches[place]
    var rest = Batch(capacity: former.writer.count)
    var start = WriteBatchFormat.headerBytes
    for operation in former.operations {
      defer { start = operation.end }
      guard !operation.isOver else { continue }
      rest.writer.writeRaw(former.writer.bytes[start..<operation.end])
      rest.operations.append(
        .init(ticket: operation.ticket, deadline: operation.deadline, end: rest.writer.count))
      rest.firstDeadline = min(rest.firstDeadline, operation.deadline.ticks)
    }
    bytes -= former.countedBytes - rest.countedBytes
    batches[place] = rest
  }

  /// Records that ``next`` was sent, or appended to this node's own log.
  mutating func didSend(at now: Ticks) {
    lastSent = now
    sentBytes += batches[sentCount].writer.count
    sentCount += 1
    lastNumber += 1
  }

  /// The batches that were sent but not applied, in order.
  var sent: ArraySlice<Batch> { batches[..<sentCount] }

  /// Returns the sent batches to the queue, because they were not and will not be applied.
  mutating func takeBack() {
    sentCount = 0
    sentBytes = 0
    hasTakenBack = true
  }

  /// Switches to a new source, because batches of the current one may still reach a leader.
  mutating func rename() {
    source.run = source.run &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
    since = nil
  }

  // MARK: - Completing writes

  /// Returns whether an entry of `term` is the first of the sent batches.
  ///
  /// - Parameter lost: Receives the tickets of earlier batches, which the leader has ignored.
  mutating func isFirst(_ entry: Bytes, in term: Term, lost: inout [UInt64]) -> Bool {
    guard term == self.term, sentCount > 0, let number = entry.numberOfBatch(from: source) else {
      return false
    }
    while sentCount > 0, batches[0].number < number { lost += removeFirst() }
    return sentCount > 0 && batches[0].number == number
  }

  /// Records that the operation at `position` of the first batch has run. Returns its ticket, or nil if no
  /// client is waiting for it.
  mutating func end(_ position: Int) -> UInt64? {
    guard !batches.isEmpty, position < batches[0].operations.count,
      !batches[0].operations[position].isOver
    else { return nil }
    batches[0].operations[position].isOver = true
    count -= 1
    return batches[0].operations[position].ticket
  }

  /// Removes the first batch, which was sent. Returns the tickets of its pending operations.
  @discardableResult
  mutating func removeFirst() -> [UInt64] {
    var batch = batches.remove(at: 0)
    sentCount -= 1
    sentBytes -= batch.writer.count
    bytes -= batch.countedBytes
    var open: [UInt64] = []
    swap(&batch.operations, &spareOperations)
    while let operation = spareOperations.popLast() { if !operation.isOver { open.append(operation.ticket) } }
    open.reverse()
    count -= open.count
    return open
  }

  /// Removes all sent batches. Returns the tickets of their pending operations.
  mutating func removeSent() -> [UInt64] {
    var open: [UInt64] = []
    while sentCount > 0 { open += removeFirst() }
    return open
  }

  /// A write that ended without being applied here.
  struct AbandonedWrite {
    let ticket: UInt64
    /// Whether a leader may have received it.
    let isSent: Bool
  }

  /// Ends the writes whose deadline has passed.
  mutating func expire(at now: Ticks) -> [AbandonedWrite] {
    guard batches.contains(where: { $0.firstDeadline <= now }) else { return [] }
    let sent = end(in: 0..<sentCount) { $0.deadline.ticks <= now && !$0.deadline.sparesSent }
    return sent + end(in: sentCount..<batches.count) { $0.deadline.ticks <= now }
  }

  /// Ends the writes that have outlived their deadline only because a former leader had them. They must not go to the next one.
  mutating func expireSpared(at now: Ticks) -> [AbandonedWrite] {
    hasTakenBack = false
    return end(in: sentCount..<batches.count) { $0.deadline.ticks <= now && $0.deadline.sparesSent }
  }

  /// Moves the deadlines that pause.
  mutating func pause(for ticks: Int) {
    for place in batches.indices {
      for position in batches[place].operations.indices {
        batches[place].operations[position].deadline.pause(for: ticks)
      }
    }
  }

  /// Ends the writes with certain tickets.
  mutating func cancel(where isCancelled: (UInt64) -> Bool) -> [AbandonedWrite] {
    end(in: batches.indices) { isCancelled($0.ticket) }
  }

  /// Ends the writes that have been sent.
  mutating func endSent() -> [AbandonedWrite] { end(in: 0..<sentCount) { _ in true } }

  /// Ends the writes that haven't been sent.
  mutating func endWaiting() -> [AbandonedWrite] { end(in: sentCount..<batches.count) { _ in true } }

  private mutating func end(in places: Range<Int>, where isDue: (Batch.Operation) -> Bool) -> [AbandonedWrite]
  {
    var ended: [AbandonedWrite] = []
    for place in places {
      var first = Ticks(.max)
      for position in batches[place].operations.indices {
        let operation = batches[place].operations[position]
        guard !operation.isOver else { continue }
        guard isDue(operation) else {
          first = min(first, operation.deadline.ticks)
          continue
        }
        batches[place].operations[position].isOver = true
        batches[place].hasEnded = true
        ended.append(AbandonedWrite(ticket: operation.ticket, isSent: place < sentCount))
      }
      batches[place].firstDeadline = first
    }
    count -= ended.count
    // Remove unsent batches in which everything has ended. Counter-example to keeping them until the next
    // leader receives the rest: if there is no leader, ended writes fill up the memory for writes.
    for place in places.reversed()
    where place >= sentCount && batches[place].hasEnded && !batches[place].hasOpen {
      bytes -= batches.remove(at: place).countedBytes
    }
    return ended
  }
}
