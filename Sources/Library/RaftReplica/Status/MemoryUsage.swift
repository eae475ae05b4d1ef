import RaftSystem
import Synchronization

/// The memory of a node's process by component, in bytes. A value that two components share counts in both.
package struct MemoryUsage: Sendable {
  /// The size of the budget; nil if there is none.
  package private(set) var limit: Int?
  package var data = 0
  package var caches = 0
  package var writeBuffers = 0
  package var log = 0
  package var peers = 0
  package var requests = 0
  package var replies = 0
  package var commands = 0
  package var snapshots = 0
  package var history = 0
  private var code = 0
  private var free = 0
  private var resident = 0

  /// The names under which `INFO` and the metrics report the components. The last one is the rest of the resident memory.
  package var components: [(String, Int)] {
    let known = [
      ("data", data), ("caches", caches), ("write_buffers", writeBuffers), ("log", log), ("peers", peers),
      ("requests", requests), ("replies", replies), ("commands", commands), ("snapshots", snapshots),
      ("history", history), ("code", code), ("allocator", free),
    ]
    return known + [("other", max(resident - known.reduce(0) { $0 + $1.1 }, 0))]
  }

  /// Adds the components that belong to the whole process.
  mutating func measureProcess(in budget: MemoryBudget) {
    limit = budget.bytes
    (commands, snapshots) = (budget.commandBytes + budget[.reads], budget[.snapshots])
    guard let sizes = ProcessResourceUsage.memory else { return }
    (resident, code) = (sizes.resident, sizes.files)
    free = Self.freeBytes(among: sizes.resident - sizes.files)
  }

  private static let lastFree = Mutex((bytes: 0, next: 0))

  /// Returns the resident memory that the allocator holds for reuse. Finding it blocks every allocation, so it takes at most
  /// a hundredth of the time.
  private static func freeBytes(among anonymous: Int) -> Int {
    guard anonymous <= SystemAllocator.walkedBytesMax else { return 0 }
    return lastFree.withLock { last in
      let begin = SystemClock.milliseconds
      guard begin >= last.next, let heap = SystemAllocator.heap else { return last.bytes }
      last = (max(anonymous - heap.usedBytes, 0), begin + 100 * (SystemClock.milliseconds - begin))
      return last.bytes
    }
  }
}
