import Synchronization

/// Memory that its owner can do without, such as a copy of the data that can be taken again.
package protocol SpareMemory: AnyObject, Sendable {
  /// Frees the memory. Any thread may call this.
  func giveUp()
}

/// The memory of a process, which all of its replicas share.
///
/// Free memory is measured, not added up, so the budget also covers RocksDB, the allocator and the embedding program. A
/// committed command can't be rejected, so it comes first. Large requests and long reads start only if there is plenty of
/// room, or one at a time, and give way when such a command needs their memory. Any thread may use this object.
package final class MemoryBudget: Sendable {
  /// A use of memory that its owner reports.
  package enum Use: Int, CaseIterable, Sendable {
    /// The memory that closing the connections of large clients would free, and their replies alone.
    case clients, replies
    /// The data that long reads have collected so far.
    case reads
    /// The snapshots that are in memory.
    case snapshots
  }

  /// The part of the budget that one long read holds.
  private final class Read: Sendable {
    let bytes = Atomic(0)
  }

  private struct Spare {
    weak var memory: (any SpareMemory)?
  }

  package static let shared = MemoryBudget(of: MemoryLimit())
  private static let currentRead = TaskLocal<Read?>(wrappedValue: nil)
  /// The longest times for which a running read and a committed command wait for memory, in milliseconds.
  private static var readWaitMax: Int { 1_000 }
  package static var commandWaitMax: Int { 3_000 }
  /// The same for a command while clients are receiving long replies, which no error can replace any more. It is below the
  /// time after which the state machine counts as stalled.
  package static var commandWaitMaxForReplies: Int { 8_000 }

  /// The size of the budget.
  package let bytes: Int
  private let isFree: @Sendable (Int) -> Bool
  private let used = Mutex([Int](repeating: 0, count: Use.allCases.count))
  private let command = Atomic(0)
  /// The time at which the running command began to wait; 0 if it hasn't.
  private let commandWaitStart = Atomic(0)
  private let waitingCommands = Atomic(0)
  private let waitingReads = Atomic(0)
  private let runningReads = Atomic(0)
  /// The most that a read has taken at once, which is about the size of the longest value.
  private let longestStep = Atomic(0)
  private let scans = Atomic(0)
  private let spares = Mutex<[Spare]>([])

  /// - Parameter isFree: Returns whether the process can take so many more bytes.
  package init(bytes: Int, isFree: @escaping @Sendable (Int) -> Bool) {
    (self.bytes, self.isFree) = (bytes, isFree)
  }

  private convenience init(of limit: MemoryLimit) {
    let gauge = FreeMemory(below: limit)
    self.init(bytes: limit.bytes) { gauge.covers($0) }
  }

  // MARK: - Free memory

  /// Whether a large request or read may start beside others. That leaves room for a large command.
  package var hasPlenty: Bool { isFree(plentyBytes) }

  private var plentyBytes: Int { min(bytes / 8 * 3, 768 << 20) }

  /// Whether the process is about to exceed its limit.
  package var isExhausted: Bool { !isFree(min(bytes / 16, 128 << 20)) }

  /// Whether ``SpareMemory`` must give up instead of growing.
  package var needsSpareMemory: Bool { commandWait != nil || isExhausted }

  /// Returns whether work that holds some bytes may go on. Its next allocation can be a few times as large.
  package func hasRoom(toGrow held: Int) -> Bool {
    isFree(min(bytes / 6, 256 << 20, 16 << 20 + 4 * min(held, bytes)))
  }

  /// Returns the most that one command may take. The rest is for the log, caches, buffers and clients, and in an in-memory
  /// store also for the data and a snapshot of it.
  package func commandBytesMax(isDataInMemory: Bool) -> Int {
    max((bytes >> 20 - 128) * (isDataInMemory ? 3 : 5) / 7, 16) << 20
  }

  // MARK: - Uses

  package subscript(use: Use) -> Int { used.withLock { $0[use.rawValue] } }

  package func change(_ use: Use, by bytes: Int) { used.withLock { $0[use.rawValue] += bytes } }

  /// The memory that the running command has taken.
  package var commandBytes: Int { command.load(ordering: .relaxed) }

  /// The time for which a committed command has waited for memory, in milliseconds; nil if none waits.
  package var commandWait: Int? {
    guard waitingCommands.load(ordering: .relaxed) > 0 else { return nil }
    return SystemClock.milliseconds - commandWaitStart.load(ordering: .relaxed)
  }

  package var hasWaitingReads: Bool { waitingReads.load(ordering: .relaxed) > 0 }

  /// Runs a scan of a frozen state, which keeps every value in memory that is replaced meanwhile.
  package func scanning<Result>(_ body: () -> Result) -> Result {
    scans.add(1, ordering: .relaxed)
    defer { scans.subtract(1, ordering: .relaxed) }
    return body()
  }

  /// Lets a committed command take some memory if waiting hasn't made room. The oldest offer goes first.
  package func offer(_ memory: any SpareMemory) {
    spares.withLock { $0 = $0.filter { $0.memory != nil } + [Spare(memory: memory)] }
  }

  // MARK: - Commands and reads

  /// Notes the memory that a committed command holds, and waits briefly if it has no room to grow.
  package func draw(forCommand held: Int) {
    command.store(held, ordering: .relaxed)
    if !hasRoom(toGrow: held) { awaitRoom(forCommandOf: held) }
  }

  /// Does the same for the read on this thread.
  ///
  /// - Returns: False if a long read has to give up. Other reads run on the loop, so they neither wait nor fail.
  package func draw(forRead held: Int) -> Bool {
    guard let read = Self.currentRead.get() else { return true }
    let step = held - read.bytes.exchange(held, ordering: .relaxed)
    change(.reads, by: step)
    longestStep.max(step, ordering: .relaxed)
    let end = SystemClock.milliseconds + Self.readWaitMax
    while !hasRoom(toGrow: held) {
      guard commandWait == nil, SystemClock.milliseconds < end else { return false }
      usleep(5_000)
    }
    return true
  }

  /// Notes that the state machine has paused, so that the memory of its commands counts elsewhere.
  package func endCommands() {
    guard commandBytes != 0 else { return }
    command.store(0, ordering: .relaxed)
    commandWaitStart.store(0, ordering: .relaxed)
  }

  private func awaitRoom(forCommandOf held: Int) {
    _ = commandWaitStart.compareExchange(expected: 0, desired: SystemClock.milliseconds, ordering: .relaxed)
    waitingCommands.add(1, ordering: .relaxed)
    defer { waitingCommands.subtract(1, ordering: .relaxed) }
    while mayBeFreedSoon, commandWait ?? 0 < Self.commandWaitMax, !hasRoom(toGrow: held) {
      // The loop goes on receiving entries during the wait.
      takeSpares(while: { isExhausted })
      usleep(5_000)
    }
    takeSpares(while: { !hasRoom(toGrow: held) })
    while self[.replies] >= 1 << 20, commandWait ?? 0 < Self.commandWaitMaxForReplies, !hasRoom(toGrow: held)
    {
      usleep(5_000)
    }
  }

  private func takeSpares(while isShort: () -> Bool) {
    while spares.withLock({ !$0.isEmpty }), isShort() {
      spares.withLock { $0.isEmpty ? nil : $0.removeFirst() }?.memory?.giveUp()
    }
  }

  /// Whether other work holds memory that it releases without the state machine.
  private var mayBeFreedSoon: Bool {
    scans.load(ordering: .relaxed) > 0 || self[.clients] + self[.reads] + self[.snapshots] >= 1 << 20
  }

  /// Runs a long read on this thread once it may start, or once nobody wants it.
  package func reading(while isWanted: () -> Bool, _ body: () -> Void) {
    waitingReads.add(1, ordering: .relaxed)
    while !beginRead(isForced: !isWanted()) { usleep(5_000) }
    waitingReads.subtract(1, ordering: .relaxed)
    let read = Read()
    Self.currentRead.withValue(read, operation: body)
    change(.reads, by: -read.bytes.load(ordering: .relaxed))
    runningReads.subtract(1, ordering: .relaxed)
  }

  /// One read may run even without plenty of room. Otherwise, a node whose data fills most of it would answer none.
  private func beginRead(isForced: Bool) -> Bool {
    // A value is loaded and copied before its read can draw for it, and the loop may do the same for another client.
    let loadBytes = 2 * longestStep.load(ordering: .relaxed)
    if isForced || isFree(max(plentyBytes, 16 << 20 + 3 * loadBytes)) {
      runningReads.add(1, ordering: .relaxed)
      return true
    }
    guard commandWait == nil, self[.replies] < bytes / 16 || isFree(max(bytes / 4, 16 << 20 + 2 * loadBytes))
    else { return false }
    return runningReads.compareExchange(expected: 0, desired: 1, ordering: .relaxed).exchanged
  }
}
