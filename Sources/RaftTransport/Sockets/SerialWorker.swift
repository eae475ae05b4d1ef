import Dispatch
import RaftSystem
import Synchronization

/// Runs jobs one after the other, on a thread of its own. Unlike with a queue of libdispatch, the caller that finds it
/// idle may run the job itself, and keeps the order all the same.
package final class SerialWorker: Sendable {
  package typealias Job = @Sendable () -> Void

  private struct Jobs {
    var waiting: [Job] = []
    /// Whether a thread runs the jobs, or has promised to.
    var isClaimed = false
    var hasThread = false
  }

  let label: String
  package let givesWay: Bool
  private let isShallow: Bool
  private let jobs = Mutex(Jobs())
  private let alarm = DispatchSemaphore(value: 0)

  /// Creates a worker whose thread starts when it is needed, and appears as `label` in a debugger.
  ///
  /// - Parameters:
  ///   - givesWay: Whether other threads run first when processors are scarce.
  ///   - isShallow: Whether a small stack is enough.
  package init(label: String, givesWay: Bool = false, isShallow: Bool = false) {
    (self.label, self.givesWay, self.isShallow) = (label, givesWay, isShallow)
  }

  deinit { alarm.signal() }

  /// Runs `body` after all earlier jobs, and waits for its result.
  package func run<Value>(_ body: @escaping () -> Value) -> Value {
    let blockingCall = BlockingCrossThreadCall<Value, Never>(body)
    if add({ blockingCall.run() }) { runFirst(in: nil) }
    return blockingCall.wait()
  }

  /// Adds a job, which keeps the worker alive. If that was idle, this returns true, and the caller must then call
  /// ``wake(in:)`` or ``runFirst(in:)``.
  func add(_ job: @escaping Job) -> Bool {
    jobs.withLock { jobs in
      jobs.waiting.append { withExtendedLifetime(self, job) }
      return !exchange(&jobs.isClaimed, with: true)
    }
  }

  /// Runs the first job on the calling thread, and leaves any others to the worker's.
  func runFirst(in world: (any SimulatedLoopEnvironment)?) {
    if runNext() { wake(in: world) }
  }

  /// Leaves the jobs to the worker's thread, or to the world that simulates it.
  func wake(in world: (any SimulatedLoopEnvironment)?) {
    if let world { return world.offload(to: label, firstJob(in: world)) }
    alarm.signal()
    if jobs.withLock({ exchange(&$0.hasThread, with: true) }) { return }
    SystemThread.startOrBorrow(label: label, isShallow: isShallow) { [weak self, alarm, label, givesWay] in
      SystemThread.name(label)
      if givesWay { SystemThread.giveWayOnWaking() }
      SystemThread.surviveFileSizeLimit()
      while true {
        alarm.wait()
        guard let self else { return }
        while runNext() {}
      }
    }
  }

  /// Runs one job. Returns whether there are more; if not, the worker is idle.
  private func runNext() -> Bool {
    let job = jobs.withLock { $0.waiting.removeFirst() }
    job()
    return jobs.withLock { jobs in
      jobs.isClaimed = !jobs.waiting.isEmpty
      return jobs.isClaimed
    }
  }
}

extension SerialWorker {
  /// The duty to run the first job. If a simulation ends and drops it, the jobs are dropped too. Otherwise, they would keep
  /// their worker and its owner alive for good.
  private final class DroppedJobsGuard: Sendable {
    let worker: SerialWorker
    let isUsed = Atomic(false)

    init(_ worker: SerialWorker) { self.worker = worker }

    deinit {
      if !isUsed.load(ordering: .relaxed) { _ = worker.jobs.withLock { exchange(&$0, with: Jobs()) } }
    }
  }

  /// Returns a call of ``runFirst(in:)`` that a world makes later, or never.
  func firstJob(in world: (any SimulatedLoopEnvironment)?) -> Job {
    let claim = DroppedJobsGuard(self)
    return {
      claim.isUsed.store(true, ordering: .relaxed)
      claim.worker.runFirst(in: world)
    }
  }
}

extension SystemThread {
  /// Runs `body` on a new thread. If the system has none left, one of libdispatch's existing threads may become free.
  static func startOrBorrow(label: String, isShallow: Bool = false, _ body: @escaping @Sendable () -> Void) {
    if !start(isShallow: isShallow, body) { DispatchQueue(label: label).async(execute: body) }
  }
}
