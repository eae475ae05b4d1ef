import RaftCore
import RaftStore
import Synchronization

/// A device for a stored state that keeps it in memory.
final class MemoryDevice: StateDevice {
  private let content = Mutex(MemoryBackend())

  func get(_ key: Bytes) -> Bytes? { content.withLock { $0.get(key) } }
  func apply(_ batch: WriteBatch) { content.withLock { $0.apply(batch) } }
  func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes) -> Bool) {
    content.withLock { $0 }.scan(from: lower, to: upper, visit)
  }
  func flush() {}
  func view() -> any OrderedView { content.withLock { $0 } }
}
