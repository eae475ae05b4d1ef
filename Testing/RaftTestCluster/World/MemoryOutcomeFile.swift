import RaftCore
import RaftReplica
import Synchronization

/// A file of recorded outcomes that keeps every write, as a real one does when only its process is killed.
final class MemoryOutcomeFile: ReplayCheckFile {
  private let contents = Mutex<Bytes>([])

  func read() -> Bytes { contents.withLock { $0 } }

  func write(_ bytes: Bytes, at offset: Int) -> Bool {
    contents.withLock { $0.replaceSubrange(min(offset, $0.count)..., with: bytes) }
    return true
  }

  func truncate(to count: Int) { contents.withLock { $0.removeLast(max($0.count - count, 0)) } }
}
