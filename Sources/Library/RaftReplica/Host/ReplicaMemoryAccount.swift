import RaftCore
import RaftSystem
import RaftTransport

/// A replica's part in the memory budget of its process. Use it on the replica's loop.
package final class ReplicaMemoryAccount {
  /// The budget. A simulation has its own or none, because its runs must not depend on the real process.
  package internal(set) var budget: MemoryBudget?
  /// Whether clients hold so much that all but short reads must wait for their turn.
  package var isTight = false
  /// Returns the memory of the clients' requests and replies.
  package var clients: () -> (requests: Int, replies: Int) = { (0, 0) }
  /// The caches of the stored state when the machine was last free; nil if the data is in memory. This is a copy, because a
  /// weak reference to the state would slow down every other reference to it.
  var cachedBytes: Int?

  init(on loop: EventLoop) { budget = loop.world == nil ? .shared : nil }

  /// Returns the most memory that one command may take on this node; nil without a budget.
  func commandBytesMax(of node: LocalIdentity) -> Int? {
    budget?.commandBytesMax(isDataInMemory: node.store == .memory || node.isLogStore)
  }
}
