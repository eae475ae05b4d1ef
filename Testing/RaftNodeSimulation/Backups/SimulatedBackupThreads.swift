import RaftBackup
import RaftServer

/// The threads with which one process reaches its backup destinations.
///
/// `@unchecked Sendable` because only one thread of a simulation runs at a time.
final class SimulatedBackupThreads: SimulatedBackupSystem, @unchecked Sendable {
  let host: Int
  /// Whether the process has ended. Its jobs then fail at every step, until their threads end too.
  private(set) var hasEnded = false
  private let stage: BackupRunContext
  /// The unfinished jobs. Only the first of each worker has begun.
  private var jobs: [(worker: BackupWorker, job: BlockingJob)] = []
  private var running: BlockingJob?

  init(host: Int, on stage: BackupRunContext) { (self.host, self.stage) = (host, stage) }

  func openDestination(_ place: BackupLocation) throws(BackupError) -> any BackupStore {
    guard let destination = stage.destination(at: place.description) else {
      throw BackupError("\(place) does not exist")
    }
    let store = DestinationConnection(to: destination, by: self, on: stage)
    guard let bug = stage.bug else { return store }
    return BuggyBackupStore(bug, around: store, on: stage)
  }

  func run(on worker: BackupWorker, _ work: @escaping @Sendable () -> Void) {
    guard !hasEnded else { return }
    let job = BlockingJob(work)
    if !jobs.contains(where: { $0.worker === worker }) { resumeSoon(job) }
    jobs.append((worker, job))
  }

  func block(_ begin: (_ resume: @escaping @Sendable () -> Void) -> Void) -> Bool {
    guard let job = running else { preconditionFailure("a node's loop waits for a backup destination") }
    guard !hasEnded else { return false }
    begin { [self] in resumeSoon(job) }
    job.suspend()
    return !hasEnded
  }

  func pause(milliseconds: Int) { _ = block { stage.timeline.after(.milliseconds(milliseconds), $0) } }

  func note(_ line: String) { stage.timeline.note("node \(host): \(line)") }

  func end() {
    hasEnded = true
    for (_, job) in jobs { resumeSoon(job) }
  }

  private func resumeSoon(_ job: BlockingJob) {
    stage.timeline.after(0) { [self] in
      guard !job.isDone else { return }
      running = job
      job.resume()
      running = nil
      guard job.isDone, let position = jobs.firstIndex(where: { $0.job === job }) else { return }
      let worker = jobs.remove(at: position).worker
      if let next = jobs.first(where: { $0.worker === worker }) { resumeSoon(next.job) }
    }
  }
}
