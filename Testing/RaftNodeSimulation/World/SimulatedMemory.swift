import RaftKV
import RaftKVMachine
import RaftServer
import RaftSystem

/// The memory of a simulated process. It adds up the data, the snapshots and what clients hold. It has no allocator, and a
/// snapshot shares nothing with the data.
struct SimulatedMemory {
  /// `@unchecked Sendable` because a simulation runs on one thread.
  private final class Gauge: @unchecked Sendable {
    var usedBytes: () -> Int = { 0 }
  }

  let budget: MemoryBudget
  private let gauge: Gauge

  init(bytes: Int) {
    let gauge = Gauge()
    self.gauge = gauge
    budget = MemoryBudget(bytes: bytes) { bytes - gauge.usedBytes() >= max($0, $1) }
  }

  /// Counts the memory of a replica from now on.
  func measure(_ replica: KeyValueReplica, holdsData: Bool) {
    gauge.usedBytes = { [weak replica, unowned budget] in
      guard let replica else { return 0 }
      let (requests, replies) = replica.memory.clients()
      return (holdsData ? replica.dataSize.bytes : 0) + budget[.snapshots] + requests + replies
    }
  }
}
