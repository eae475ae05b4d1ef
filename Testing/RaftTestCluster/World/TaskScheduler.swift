import RaftSystem
import Synchronization

/// Runs Swift tasks and the events of a timeline on one thread. Time passes only while no task can run.
///
/// `@unchecked Sendable` because other threads use only `inbox` and the atomics.
package final class TaskScheduler: TaskExecutor, @unchecked Sendable {
  private struct Inbox {
    var jobs: [@Sendable () -> Void] = []
    var hasThread = false
    /// Whether tasks have gone on without end, and so never run again.
    var isAbandoned = false
  }

  let timeline = SimulationTimeline()
  /// Receives the reason why the run can't go on. Time passes by itself for as long as this is set.
  var whenBroken: ((String) -> Void)?
  /// Receives the duration of a sleep on a real clock that has outlasted its time in the simulation.
  var whenRealSleepIsDue: ((Duration) -> Void)?
  /// The delays of tasks; nil if each resumes at once.
  var delays: TaskDelays?
  /// The processes of the tasks; nil unless processes may be suspended.
  var owners: TaskOwners?
  /// The number of jobs and events so far.
  let steps = Atomic(0)
  private let inbox = Mutex(Inbox())
  private let thread = Atomic<UInt>(0)
  /// The number of times that tasks have made others ready since the last event.
  private var rounds = 0
  private var lastJobTime: UInt64 = 0
  /// The number of times that tasks have become ready, and the events that wait for a higher number.
  private var wakeUps = 0
  private var countdowns: [(wakeUps: Int, action: () -> Void)] = []
  private var isWakingPromptly = false
  private var realSleeps: [(number: Int, sleep: RealSleep)] = []
  private var lastSleepNumber = 0

  private static let roundsMax = 200_000
  /// The time in which the last timers of stopped nodes fire.
  private static let afterglow = UInt64.milliseconds(3_000)

  var isCurrent: Bool { thread.load(ordering: .relaxed) == SystemThread.current }
  var isAbandoned: Bool { inbox.withLock { $0.isAbandoned } }

  package func enqueue(_ job: consuming ExecutorJob) {
    let job = UnownedJob(job)
    var run: @Sendable () -> Void = { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    guard isCurrent else { return postFromOutside(run) }
    guard !isWakingPromptly else { return post(run) }
    if let owners { run = owners.action(for: job, on: self) }
    wakeUps += 1
    while let due = countdowns.firstIndex(where: { $0.wakeUps <= wakeUps }) {
      timeline.after(0, countdowns.remove(at: due).action)
    }
    if let delay = delays?.next() { timeline.after(delay) { [run] in self.post(run) } } else { post(run) }
  }

  /// Runs code of a process, or of none. The tasks that it creates belong to that process.
  func acting<Value>(for owner: SimulatedSystem?, asLoop isLoop: Bool = false, _ body: () -> Value) -> Value {
    owners?.acting(for: owner, asLoop: isLoop, body) ?? body()
  }

  /// Runs `body`. The tasks that it wakes aren't the application's, so they are neither delayed nor counted.
  func wakePromptly(_ body: () -> Void) {
    isWakingPromptly = true
    body()
    isWakingPromptly = false
  }

  /// Runs `action` as an event, once tasks have become ready a number of times.
  func after(wakeUps count: Int, _ action: @escaping () -> Void) {
    countdowns.append((wakeUps + count, action))
  }

  /// Takes over a sleep on a real clock. It is a mistake only if it isn't cancelled in time, as a timeout usually is.
  func add(_ sleep: RealSleep) {
    guard isCurrent, whenRealSleepIsDue != nil else { return sleep.leaveSimulation(of: self) }
    lastSleepNumber += 1
    realSleeps.append((lastSleepNumber, sleep))
    // The duration lacks the few real microseconds since the call.
    timeline.after(sleep.duration.wholeNanoseconds / 1_000_000 * 1_000_000) { [number = lastSleepNumber] in
      self.endRealSleep(number)
    }
  }

  /// Ends all sleeps on a real clock, as if they were due.
  func endRealSleeps() { for (number, _) in realSleeps { endRealSleep(number) } }

  private func endRealSleep(_ number: Int) {
    guard let report = whenRealSleepIsDue,
      let position = realSleeps.firstIndex(where: { $0.number == number })
    else { return }
    let sleep = realSleeps.remove(at: position).sleep
    let before = wakeUps
    // The timer is a task that prefers no executor. Under this one, it would move to another thread, and race with the test.
    sleep.timer.runSynchronously(on: globalConcurrentExecutor.asUnownedTaskExecutor())
    if wakeUps > before { report(sleep.duration) }
  }

  /// Runs `body` at once. If the caller is on another thread, that breaks the run, and `body` runs later.
  func perform(_ body: @escaping @Sendable () -> Void) {
    if isCurrent { body() } else { postFromOutside(body) }
  }

  /// Runs `job` after all earlier ones. After the run, that takes a new thread, so that a late call gets its error.
  func post(_ job: @escaping @Sendable () -> Void) {
    let needsThread = inbox.withLock { inbox in
      guard !inbox.isAbandoned else { return false }
      inbox.jobs.append(job)
      return !exchange(&inbox.hasThread, with: true)
    }
    guard needsThread else { return }
    let isStarted = SystemThread.start { self.run() }
    precondition(isStarted, "the system has no thread left for a test cluster")
  }

  func abandon() { inbox.withLock { $0.isAbandoned = true } }

  private func postFromOutside(_ job: @escaping @Sendable () -> Void) {
    post {
      self.whenBroken?(
        "work outside the simulation has used the cluster or woken one of its tasks, so the seed wouldn't repeat "
          + "the run. Sleep on cluster.clock instead of with Task.sleep, replace Task { } by a child task or "
          + "Task(executorPreference: cluster.executor), and avoid the main actor and real I/O")
      job()
    }
  }

  private func run() {
    SystemThread.name("raftnode.test")
    repeat {
      thread.store(SystemThread.current, ordering: .relaxed)
      while step() {}
      timeline.end()
      for (_, sleep) in exchange(&realSleeps, with: []) { sleep.leaveSimulation(of: self) }
      thread.store(0, ordering: .relaxed)
    } while keepsThread()
  }

  private func keepsThread() -> Bool {
    inbox.withLock { inbox in
      inbox.hasThread = !inbox.jobs.isEmpty && !inbox.isAbandoned
      return inbox.hasThread
    }
  }

  /// Runs the waiting jobs, or else the next event. Returns false if nothing is left to do.
  private func step() -> Bool {
    guard let jobs = inbox.withLock({ $0.isAbandoned ? nil : exchange(&$0.jobs, with: []) }) else {
      return false
    }
    steps.add(1, ordering: .relaxed)
    guard !jobs.isEmpty else {
      guard whenBroken != nil else { return timeline.runNext(until: lastJobTime + Self.afterglow) }
      rounds = 0
      return timeline.runNext(until: .max)
    }
    for job in jobs { job() }
    (rounds, lastJobTime) = (rounds + 1, timeline.now)
    if rounds > Self.roundsMax {
      abandon()
      whenBroken?(
        "a task runs on and on without waiting, so no time can pass. Let its loop sleep on cluster.clock")
    }
    return true
  }
}
