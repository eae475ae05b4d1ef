import RaftCore

/// The failed attempts of a node to take or to receive a snapshot that doesn't fit into its memory, or on its disk. Without growing
/// pauses between them, an idle leader would scan or send all of its data every second.
struct SnapshotBackoff: Sendable {
  /// The longest pause, and the time after which a failure is forgotten, in milliseconds.
  private static var pauseMax: Int { 30_000 }
  private static var memoryMilliseconds: Int { 120_000 }

  private var count = 0
  private var next = Ticks.zero
  private var forgottenAt = Ticks.zero
  /// The size of the data at the last failure, and about how much of it was too much.
  private var dataBytes = 0
  private var excessBytes = 0

  /// Returns the number of recent failures in a row.
  func failures(at now: Ticks) -> Int { now < forgottenAt ? count : 0 }

  /// Returns about how much of the data is still too much. Otherwise, `status` would ask for the same deletions twice.
  func excessBytes(of dataBytes: Int) -> Int { excessBytes - max(self.dataBytes - dataBytes, 0) }

  /// Returns whether the next attempt may begin. It needn't wait once an operator has deleted data.
  func allowsAttempt(at now: Ticks, dataBytes: Int) -> Bool {
    now >= next || dataBytes < self.dataBytes - self.dataBytes / 16
  }

  /// - Parameter fittingBytes: The size of the part of the snapshot that has fitted.
  mutating func didFail(at now: Ticks, tickMilliseconds: Int, dataBytes: Int, fittingBytes: Int) {
    count = failures(at: now) + 1
    next = now + min(1_000 << min(count - 1, 5), Self.pauseMax) / tickMilliseconds
    forgottenAt = now + Self.memoryMilliseconds / tickMilliseconds
    // Each deleted byte is freed, and also missing from the snapshot.
    (self.dataBytes, excessBytes) = (dataBytes, max(dataBytes - fittingBytes, 0) / 2 + dataBytes / 8)
  }
}

extension DriverCore {
  /// Handles a snapshot of this node that its store has given up.
  mutating func didGiveUpSnapshot(after bytes: Int) {
    disk.saving.didFail(
      at: now.ticks, tickMilliseconds: options.tickMilliseconds, dataBytes: machine.dataBytes,
      fittingBytes: bytes)
    guard disk.saving.failures(at: now.ticks) == 2 else { return }
    effects.notify(
      .warning,
      "too little free memory for a snapshot: no member can catch up from this node, and its backups fail; see raftnode status"
    )
  }

  /// Handles a snapshot of this node that didn't fit on its disk. The log still has all that it would have replaced.
  mutating func didDropSnapshot() {
    disk.didNotSave()
    disk.saving.didFail(
      at: now.ticks, tickMilliseconds: options.tickMilliseconds, dataBytes: machine.dataBytes, fittingBytes: 0
    )
    guard !exchange(&disk.lacksRoomToSave, with: true) else { return }
    effects.notify(
      .warning,
      "the disk has no room for a snapshot: dropped it, and serving while the log fits; see raftnode status")
  }

  /// Returns whether a message is a chunk that comes too soon after a discarded snapshot. The leader sends it again.
  mutating func isTooSoon(_ message: Message) -> Bool {
    guard case .installSnapshot = message.body else { return false }
    return !disk.receiving.allowsAttempt(at: now.ticks, dataBytes: machine.dataBytes)
  }

  private func problemOfRoom(_ what: String) -> Problem {
    Problem(
      .snapshotFailing, at: address, "\(address) \(what)",
      advice:
        "Free space on the disk of its --volume, outside of that directory, or enlarge that disk, or delete some data. "
        + "The node tries again by itself.")
  }

  /// The problem of a node whose last snapshot was dropped, while it needs one.
  private var problemOfDroppedSnapshot: Problem? {
    if disk.owesSnapshot, lastApplied.index > disk.newest?.last.index ?? .zero {
      return problemOfRoom(
        "has no room on its disk for a snapshot. It serves, but its log grows, and it stops when that fills the disk."
      )
    }
    guard node.wantsSnapshot, disk.saving.failures(at: now.ticks) > 0 else { return nil }
    return problemOfRoom("has no room on its disk for the snapshot that a member needs to catch up.")
  }

  /// Returns the problems of snapshots that don't fit. One lack of memory may be due to a passing command.
  func problemsOfSnapshots(in status: NodeStatus) -> [Problem] {
    if disk.receiving.failures(at: now.ticks) > 1, lastApplied.index == disk.appliedAtDiscard {
      if disk.lacksRoomToReceive {
        return [problemOfRoom("cannot catch up, because its disk has no room for the leader's snapshot.")]
      }
      return [
        Problem(
          .snapshotFailing, at: address,
          "\(address) cannot catch up, because it has too little free memory for the leader's snapshot.",
          advice:
            "Restart it, so that it needs no room for its old data. If that isn't enough, give it more memory."
        )
      ]
    }
    if disk.lacksRoomToSave { return problemOfDroppedSnapshot.map { [$0] } ?? [] }
    let excessBytes = disk.saving.excessBytes(of: machine.dataBytes)
    guard disk.saving.failures(at: now.ticks) > 1, excessBytes > 0 else { return [] }
    let excess = TextFormatting.bytes(UInt64(max(excessBytes, 1_000_000) + 999_999))
    return status.members.filter { $0.isReachable && $0.snapshot != nil && $0.snapshot?.bytes == nil }.map {
      Problem(
        .snapshotFailing, at: $0.address,
        "\($0.address) cannot catch up, because the leader \(address) has too little free memory for a snapshot.",
        advice:
          "Delete about \(excess) of data. Don't restart another node before this one has caught up. "
          + "Then lower --data-bytes-max to a quarter of the memory, or give the nodes more.")
    }
  }
}
