import RaftBackup
import RaftCore

extension BackupState {
  /// The time without a message from a node after which the leader considers it dead, in milliseconds.
  static let silenceMillisecondsMax: UInt64 = 10_000
  /// The time without a progress report after which the leader considers a node stuck, in milliseconds.
  static let reportMillisecondsMax: UInt64 = 600_000

  /// Returns the node to which the leader should assign a backup. Returns nil if no backup is due, or if a
  /// node is working on it.
  ///
  /// - Parameters:
  ///   - time: The time of the log.
  ///   - status: The leader's status.
  func nextRunner(at time: UInt64, _ status: NodeStatus) -> NodeID? {
    guard let next else { return nil }
    guard let run else { return time >= next ? Self.runner(of: status, avoiding: nil) : nil }
    if run.hasFailed {
      let isDue = time >= next || run.reported == 0 || time >= run.reported &+ Self.retryMilliseconds
      return isDue ? Self.runner(of: status, avoiding: run.runner) : nil
    }
    let isAlive = status.members.contains { member in
      member.id == run.runner && member.isWithdrawn != true
        && (member.id == status.id || member.silenceMilliseconds ?? 0 < Self.silenceMillisecondsMax)
    }
    let isStuck = time >= run.reported &+ Self.reportMillisecondsMax
    return isAlive && !isStuck ? nil : Self.runner(of: status, avoiding: run.runner)
  }

  /// Returns whether the last backup is from before a failover, and no other is due. Until the next one, a restore would choose
  /// the history that the failover has replaced.
  func lacksBackupSinceFailover(at time: UInt64, _ status: NodeStatus) -> Bool {
    run == nil && next ?? 0 > time && isLastBackupBeforeFailover(status)
  }

  func isLastBackupBeforeFailover(_ status: NodeStatus) -> Bool {
    guard let fork = status.fork, let success else { return false }
    return fork.formerClusters.contains { success.name.hasPrefix("\($0)/") }
  }

  /// Returns the best member for a backup. That is the most up-to-date follower of the active site that has not just failed.
  private static func runner(of status: NodeStatus, avoiding failed: NodeID?) -> NodeID? {
    // If checks only report, such a member keeps serving.
    let outvoted = status.checks?.difference?.members.filter(\.isOutvoted).map(\.address) ?? []
    let others = status.activeMembers.filter { member in
      member.id != status.id && member.isReachable && member.isCaughtUp ?? false
        && member.isWithdrawn != true && member.silenceMilliseconds ?? .max < silenceMillisecondsMax
        && !outvoted.contains(member.address)
    }
    let rested = others.filter { $0.id != failed }
    // If the only other node has just failed, the leader makes the backup itself.
    if rested.isEmpty {
      return status.id == failed || outvoted.contains(status.address)
        ? others.first?.id ?? status.id : status.id
    }
    return rested.max { one, other in
      let matches = (one.matchIndex ?? .zero, other.matchIndex ?? .zero)
      return matches.0 == matches.1 ? one.id > other.id : matches.0 < matches.1
    }?.id
  }
}

extension BackupState.Schedule {
  /// The allowed numbers of backups to keep.
  package static let keepAllowed = UInt64(BackupName.keptMin)...10_000
}
