// Swift 6.3 offers the timers of `Task.sleep` to a task's executor, but only through an experimental interface. Other
// toolchains may lack it, and must still compile this module.
#if os(Linux) && compiler(<6.4)
@_spi(ExperimentalScheduling) import _Concurrency

extension TaskScheduler: SchedulingExecutor {
  package func enqueue<Real: Clock>(
    _ job: consuming ExecutorJob, after delay: Real.Duration, tolerance: Real.Duration?, clock: Real
  ) {
    add(RealSleep(timer: UnownedJob(job), duration: delay as? Duration ?? .zero))
  }
}
#endif

/// A task's sleep on a real clock, such as that of `Task.sleep`.
struct RealSleep: Sendable {
  /// The job that wakes the task, unless the sleep was cancelled. It must run once.
  let timer: UnownedJob
  let duration: Duration

  /// Lets the timer fire in real time.
  func leaveSimulation(of scheduler: TaskScheduler) {
    Task.detached {
      try? await Task.sleep(for: duration)
      scheduler.post { timer.runSynchronously(on: scheduler.asUnownedTaskExecutor()) }
    }
  }
}
