import RaftSystem
import RaftTransport

/// Resets the connections whose unsent output takes the memory that the node needs.
///
/// That output is in the kernel, so no account of ``ClientMemory`` has it, but a control group is charged for it.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class SocketMemoryShedder: ReclaimableMemoryOwner, @unchecked Sendable {
  private let budget: MemoryBudget
  private let allowance: ResidentMemoryAllowance
  private let loop: EventLoop
  private weak var memory: ClientMemory?
  /// The unsent bytes beyond which a client lags. Only a listener can have that many.
  private let laggingBytes: Int
  /// The size of the budget, or the limit at the last look if that has since been lowered.
  private var limitBytes: Int

  /// Returns nil if the budget doesn't measure a real process.
  init?(of memory: ClientMemory, within budget: MemoryBudget?, on loop: EventLoop, unsentBytesMax: Int) {
    guard let budget, let allowance = budget.allowance else { return nil }
    (self.memory, self.budget, self.allowance, self.loop) = (memory, budget, allowance, loop)
    (laggingBytes, limitBytes) = (2 * unsentBytesMax, budget.bytes)
    budget.offer(asLastResort: self)
  }

  /// The traffic after which to ``look()`` again, in bytes. A timer would be too late, because one turn of the loop can send a
  /// message to hundreds of subscribers.
  var stepBytes: Int { min(limitBytes / 64, 64 << 20) }

  func giveUp() { loop.async { [self] in look() } }

  /// If memory is short, resets the clients with the most unsent output, until the others have a sixteenth of the limit.
  func look() {
    let sockets = allowance.measureSockets()
    limitBytes = min(budget.bytes, sockets.limitBytes)
    let shareBytes = limitBytes / 16
    loop.orphanedBytesMax = nil
    guard sockets.bytes > 2 * shareBytes, !budget.hasPlenty, let memory else { return }
    // A client that merely receives a long reply stays for as long as the process can.
    let bytesMin = budget.isCritical ? 0 : laggingBytes
    // Otherwise, each wave of clients that are closed for not reading would leave another share in the kernel, out of reach.
    loop.orphanedBytesMax = bytesMin
    let clients = memory.holders.compactMap { $0 as? BaseClientHandler }
      .map { (client: $0, bytes: $0.connection.unsentBytes) }.filter { $0.bytes > bytesMin }
    var total = clients.reduce(0) { $0 + $1.bytes }
    for (client, bytes) in clients.sorted(by: { $0.bytes > $1.bytes }) where total > shareBytes {
      client.resetForMemory()
      total -= bytes
    }
  }
}
