import Synchronization

/// Memory that its owner can do without, such as a copy of the data that can be taken again.
package protocol ReclaimableMemory: AnyObject, Sendable {
  /// Frees the memory, or starts to. Any thread may call this.
  func giveUp()
}

/// Owners of ``ReclaimableMemory``, oldest first. The list doesn't keep them alive.
final class ReclaimableMemoryList: Sendable {
  private struct Owner {
    weak var memory: (any ReclaimableMemory)?
  }

  private let spares = Mutex<[Owner]>([])

  var isEmpty: Bool { spares.withLock { $0.isEmpty } }
  var all: [any ReclaimableMemory] { spares.withLock { $0.compactMap(\.memory) } }

  func add(_ memory: any ReclaimableMemory) {
    spares.withLock { $0 = $0.filter { $0.memory != nil } + [Owner(memory: memory)] }
  }

  func takeFirst() -> (any ReclaimableMemory)? {
    spares.withLock { $0.isEmpty ? nil : $0.removeFirst() }?.memory
  }
}
