import DequeModule
import RaftCore
import RaftServer
import RaftTransport

/// Applies the limit on the data to a node's clients. Without eviction, it says when writes are rejected. With
/// eviction, it holds back writes that outrun it. Writes also wait for the room of removed collections.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class DataLimiter: @unchecked Sendable {
  /// The minimum interval for looking at the settings, in milliseconds.
  private static let period: UInt64 = 50
  /// The time after which a write no longer waits for evictions, in milliseconds.
  private static let patience: UInt64 = 1_000
  /// The time after which a write that waits for the room of removed collections is rejected, in milliseconds.
  private static let reclaimingPatience: UInt64 = 5_000

  private let evictor = Evictor()
  private weak var replica: KeyValueReplica?
  private var task: PacedTask?
  private var waiting: Deque<(since: UInt64, write: () -> Void)> = []

  /// Connects to a replica. Only the first call has an effect, because there is only one replica.
  func attach(to replica: KeyValueReplica) {
    guard self.replica == nil else { return }
    self.replica = replica
    evictor.attach(to: replica)
    evictor.afterRound = { [weak self] in self?.release() }
    evictor.refresh()
    task = PacedTask(following: replica, period: Self.period) { [weak self] in self?.look() }
  }

  /// Returns the settings that this node has applied by now.
  @discardableResult
  func currentSettings() -> ClusterSettings {
    evictor.refresh()
    return evictor.settings
  }

  private func look() {
    guard let replica else { return }
    evictor.refresh()
    if evictor.isStuck { evictor.start(on: replica) }
    // A large write takes seconds to enter the log. Without this second check, each node could add several to full data.
    if staysFull { replica.rejectLargeWrites(with: .dataFull) { $0.mayGrowData && $0.whileFull == nil } }
  }

  /// The ceiling for a ``RunMarks/retry`` that is proposed now; nil if the data has no limit. A cache is always full, so the
  /// ceiling leaves some room even then.
  var growthCeiling: UInt64? {
    guard let size = replica?.dataSize, let limit = size.limit,
      let summary = replica?.shortcuts as? KeyValueShortcuts
    else { return nil }
    return summary.grownBytes &+ UInt64(max(limit - size.bytes, limit / 8))
  }

  /// Whether writes that may add data are rejected.
  var isFull: Bool { evictor.isOverLimit && !evictor.makesRoom }

  /// Whether the data is full, and waiting wouldn't help. Counter-example to rejecting whenever it's full: a client
  /// deletes a long list to make room, and gets OOM until enough of its elements are reclaimed.
  var staysFull: Bool { isFull && !evictor.needsReclaiming }

  private var isMakingRoom: Bool { evictor.isFarOver || evictor.needsReclaiming }

  /// Whether any write may be proposed now, whatever it does.
  var admitsAll: Bool { waiting.isEmpty && (!evictor.isOverLimit || !isFull && !evictor.isFarOver) }

  /// Whether the limit on the data is that of the disks.
  var isLimitedByDisks: Bool {
    guard let replica, replica.chosenDataBytesMax == nil, let room = replica.dataSize.limit else {
      return false
    }
    return evictor.settings.dataBytesMax(own: room) == room
  }

  // MARK: - Writes

  /// Whether a write has to go through ``whenRoom(_:)``. If others wait, it must not overtake them.
  func holdsBack(_ command: KeyValueCommand) -> Bool {
    !waiting.isEmpty || isMakingRoom && command.mayGrowData
  }

  /// Runs a write once evictions have made room, or have failed to.
  func whenRoom(_ write: @escaping () -> Void) {
    guard let replica else { return write() }
    waiting.append((replica.loop.milliseconds, write))
    // The caller may be a write that is being released, or a handler that can't take an answer yet.
    guard waiting.count == 1 else { return }
    replica.loop.async { [self] in
      evictor.start(on: replica)
      release()
    }
  }

  private func release() {
    let now = replica?.loop.milliseconds ?? .max
    let patience = evictor.needsReclaiming ? Self.reclaimingPatience : Self.patience
    while let first = waiting.first,
      !evictor.isRunning || !isMakingRoom || now - first.since >= patience
    {
      waiting.removeFirst()
      first.write()
    }
  }
}
