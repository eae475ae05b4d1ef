import RaftCore
import RaftKVSupport
import RaftStore
import Synchronization

/// A node's store, in memory.
final class MemoryDevice: StateDevice {
  private let content = Mutex(MemoryBackend())
  /// The size of the values that were looked up, in bytes.
  let loadedBytes = Atomic(0)

  func get(_ key: Bytes) -> Bytes? {
    let value = content.withLock { $0.get(key) }
    loadedBytes.add(value?.count ?? 0, ordering: .relaxed)
    return value
  }

  func apply(_ batch: WriteBatch) { content.withLock { $0.apply(batch) } }
  func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes) -> Bool) {
    content.withLock { $0 }.scan(from: lower, to: upper, visit)
  }
  func flush() {}
  func view() -> any OrderedView { content.withLock { $0 } }
  var estimatedBytes: Int { content.withLock { $0.count == 0 ? 0 : 12_345 } }
}
