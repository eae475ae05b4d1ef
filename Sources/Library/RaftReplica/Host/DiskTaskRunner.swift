import RaftCore
import RaftStore

/// Passes the driver's tasks to the store, one at a time, except for those that run in the background.
///
/// It has the host itself, and not its ``HostComponentContext``, because each write's result passes here.
///
/// `@unchecked Sendable`: confined to the replica's loop.
final class DiskTaskRunner: @unchecked Sendable {
  private let disk: DiskQueue
  /// Whether the store is performing a task, or has queued one.
  private(set) var isBusy = false

  init(_ disk: DiskQueue) { self.disk = disk }

  /// Performs the next task on the loop. Returns whether there was one.
  func performNext(of running: DriverBox, for host: ReplicaHost) throws(StoreError) -> Bool {
    guard let task = running.driver.takePlannedTask(isDetached: false) else { return false }
    guard !task.isBulk else {
      beginBulk(task, for: host)
      return true
    }
    let result = try disk.perform(task)
    running.driver.didComplete(result)
    return true
  }

  /// Gives the store its next task if it is idle. Writes that arrive during a sync share the next one.
  func beginNext(for host: ReplicaHost) { while !isBusy, beginOne(for: host) {} }

  /// Returns whether there was a task.
  private func beginOne(for host: ReplicaHost) -> Bool {
    guard let task = host.running?.driver.takeDiskTask(isDetached: true) else { return false }
    guard !task.isBulk else {
      beginBulk(task, for: host)
      return true
    }
    isBusy = true
    disk.begin(task) { [weak host] result in
      guard let host else { return Self.abandon(result) }
      host.diskTasks.isBusy = false
      host.didPerform(result)
      host.checkInvariants()
    }
    return true
  }

  private func beginBulk(_ task: consuming DiskTask, for host: ReplicaHost) {
    disk.beginBulk(task, isAwaited: host.running?.driver.core.node.wantsSnapshot ?? false) {
      [weak host] result in
      guard let host else { return Self.abandon(result) }
      host.didPerform(result)
    }
  }

  static func abandon(_ result: consuming Result<DiskResult, StoreError>) {
    if case .success(let result) = consume result { result.abandon() }
  }
}
