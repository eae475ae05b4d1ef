import Synchronization

/// Memory that its owner can do without, such as a copy of the data that can be taken again.
package protocol SpareMemory: AnyObject, Sendable {
  /// Frees the memory, or starts to. Any thread may call this.
  func giveUp()
}

/// Owners of ``SpareMemory``, oldest first. The list doesn't keep them alive.
final class SpareList: Sendable {
  private struct Spare {
    weak var memory: (any SpareMemory)?
  }

  private let spares = Mutex<[Spare]>([])

  var isEmpty: Bool { spares.withLock { $0.isEmpty } }
  var all: [any SpareMemory] { spares.withLock { $0.compactMap(\.memory) } }

  func add(_ memory: any SpareMemory) {
    spares.withLock { $0 = $0.filter { $0.memory != nil } + [Spare(memory: memory)] }
  }

  func takeFirst() -> (any SpareMemory)? { spares.withLock { $0.isEmpty ? nil : $0.removeFirst() }?.memory }
}
