import RaftCore
import RaftStore
import RaftSystem
import RaftTransport

/// A replica's part in the memory budget of its process. Use it on the replica's loop.
package final class ReplicaMemory {
  /// The budget; nil in a simulation, whose runs must not depend on the real process.
  package let budget: MemoryBudget?
  /// Whether clients hold so much that all but short reads must wait for their turn.
  package var isTight = false
  /// Returns the memory of the clients' requests and replies.
  package var clients: () -> (requests: Int, replies: Int) = { (0, 0) }
  /// The stored state when the machine was last free.
  weak var state: MachineState?

  init(on loop: EventLoop) { budget = loop.world == nil ? .shared : nil }
}

extension Replica {
  package var memory: ReplicaMemory { host.memory }

  /// The most that one command may take on the smallest member, and whether all members have reported theirs. It is nil
  /// without a budget. Use this on ``loop``.
  package var affordableCommandBytes: (least: Int, isComplete: Bool)? {
    guard let own = host.ownCommandBytesMax, let running = host.running else { return nil }
    let others = running.driver.configuration.members.filter { $0.id != host.identity.node }
    let told = others.compactMap { host.measurements.vitals.peer($0.id)?.load?.commandBytesMax }
    return (told.reduce(own) { min($0, Int(clamping: $1)) }, told.count == others.count)
  }

  /// The memory by component. Use this on ``loop``.
  package var memoryUsage: MemoryUsage {
    var usage = MemoryUsage()
    if let budget = memory.budget { usage.measureProcess(in: budget) }
    (usage.requests, usage.replies) = memory.clients()
    usage.history = access.shortcuts?.historyBytes ?? 0
    guard let running = host.running else { return usage }
    if !running.driver.isMachineBusy { memory.state = running.driver.freeApplier.state }
    if let state = memory.state {
      usage.caches = state.cachedBytes
      usage.writeBuffers = running.driver.core.disk.recentBytes + running.driver.core.disk.sealedBytes
    } else {
      usage.data = dataSize.bytes
    }
    usage.log = Int(clamping: running.driver.withNode { $0.loadedBytes }) + running.driver.core.writes.bytes
    usage.log += running.driver.core.largeWrites.race.bytes
    for member in running.driver.configuration.members {
      usage.peers += host.transport.pendingBytes(to: member.id, class: .bulk)
    }
    return usage
  }
}

extension ReplicaHost {
  var ownCommandBytesMax: Int? { memory.budget?.commandBytesMax(isDataInMemory: identity.store == .memory) }
}
