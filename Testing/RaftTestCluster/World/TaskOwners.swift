/// The process that each task works for, so that a pause of that process stops the task too.
///
/// A task belongs to the process whose loop has last woken it, and until then to that of the task that has created it.
/// Counter-example to counting only the tasks of `onEachNode`: a test holds its locks through clients, in a task group.
///
/// `@unchecked Sendable` because it is confined to the scheduler's thread.
final class TaskOwners: @unchecked Sendable {
  private struct ReadyJob: @unchecked Sendable {
    let job: UnownedJob
    let owner: SimulatedSystem?
    let isTask: Bool
  }

  /// The reason why a task has become ready.
  enum WakeUp { case start, sleepEnd, other }

  /// Is told of each task with a process that becomes ready, before the task goes on.
  var observer: ((SimulatedSystem, WakeUp) -> Void)?
  private var current: (owner: SimulatedSystem?, isLoop: Bool) = (nil, false)
  /// The owners by the description of a job, which has the task's ID. An address would be reused in a way that differs
  /// between runs. Only accessed by key, never iterated.
  private var owners: [String: SimulatedSystem?] = [:]

  /// Runs code of a process.
  func acting<Value>(for owner: SimulatedSystem?, asLoop isLoop: Bool = false, _ body: () -> Value) -> Value {
    let outer = exchange(&current, with: (owner, isLoop))
    defer { current = outer }
    return body()
  }

  /// Returns the action that runs a job which has become ready, or holds it while its process is suspended.
  func action(for job: UnownedJob, on scheduler: TaskScheduler) -> @Sendable () -> Void {
    let name = job.description
    // A job without an ID is that of an actor, which other processes may share.
    let isTask = !name.contains("nil")
    let isNew = owners[name] == nil
    if isTask, current.isLoop || isNew { owners[name] = .some(current.owner) }
    let owner = isTask ? owners[name] ?? nil : current.owner
    if isTask, let owner, owner.hasPower, let observer {
      observer(owner, current.isLoop ? .other : isNew ? .start : current.owner == nil ? .sleepEnd : .other)
    }
    let ready = ReadyJob(job: job, owner: owner, isTask: isTask)
    return { self.run(ready, on: scheduler) }
  }

  private func run(_ ready: ReadyJob, on scheduler: TaskScheduler) {
    if ready.isTask, let owner = ready.owner, owner.isSuspended {
      return owner.whenResumed { scheduler.post { self.run(ready, on: scheduler) } }
    }
    acting(for: ready.owner) { ready.job.runSynchronously(on: scheduler.asUnownedTaskExecutor()) }
  }
}
