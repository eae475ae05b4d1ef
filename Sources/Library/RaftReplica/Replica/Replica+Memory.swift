import RaftCore
import RaftStore
import RaftSystem
import RaftTransport

extension Replica {
  package var memory: ReplicaMemoryAccount { host.memory }

  /// The most that one command may take on the smallest member, and whether all members have reported theirs. It is nil
  /// without a budget. Use this on ``loop``.
  package var affordableCommandBytes: (least: Int, isComplete: Bool)? {
    guard let own = host.memory.commandBytesMax(of: host.identity), let running = host.running else {
      return nil
    }
    let others = running.driver.configuration.members.filter { $0.id != host.identity.node }
    let told = others.compactMap { host.measurements.health.peer($0.id)?.load?.commandBytesMax }
    return (told.reduce(own) { min($0, Int(clamping: $1)) }, told.count == others.count)
  }

  /// Rejects the large writes that meet a condition and aren't in the log yet. Use this on ``loop``.
  package func rejectLargeWrites(with reason: ReplicaError.Reason, where isDue: (Machine.Command) -> Bool) {
    guard host.running?.driver.hasLargeWrites == true else { return }
    _ = host.withDriver {
      $0.rejectLargeWrites(with: reason) { ($0 as? Machine.Command).map(isDue) ?? false }
    }
  }

  /// The memory by component. Use this on ``loop``.
  package var memoryUsage: MemoryUsage {
    var usage = MemoryUsage()
    if let budget = memory.budget { usage.measureProcess(in: budget) }
    (usage.requests, usage.replies) = memory.clients()
    usage.history = access.shortcuts?.historyBytes ?? 0
    guard let running = host.running else { return usage }
    if !running.driver.isMachineBusy { memory.cachedBytes = running.driver.freeApplier.state?.cachedBytes }
    if let cachedBytes = memory.cachedBytes {
      usage.caches = cachedBytes
      usage.writeBuffers = running.driver.writeBufferBytes
    } else {
      usage.data = dataSize.bytes
    }
    usage.log = Int(clamping: running.driver.withNode { $0.loadedBytes }) + running.driver.pendingWriteBytes
    for member in running.driver.configuration.members {
      usage.peers += host.transport.pendingBytes(to: member.id, class: .bulk)
    }
    return usage
  }
}
