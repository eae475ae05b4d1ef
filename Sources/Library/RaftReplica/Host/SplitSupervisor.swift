import RaftCore
import RaftTransport

/// The parent's side of a split. The leader takes each step as soon as ``SplitProgress`` allows it.
///
/// `@unchecked Sendable`: confined to the replica's loop.
final class SplitSupervisor: @unchecked Sendable {
  /// The time after which an unfinished split is a problem, in milliseconds.
  private static var slowMilliseconds: UInt64 { 5_000 }
  /// The time for which a contested split is a problem, in milliseconds.
  private static var contestedMilliseconds: UInt64 { 3_600_000 }

  private let context: HostComponentContext
  /// The committed record, and the time at which this node has learned of its latest step.
  private var known: (split: Split, since: UInt64)?
  /// The child that was last seen committed.
  private var committedChild: ClusterID?
  private var isLooking = false
  /// Whether this process has seen a forced abandonment. Otherwise, each restart would report an old dispute again.
  private var wasForced = false

  init(_ context: HostComponentContext) { self.context = context }

  /// Handles the committed configuration.
  func note(committed configuration: Configuration?) {
    guard let split = configuration?.sites.split, split != known?.split else { return }
    known = (split, context.loop.milliseconds)
    if split.phase == .forced { wasForced = true }
    lookSoon()
  }

  /// Handles a refused handshake. Returns whether it is that of a node that has left in the latest split.
  func note(_ refusal: Refusal, at address: String) -> Bool {
    guard let split = known?.split, split.phase != .taken,
      split.members.contains(where: { $0.address == address }),
      let standing = refusal.peer?.fork, case let child = split.fork.child,
      standing.forks.contains(where: { $0.child == child })
    else { return false }
    // A sealed node proves nothing: its site may still lack a majority, and the parent has the only usable copy.
    if !standing.isUnfinished || standing.latest.child != child { committedChild = child }
    lookSoon()
    return !split.includes(context.identity.node)
  }

  var problems: [Problem] {
    guard let (split, since) = known, !split.includes(context.identity.node) else { return [] }
    let age = context.loop.milliseconds - since
    if split.isOpen, age >= Self.slowMilliseconds { return [.unfinished(SplitStatus(split))] }
    let isNews = split.phase == .contested && wasForced && age < Self.contestedMilliseconds
    return isNews ? [.contested(SplitStatus(split))] : []
  }

  private func lookSoon() {
    guard !isLooking, !context.isStopped, let split = known?.split,
      split.isOpen || split.phase == .forced && committedChild == split.fork.child
    else { return }
    isLooking = true
    context.loop.schedule(after: UInt64(context.options.tickMilliseconds)) { [weak self] in
      self?.isLooking = false
      self?.look()
      self?.lookSoon()
    }
  }

  private func look() {
    guard !context.isStopped, let node = context.running?.driver.node, node.isLeader,
      let newest = node.configuration(at: node.lastEntry.index), newest.index <= node.commitIndex
    else { return }
    let informed = node.status.peers.filter {
      $0.matchIndex >= newest.index && node.term(at: $0.matchIndex) == node.term
    }
    let progress = SplitProgress(
      configuration: newest.configuration, informed: informed.map(\.id),
      isChildCommitted: committedChild == newest.configuration.sites.split?.fork.child)
    guard let step = progress.step else { return }
    // The next look repeats a change that is refused.
    _ = context.withDriver { driver in
      try? driver.changeConfiguration(step.changes, sites: step.policy, deadline: driver.deadline(in: nil))
    }
  }
}
