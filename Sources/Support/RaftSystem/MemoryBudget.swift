import Synchronization

/// The memory of a process, which all of its replicas share.
///
/// Free memory is measured, not added up, so the budget also covers RocksDB, the allocator and the embedding program. A
/// committed command can't be rejected, so it comes first. Large requests and long reads start only if there is plenty of
/// room, or one at a time, and give way when such a command needs their memory.
///
/// Work *claims* the copies of a long value before it allocates them. Otherwise, three threads would measure the same free
/// memory, and each take it. Any thread may use this object.
package final class MemoryBudget: Sendable {
  /// A use of memory that its owner reports.
  package enum Category: Int, CaseIterable, Sendable {
    /// The memory that closing the connections of large clients would free, and their replies alone.
    case clients, replies
    /// The data that long reads have collected so far.
    case reads
    /// The snapshots that are in memory, and the write buffers that scans keep alive.
    case snapshots
  }

  package static let shared = MemoryBudget(of: MemoryLimit())
  private static let currentRead = TaskLocal<FrozenStateWork?>(wrappedValue: nil)
  /// The size from which a value needs a claim.
  private static var claimedBytesMin: Int { 2 << 20 }
  /// The time that other work gets to end by itself before it is cancelled, and then to free its memory, in milliseconds.
  private static var grace: Int { 250 }
  /// The time for which a running read waits for memory while no other work holds any that it will free, in milliseconds.
  private static var readGrace: Int { 1_000 }
  /// The longest time for which a committed command waits for memory, in milliseconds.
  package static var commandWaitMax: Int { 3_000 }
  /// The same for a command that would crash, or while clients are receiving long replies, which no error can replace any
  /// more. It is below the time after which the state machine counts as stalled.
  package static var commandWaitMaxForReplies: Int { 8_000 }

  /// The size of the budget.
  package let bytes: Int
  /// The source of the limit and of the kernel's charges as they are now; nil if the budget doesn't measure this process.
  package let allowance: ResidentMemoryAllowance?
  private let gauge: @Sendable (_ bytes: Int, _ largeBytes: Int) -> Bool
  private let used = Mutex([Int](repeating: 0, count: Category.allCases.count))
  private let command = Atomic(0)
  private let commandClaim = Atomic(0)
  /// The time for which the running command has waited so far, in milliseconds.
  private let commandWaited = Atomic(0)
  private let waitingCommands = Atomic(0)
  private let waitingReads = Atomic(0)
  /// The size of the longest value that any work has drawn for.
  private let longestValue = Atomic(0)
  /// The time at which work was last cancelled, in milliseconds.
  private let lastShedding = Atomic(Int.min / 2)
  private let frozen = Mutex<[(work: FrozenStateWork, loadsValues: Bool)]>([])
  private let spares = ReclaimableMemoryList()
  private let lastResorts = ReclaimableMemoryList()

  /// - Parameter gauge: Returns whether the process can take so many more bytes, and so many as large blocks.
  package init(
    bytes: Int, allowance: ResidentMemoryAllowance? = nil,
    gauge: @escaping @Sendable (_ bytes: Int, _ largeBytes: Int) -> Bool
  ) {
    self.bytes = bytes
    self.allowance = allowance
    self.gauge = gauge
  }

  private convenience init(of limit: MemoryLimit) {
    let allowance = ResidentMemoryAllowance(below: limit)
    let free = AvailableMemoryProbe(dataBytes: limit.dataBytes, allowance)
    self.init(bytes: limit.bytes, allowance: allowance) { free.covers($0, largeBytes: $1) }
  }

  // MARK: - Free memory

  private func isFree(_ wanted: Int) -> Bool { gauge(wanted, 0) }

  /// The sum of the claims of commands and reads.
  private var claimedBytes: Int {
    frozen.withLock { $0.reduce(0) { $0 + $1.work.claimedBytes.load(ordering: .relaxed) } }
      + commandClaim.load(ordering: .relaxed)
  }

  /// Whether some work will return a claim. That of a waiting read doesn't count, or two reads without room would wait for
  /// each other.
  private var hasGrantedClaims: Bool {
    commandClaim.load(ordering: .relaxed) > 0
      || frozen.withLock { $0.contains { $0.work.hasGrantedClaim.load(ordering: .relaxed) } }
  }

  /// Returns the size of the large blocks that must be available for all claims and a further one.
  private func largeBytes(adding claim: Int = 0) -> Int {
    let claims = claimedBytes + claim
    guard claims > 0 else { return 0 }
    let loads = frozen.withLock { $0.count(where: \.loadsValues) } * longestValue.load(ordering: .relaxed)
    return claims + loads + min(bytes / 32, 64 << 20)
  }

  private static func claim(copies: Int, of valueBytes: Int) -> Int {
    valueBytes < claimedBytesMin ? 0 : copies * valueBytes
  }

  /// Whether a large request or read may start beside others. That leaves room for a large command.
  package var hasPlenty: Bool { isFree(min(bytes / 8 * 3, 768 << 20)) }

  /// Whether the process is about to exceed its limit.
  package var isExhausted: Bool { !isFree(min(bytes / 16, 128 << 20)) }

  /// Whether the next allocation of a command or read would probably fail.
  package var isCritical: Bool { isExhausted || !gauge(0, largeBytes()) }

  /// Whether ``ReclaimableMemoryOwner`` must give up instead of growing.
  package var needsSpareMemory: Bool { commandWait != nil || isExhausted }

  /// Returns whether work that holds some bytes may go on. Its next allocation can be a few times as large.
  ///
  /// - Parameter blockBytes: The size of the large blocks that it needs without a claim.
  package func hasRoom(toGrow held: Int, by blockBytes: Int = 0) -> Bool {
    gauge(min(bytes / 6, 256 << 20, 16 << 20 + 4 * min(held, bytes)), largeBytes(adding: blockBytes))
  }

  /// Returns the limit, and how much of it is used, if the process can't take so many more bytes even after a wait.
  ///
  /// Unlike the other questions, it leaves out the pages of files, because the kernel drops those before it kills.
  package func shortage(of wanted: Int, largeBytes: Int) -> (limit: MemoryLimit, usedBytes: Int)? {
    guard !gauge(wanted, largeBytes), !mayBeFreedSoon, let allowance, let sizes = ProcessResourceUsage.memory
    else { return nil }
    let limit = allowance.limit
    if let dataBytes = limit.dataBytes, dataBytes - sizes.data < wanted { return (limit, sizes.data) }
    let free = allowance.bytes - (sizes.resident - sizes.files)
    return free < wanted ? (limit, limit.residentBytes - free) : nil
  }

  /// Returns the most that one command may take. The rest is for the log, caches, buffers and clients, and in an in-memory
  /// store also for the data. Snapshots give way to a command. It is never less than two copies of a request of an eighth of
  /// the budget, which release 0.6 accepted.
  package func commandBytesMax(isDataInMemory: Bool) -> Int {
    max((bytes >> 20 - 128) * (isDataInMemory ? 4 : 5) / 7, bytes >> 22, 16) << 20
  }

  // MARK: - Uses

  package subscript(use: Category) -> Int { used.withLock { $0[use.rawValue] } }

  package func change(_ use: Category, by bytes: Int) { used.withLock { $0[use.rawValue] += bytes } }

  /// The memory that the running command has taken.
  package var commandBytes: Int { command.load(ordering: .relaxed) }

  /// The time for which a committed command has waited for memory, in milliseconds; nil if none waits.
  package var commandWait: Int? {
    waitingCommands.load(ordering: .relaxed) > 0 ? commandWaited.load(ordering: .relaxed) : nil
  }

  package var hasWaitingReads: Bool { waitingReads.load(ordering: .relaxed) > 0 }

  /// Lets a committed command take some memory once, if waiting hasn't made room. The oldest offer goes first.
  package func offer(_ memory: any ReclaimableMemoryOwner) { spares.add(memory) }

  /// Lets a committed command ask for some memory whenever it would otherwise crash.
  package func offer(asLastResort memory: any ReclaimableMemoryOwner) { lastResorts.add(memory) }

  // MARK: - Committed commands

  /// Notes the memory that a committed command holds, and waits if it has no room to grow.
  ///
  /// - Parameter valueBytes: The size of the value that it is about to load or copy.
  package func draw(forCommand held: Int, valueBytes: Int) {
    command.store(held, ordering: .relaxed)
    commandClaim.store(Self.claim(copies: 2, of: valueBytes), ordering: .relaxed)
    longestValue.max(valueBytes, ordering: .relaxed)
    if !hasRoom(toGrow: held) { awaitRoom(forCommandOf: held) }
  }

  /// Notes that the state machine has paused, so that the memory of its commands counts elsewhere.
  package func endCommands() {
    guard commandBytes != 0 else { return }
    command.store(0, ordering: .relaxed)
    commandClaim.store(0, ordering: .relaxed)
    commandWaited.store(0, ordering: .relaxed)
  }

  private func awaitRoom(forCommandOf held: Int) {
    let start = SystemClock.milliseconds - commandWaited.load(ordering: .relaxed)
    waitingCommands.add(1, ordering: .relaxed)
    defer { waitingCommands.subtract(1, ordering: .relaxed) }
    repeat {
      let now = SystemClock.milliseconds
      let waited = now - start
      commandWaited.store(waited, ordering: .relaxed)
      let isCritical = waited >= Self.grace || !mayBeFreedSoon ? self.isCritical : isExhausted
      if isCritical || waited >= Self.commandWaitMax, !spares.isEmpty {
        spares.takeFirst()?.giveUp()
        continue
      }
      if isCritical { shedWork(at: now) }
      let isLong = isCritical || self[.replies] >= 1 << 20
      let waitMax = isLong ? Self.commandWaitMaxForReplies : Self.commandWaitMax
      guard mayBeFreedSoon && waited < waitMax || now < lastShedding.load(ordering: .relaxed) + Self.grace
      else { return }
      usleep(5_000)
    } while !hasRoom(toGrow: held)
  }

  /// Cancels all work that can be repeated. The last resorts need the loop, and so a wait. They are asked at most once a
  /// second, or that wait would stall a process whose memory is always short.
  private func shedWork(at now: Int) {
    for (work, _) in frozen.withLock({ $0 }) { work.cancel() }
    guard now >= lastShedding.load(ordering: .relaxed) + 1_000, !lastResorts.isEmpty else { return }
    lastShedding.store(now, ordering: .relaxed)
    for memory in lastResorts.all { memory.giveUp() }
  }

  /// Whether other work holds memory that it releases without the state machine.
  private var mayBeFreedSoon: Bool {
    frozen.withLock { !$0.isEmpty } || self[.clients] + self[.snapshots] >= 1 << 20
  }

  // MARK: - Work on frozen states

  /// Runs a scan of a frozen state on this thread.
  ///
  /// - Parameter bufferBytes: The size of the write buffers that it keeps alive; nil if the state is in memory. A scan of the
  ///   disk loads each value without a claim, so all other work leaves room for one.
  package func scanning<Result>(_ work: FrozenStateWork, bufferBytes: Int?, _ body: () -> Result) -> Result {
    change(.snapshots, by: bufferBytes ?? 0)
    defer { change(.snapshots, by: -(bufferBytes ?? 0)) }
    frozen.withLock { $0.append((work, loadsValues: bufferBytes != nil)) }
    defer { end(work) }
    return body()
  }

  /// Runs a long read on this thread once unread replies leave room for another one. It doesn't run if it is cancelled first.
  ///
  /// Call ``end(_:)`` once its answer is encoded, which the read's last claim also covers.
  package func reading(_ read: FrozenStateWork, _ body: () -> Void) {
    frozen.withLock { $0.append((read, loadsValues: false)) }
    wait(as: read) { self[.replies] < bytes / 16 || isFree(min(bytes / 4, 768 << 20)) }
    if !read.isCancelled { Self.currentRead.withValue(read, operation: body) }
  }

  /// Returns the memory that some work has drawn or claimed.
  package func end(_ work: FrozenStateWork) {
    frozen.withLock { $0.removeAll { $0.work === work } }
    change(.reads, by: -work.heldBytes.load(ordering: .relaxed))
  }

  /// Notes the memory that the read on this thread holds, and waits if it has no room to grow.
  ///
  /// - Returns: False if a long read has to give up. Other reads run on the loop, so they neither wait nor fail.
  package func draw(forRead held: Int, valueBytes: Int) -> Bool {
    guard let read = Self.currentRead.get() else { return true }
    let former = read.heldBytes.load(ordering: .relaxed)
    longestValue.max(valueBytes, ordering: .relaxed)
    var end = SystemClock.milliseconds + Self.readGrace
    let claim = Self.claim(copies: 3, of: valueBytes)
    var isGranted = false
    read.hasGrantedClaim.store(false, ordering: .relaxed)
    wait(as: read) {
      // The claim precedes the measurement, so that two threads can't overlook each other.
      read.claimedBytes.store(claim, ordering: .relaxed)
      isGranted = hasRoom(toGrow: held)
      if isGranted { return true }
      read.claimedBytes.store(0, ordering: .relaxed)
      let now = SystemClock.milliseconds
      if hasGrantedClaims || self[.replies] >= 1 << 20 {
        end = max(end, min(now + Self.readGrace, read.deadline))
      }
      return now >= end || former > 0 && commandWait != nil
    }
    guard isGranted else { return false }
    read.hasGrantedClaim.store(claim > 0, ordering: .relaxed)
    read.heldBytes.store(held, ordering: .relaxed)
    change(.reads, by: held - former)
    return true
  }

  private func wait(as read: FrozenStateWork, until isOver: () -> Bool) {
    guard !read.isCancelled, !isOver() else { return }
    waitingReads.add(1, ordering: .relaxed)
    defer { waitingReads.subtract(1, ordering: .relaxed) }
    repeat { usleep(5_000) } while !read.isCancelled && !isOver()
  }
}
