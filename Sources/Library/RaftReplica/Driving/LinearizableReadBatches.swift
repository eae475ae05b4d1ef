import RaftCore

/// The pending linearizable reads. All reads that arrive between two flushes share one read index.
struct LinearizableReadBatches: Sendable {
  private struct Batch: Sendable {
    /// The requests sent for this batch, the latest last. A response to an earlier one is just as good,
    /// because IDs never repeat. If only the latest counted, a network slower than ``answerTicks`` would
    /// never deliver a valid response.
    var ids: [ReadID]
    var reads: [WaitingRead]
    /// The times of the latest request and the first one.
    var askedAt: Ticks
    let firstAskedAt: Ticks
  }

  /// The number of ticks after which a request without a response is repeated with a new ID.
  static let answerTicks = 20
  /// The number of ticks to wait after a rejection, because the cluster is between two leaders.
  static let retryTicks = 1
  /// The maximum number of pending batches. Further reads share the next one.
  static let batchesMax = 8
  /// The maximum number of requests per batch that can still be answered.
  static let idsMax = 16

  private let boot: UInt64
  private var lastNumber: UInt64 = 0
  private var gathering: [WaitingRead] = []
  private var notBefore = Ticks.zero
  private var asked: [Batch] = []
  private var confirmed: [(readIndex: LogIndex, reads: [WaitingRead], askedAt: Ticks)] = []
  /// The reads that wait for the tick under way, and those that need a later one; see ``BoundedReadResult/needsTick``.
  private var awaitingTick: [WaitingRead] = []
  private var awaitingNextTick: [WaitingRead] = []
  private var isTickUnderWay = false
  private var seedCount: UInt64 = 0
  /// The number of pending reads.
  private(set) var count = 0
  /// The latest known time at which the current state included every acknowledged write. It is the time when
  /// this node requested the read index, because it doesn't know when the leader responded.
  var currentAsOf: Ticks?

  init(boot: UInt64) { self.boot = boot }

  /// Whether any reads are waiting only for the state machine.
  var hasConfirmed: Bool { !confirmed.isEmpty }

  mutating func add(_ read: WaitingRead) {
    count += 1
    gathering.append(read)
  }

  /// Returns the ID for a request to send now, or nil if there is none. Overdue requests come first, then the
  /// reads gathered since the last request.
  mutating func ask(now: Ticks) -> ReadID? {
    if let overdue = asked.firstIndex(where: { $0.askedAt + Self.answerTicks <= now }) {
      // The first request stays valid, however long its response waits behind entries.
      if asked[overdue].ids.count == Self.idsMax { asked[overdue].ids.remove(at: 1) }
      asked[overdue].askedAt = now
      asked[overdue].ids.append(nextID())
      return asked[overdue].ids.last
    }
    guard !gathering.isEmpty, now >= notBefore, asked.count < Self.batchesMax else { return nil }
    let id = nextID()
    asked.append(Batch(ids: [id], reads: gathering, askedAt: now, firstAskedAt: now))
    gathering = []
    return id
  }

  mutating func nextID() -> ReadID {
    lastNumber += 1
    return ReadID(boot: boot, number: lastNumber)
  }

  /// Handles a response. Ignores it if the batch already has one.
  mutating func settle(_ outcome: ReadOutcome, now: Ticks) {
    guard let position = asked.firstIndex(where: { $0.ids.contains(outcome.id) }) else { return }
    if let readIndex = outcome.readIndex {
      let batch = asked.remove(at: position)
      confirmed.append((readIndex, batch.reads, batch.firstAskedAt))
    } else if asked[position].ids.last == outcome.id {
      askAgain(asked.remove(at: position), notBefore: now + Self.retryTicks)
    }
  }

  /// Stops waiting for all responses, because the leader that received the requests is gone.
  mutating func leaderChanged(now: Ticks) {
    while !asked.isEmpty { askAgain(asked.removeFirst(), notBefore: now) }
  }

  private mutating func askAgain(_ batch: Batch, notBefore instant: Ticks) {
    gathering = batch.reads + gathering
    notBefore = instant
  }

  /// Removes and returns the reads whose deadline has passed.
  mutating func expire(at now: Ticks) -> [UInt64] { take { $0.deadline.ticks <= now } }

  /// Moves the deadlines that pause.
  mutating func pause(for ticks: Int) {
    func pause(_ reads: inout [WaitingRead]) {
      for place in reads.indices { reads[place].deadline.pause(for: ticks) }
    }
    pause(&gathering)
    pause(&awaitingTick)
    pause(&awaitingNextTick)
    for position in asked.indices { pause(&asked[position].reads) }
    for position in confirmed.indices { pause(&confirmed[position].reads) }
  }

  /// Removes and returns the reads with certain tickets.
  mutating func cancel(where isCancelled: (UInt64) -> Bool) -> [UInt64] { take { isCancelled($0.ticket) } }

  /// Removes and returns all reads.
  mutating func takeAll() -> [UInt64] { take { _ in true } }

  private mutating func take(_ isDue: (WaitingRead) -> Bool) -> [UInt64] {
    guard count > 0 else { return [] }
    var all = gathering + asked.flatMap(\.reads) + confirmed.flatMap(\.reads)
    all += awaitingTick + awaitingNextTick
    let due = all.filter(isDue).map(\.ticket)
    guard !due.isEmpty else { return [] }
    count -= due.count
    gathering.removeAll(where: isDue)
    awaitingTick.removeAll(where: isDue)
    awaitingNextTick.removeAll(where: isDue)
    for position in asked.indices { asked[position].reads.removeAll(where: isDue) }
    asked.removeAll { $0.reads.isEmpty }
    for position in confirmed.indices { confirmed[position].reads.removeAll(where: isDue) }
    confirmed.removeAll { $0.reads.isEmpty }
    return due
  }

  /// Passes on the reads that a state machine can answer once it reflects `index`.
  mutating func release(through index: LogIndex, to queue: inout ReadyReadQueue) {
    for batch in confirmed where batch.readIndex <= index {
      for read in batch.reads { queue.add(read) }
      count -= batch.reads.count
      currentAsOf = max(currentAsOf ?? batch.askedAt, batch.askedAt)
    }
    confirmed.removeAll { $0.readIndex <= index }
  }

  /// The latest time at which a request must be sent or repeated.
  var nextDeadline: Ticks? {
    let again = asked.first.map { $0.askedAt + Self.answerTicks }
    guard !gathering.isEmpty else { return again }
    return again.map { min($0, notBefore) } ?? notBefore
  }

  /// Returns a number that differs between reads, nodes and restarts.
  mutating func nextSeed() -> UInt64 {
    seedCount &+= 1
    return RandomSource.mix(boot &+ seedCount)
  }

  // MARK: - Waiting for the log's time

  var needsTick: Bool { !awaitingNextTick.isEmpty }

  /// Adds a read that needs a new tick. A tick under way won't do, because its time may precede the read.
  mutating func awaitTick(_ read: WaitingRead) {
    count += 1
    awaitingNextTick.append(read)
  }

  /// Returns whether the caller must propose a tick now, and call ``endTick()`` when it has ended.
  mutating func beginTick() -> Bool {
    guard needsTick, !isTickUnderWay else { return false }
    isTickUnderWay = true
    awaitingTick = exchange(&awaitingNextTick, with: [])
    return true
  }

  /// Removes and returns the reads that waited for the tick.
  mutating func endTick() -> [WaitingRead] {
    isTickUnderWay = false
    count -= awaitingTick.count
    return exchange(&awaitingTick, with: [])
  }
}
