import Dispatch
import RaftStore
import Synchronization

/// Looks twice a second whether a node's paths still lead to its files. It has its own queue, so no write waits for it, and a
/// file system that hangs blocks nothing else.
final class NeededFilesMonitor: Sendable {
  private let queue = DispatchQueue(label: "raftnode.files")
  private let isStopped = Atomic(false)

  /// Calls the handler once, on any thread, when a file is lost.
  func watch(_ files: NeededFiles, then handler: @escaping @Sendable (StoreError) -> Void) {
    queue.asyncAfter(deadline: .now() + .milliseconds(500)) { [weak self] in
      guard let self, !isStopped.load(ordering: .relaxed) else { return }
      if let loss = files.findLoss() { handler(loss) } else { watch(files, then: handler) }
    }
  }

  func stop() { isStopped.store(true, ordering: .relaxed) }
}
