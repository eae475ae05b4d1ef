import RaftSystem
import Synchronization
import Testing

@Suite("The memory budget")
struct MemoryBudgetTests {
  /// A process of 1 GiB. Its scattered memory is free, but holds no large block.
  private final class Process: ReclaimableMemoryOwner {
    let mebibytes: Mutex<(large: Int, scattered: Int)>
    let measurements = Atomic(0)
    let requests = Atomic(0)

    init(large: Int, scattered: Int = 0) { mebibytes = Mutex((large, scattered)) }

    /// Returns a budget that finds all memory free once a condition holds.
    func budget(until isFreed: @escaping @Sendable (_ measurements: Int) -> Bool = { _ in false })
      -> MemoryBudget
    {
      MemoryBudget(bytes: 1 << 30) { [self] bytes, largeBytes in
        isFreed(measurements.add(1, ordering: .relaxed).newValue)
          || mebibytes.withLock { ($0.large + $0.scattered) << 20 >= bytes && $0.large << 20 >= largeBytes }
      }
    }

    var measurementCount: Int { measurements.load(ordering: .relaxed) }
    var requestCount: Int { requests.load(ordering: .relaxed) }

    func giveUp() {
      requests.add(1, ordering: .relaxed)
      mebibytes.withLock { $0.large += 500 }
    }
  }

  @Test("a command waits for memory only if other work may release some", arguments: [0, 8 << 20])
  func command(clientBytes: Int) {
    let process = Process(large: 1)
    let budget = process.budget { $0 >= 5 }
    budget.change(.clients, by: clientBytes)
    budget.draw(forCommand: 64 << 20, valueBytes: 64 << 20)
    #expect((process.measurementCount >= 5) == (clientBytes > 0))
    #expect(budget.commandBytes == 64 << 20)
    budget.endCommands()
    #expect(budget.commandBytes == 0)
  }

  @Test(
    "scattered memory serves short values, and a long one asks the last resort", arguments: [(1, 0), (40, 1)])
  func scattered(valueMebibytes: Int, expectedRequests: Int) {
    let process = Process(large: 30, scattered: 300)
    let budget = process.budget()
    budget.offer(asLastResort: process)
    budget.draw(forCommand: 40 << 20, valueBytes: valueMebibytes << 20)
    #expect(process.requestCount == expectedRequests)
  }

  @Test("a command cancels a scan only if it has no room", arguments: [1, 500])
  func cancelledScan(freeMebibytes: Int) {
    let scan = FrozenStateWork()
    let budget = Process(large: freeMebibytes).budget { _ in scan.isCancelled }
    budget.scanning(scan, bufferBytes: 5) {
      #expect(budget[.snapshots] == 5)
      budget.draw(forCommand: 64 << 20, valueBytes: 64 << 20)
    }
    #expect(scan.isCancelled == (freeMebibytes == 1) && budget[.snapshots] == 0)
  }

  @Test("memory that a read or a command has claimed isn't free for a request")
  func claims() {
    let budget = Process(large: 250).budget()
    func admitsRequest() -> Bool { budget.hasRoom(toGrow: 32 << 20, by: 128 << 20) }
    let read = FrozenStateWork()
    budget.reading(read) {
      #expect(admitsRequest())
      #expect(budget.draw(forRead: 64 << 20, valueBytes: 64 << 20))
    }
    #expect(!admitsRequest())
    budget.end(read)
    budget.draw(forCommand: 64 << 20, valueBytes: 64 << 20)
    #expect(!admitsRequest())
    budget.endCommands()
    #expect(admitsRequest())
  }

  @Test("a long read gives up without room, and returns what it has drawn")
  func read() {
    let process = Process(large: 500)
    let budget = process.budget()
    var results: [Bool] = []
    let read = FrozenStateWork()
    budget.reading(read) {
      results.append(budget.draw(forRead: 2 << 20, valueBytes: 2 << 20))
      #expect(budget[.reads] == 2 << 20 && budget.commandBytes == 0)
      process.mebibytes.withLock { $0.large = 1 }
      results.append(budget.draw(forRead: 4 << 20, valueBytes: 2 << 20))
    }
    budget.end(read)
    #expect(results == [true, false] && budget[.reads] == 0)
  }

  private static func drawsForLongValue(from budget: MemoryBudget) -> Bool {
    let read = FrozenStateWork()
    defer { budget.end(read) }
    var isGranted = false
    budget.reading(read) { isGranted = budget.draw(forRead: 2 << 20, valueBytes: 2 << 20) }
    return isGranted
  }

  @Test("a long read doesn't wait for another one that is still looking for room")
  func ungrantedClaim() {
    let process = Process(large: 1)
    let pending = Mutex<MemoryBudget?>(nil)
    let budget = process.budget { _ in
      // The second read runs while the first one is measuring.
      guard let budget = pending.withLock({ $0.take() }) else { return false }
      return !Self.drawsForLongValue(from: budget)
    }
    pending.withLock { $0 = budget }
    #expect(Self.drawsForLongValue(from: budget))
    // Alone, a read waits for a second, and measures at most every 5 ms.
    #expect(process.measurementCount < 300)
  }

  @Test(
    "beside unread replies, a long read waits for room, or until it is cancelled", arguments: [false, true])
  func waitingRead(isCancelled: Bool) {
    let read = FrozenStateWork()
    let process = Process(large: 200)
    let budget = process.budget { count in
      if count == 3, isCancelled { read.cancel() }
      return count == 3 && !isCancelled
    }
    budget.change(.replies, by: 300 << 20)
    var hasRun = false
    budget.reading(read) { hasRun = true }
    #expect(process.measurementCount == 3 && hasRun != isCancelled)
  }
}
