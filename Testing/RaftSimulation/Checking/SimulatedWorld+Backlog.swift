import RaftCore
import RaftReplica

// Checks on nodes that apply entries before their own disks have them.

extension SimulatedWorld {
  /// Checks that a node keeps the entries that it still has to write, and that a leader limits them.
  /// Both are tried on a copy of the node, so the run itself isn't affected.
  func inspectBacklogs() {
    for node in nodes {
      guard var core = node.process?.driver.node, core.durableIndex >= core.baseIndex,
        core.appliedIndex > core.durableIndex
      else { continue }
      let unwritten = core.entries(after: core.durableIndex, through: core.commitIndex) ?? []
      let bytes = unwritten.reduce(0) { $0 + Int($1.bytes) }
      if bytes > options.raft.unappliedBytesMax, (try? core.append([0], bytes: 1)) != nil {
        report("backlog", "\(node.address) accepts a batch while \(bytes) bytes wait for its disk")
      }
      if core.compact(through: core.appliedIndex) > core.durableIndex {
        report("backlog", "\(node.address) can compact entries that it hasn't written")
      }
    }
  }

  /// Checks that a node whose snapshot isn't written yet counts no entries as durable, because its disk has only the
  /// log that the snapshot replaces. Also checks, on a copy of the node, that it releases no entries for applying.
  func inspectInstalling(at slot: Int) {
    guard let process = nodes[slot].process, process.driver.withNode({ $0.isInstallDue }) else { return }
    var core = process.driver.node
    if core.durableIndex > .zero {
      report("backlog", "\(nodes[slot].address) counts entries of a replaced log as durable")
    }
    if core.takeCommitted(bytesMax: options.applyBytesMax, aheadOfDisk: true) != nil {
      report("backlog", "\(nodes[slot].address) releases entries while it installs a snapshot")
    }
  }

  /// Checks that log writes don't keep a node from storing its state. Otherwise, its log would grow for as
  /// long as the load lasts.
  func inspectTask(named name: String, at slot: Int) {
    guard let process = nodes[slot].process, let applied = nodes[slot].glance?.appliedIndex else { return }
    if name == "flush" || name == "save" { process.watch.storedAt = applied }
    if name == "install" { process.watch.storedAt = nil }
    let isDue = (process.watch.storedAt ?? applied).distance(to: applied) >= options.snapshotEntries
    process.watch.overtakingWrites = name == "persist" && isDue ? process.watch.overtakingWrites + 1 : 0
    if process.watch.overtakingWrites > Self.overtakingWritesMax {
      report("backlog", "\(nodes[slot].address) keeps writing its log, and doesn't store its state")
    }
  }

  /// The number of log writes that may overtake the state. The disk's queue holds up to three tasks, and the
  /// state may have to wait for the previous flush, for the log, and for the end of an entry.
  private static var overtakingWritesMax: Int { 12 }
}
