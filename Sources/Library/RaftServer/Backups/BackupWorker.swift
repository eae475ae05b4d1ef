import Dispatch
import RaftBackup
import RaftTransport

/// A simulated system in which a replica may make backups.
package protocol SimulatedBackupEnvironment: SimulatedLoopEnvironment {
  var backups: (any SimulatedBackupSystem)? { get }
}

/// A simulator's replacement for the destinations of backups, and for the threads that wait for them.
package protocol SimulatedBackupSystem: AnyObject {
  func openDestination(_ place: BackupLocation) throws(BackupError) -> any BackupStore
  /// Runs a job that may block, after the earlier jobs of the same worker.
  func run(on worker: BackupWorker, _ job: @escaping @Sendable () -> Void)
  /// Blocks the running job until the function that `begin` receives is called. Returns false if the process ends first.
  func block(_ begin: (_ resume: @escaping @Sendable () -> Void) -> Void) -> Bool
  /// Blocks the running job for a time.
  func pause(milliseconds: Int)
}

/// Runs the work with a backup destination off a replica's loop, one job at a time. A job blocks only in the
/// destination and in this class, so that a simulator can run it.
package final class BackupWorker: Sendable {
  private let loop: EventLoop
  private let label: String
  private let queue: DispatchQueue?

  /// - Parameter isInBackground: Whether the worker has a single job, which gets a thread with a low priority.
  init(label: String, beside loop: EventLoop, isInBackground: Bool = false) {
    (self.loop, self.label) = (loop, label)
    queue = isInBackground ? nil : DispatchQueue(label: label)
  }

  private var world: (any SimulatedBackupSystem)? { (loop.world as? any SimulatedBackupEnvironment)?.backups }

  func async(_ job: @escaping @Sendable () -> Void) {
    if let world { return world.run(on: self, job) }
    if let queue { queue.async(execute: job) } else { EventLoop.inBackground(label: label).async(job) }
  }

  // MARK: - Inside a job

  func open(_ place: String) throws(BackupError) -> any BackupStore {
    let address = try BackupLocation(place)
    if let world { return try world.openDestination(address) }
    return try address.open()
  }

  func pause(milliseconds: Int) {
    if let world { return world.pause(milliseconds: milliseconds) }
    _ = DispatchSemaphore(value: 0).wait(timeout: .now() + .milliseconds(milliseconds))
  }

  /// Runs a question on the loop, and waits for the answer that it passes to its argument.
  func ask<Value: Sendable>(
    _ question: @escaping @Sendable (@escaping (Result<Value, ReplicaError>) -> Void) -> Void
  ) -> Result<Value, ReplicaError> {
    let answer = BlockingReplyFuture<Value>()
    func send(then resume: @escaping @Sendable () -> Void) {
      loop.async {
        question { result in
          answer.give(result)
          resume()
        }
      }
    }
    if let world { return world.block(send) ? answer.wait() : .failure(.notExecuted(.stopping)) }
    send {}
    return answer.wait()
  }
}
