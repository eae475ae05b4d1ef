import Dispatch
import RaftCore
import RaftKVClient
import RaftKVMachine
import RaftReplica
import RaftSystem
import Synchronization

/// Decides when a node returns freed memory to the system. The allocator keeps it by itself, as long as one
/// block above it is in use.
///
/// Returning it holds up other threads, so it happens only if there may be much, or if the node is idle.
package struct MemoryReleasePolicy: Sendable {
  /// The least memory besides the data since the last return.
  private var lowestRest = 0
  private var progress: UInt64?
  private var idleLooks = 0
  /// Whether the last look found that the memory besides the data has grown.
  private var hasGrown = false

  private static let bytesMin = 32 << 20

  /// Returns whether it is time.
  ///
  /// - Parameters:
  ///   - resident: The memory of the process, in bytes.
  ///   - data: The part of it that the data uses.
  ///   - progress: A number that changes with every write.
  mutating func isDue(resident: Int, data: Int, progress: UInt64) -> Bool {
    idleLooks = progress == self.progress ? idleLooks + 1 : 0
    self.progress = progress
    let rest = resident - data
    lowestRest = min(lowestRest, rest)
    // Removed data may take a moment to be freed, so the next look tries again.
    let isRepeated = hasGrown
    hasGrown = rest - lowestRest >= max(Self.bytesMin, resident / 4)
    // Compacting the log frees memory without changing either number, some time after the last write.
    return hasGrown || isRepeated || (rest >= Self.bytesMin && [2, 15].contains(idleLooks))
  }

  mutating func didReturn(resident: Int, data: Int) { lowestRest = resident - data }

  /// Looks every two seconds, until the task is released. Call this on the replica's loop.
  package static func follow(_ replica: KeyValueReplica) -> ThrottledTask {
    let rule = Mutex(MemoryReleasePolicy())
    let queue = DispatchQueue(label: "raftnode.memory")
    return ThrottledTask(following: replica, period: 2_000) {
      let (status, resident) = (replica.currentStatus, ProcessResourceUsage.residentBytes)
      let (data, progress) = (
        status.storeName == .database ? 0 : status.dataBytes, status.appliedIndex.rawValue
      )
      guard rule.withLock({ $0.isDue(resident: resident, data: data, progress: progress) }) else { return }
      queue.async {
        SystemAllocator.returnFreed()
        let resident = ProcessResourceUsage.residentBytes
        rule.withLock { $0.didReturn(resident: resident, data: data) }
      }
    }
  }
}
