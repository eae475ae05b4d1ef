import Synchronization

/// Memory that its owner can do without, such as a copy of the data that can be taken again.
package protocol ReclaimableMemoryOwner: AnyObject, Sendable {
  /// Frees the memory, or starts to. Any thread may call this.
  func giveUp()
}

/// Owners of ``ReclaimableMemoryOwner``, oldest first. The list doesn't keep them alive.
final class ReclaimableMemoryList: Sendable {
  private struct WeakMemoryReference {
    weak var memory: (any ReclaimableMemoryOwner)?
  }

  private let spares = Mutex<[WeakMemoryReference]>([])

  var isEmpty: Bool { spares.withLock { $0.isEmpty } }
  var all: [any ReclaimableMemoryOwner] { spares.withLock { $0.compactMap(\.memory) } }

  func add(_ memory: any ReclaimableMemoryOwner) {
    spares.withLock { $0 = $0.filter { $0.memory != nil } + [WeakMemoryReference(memory: memory)] }
  }

  func takeFirst() -> (any ReclaimableMemoryOwner)? {
    spares.withLock { $0.isEmpty ? nil : $0.removeFirst() }?.memory
  }
}
