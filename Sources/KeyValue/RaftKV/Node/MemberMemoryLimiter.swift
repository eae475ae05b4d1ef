import RaftCore
import RaftServer
import RaftSystem
import RaftTransport

/// Compares the cluster's limits with the memory of its members. Each node reports if it has too little, and the leader
/// limits commands to what the smallest member can afford.
///
/// `@unchecked Sendable`: confined to the replica's loop.
final class MemberMemoryLimiter: @unchecked Sendable {
  /// The memory that a node needs apart from its commands. The rest has ``shareCount`` shares.
  private static var baseBytes: Int { 192 << 20 }
  private static var shareCount: Int { 13 }
  /// The settings that size one command, and the shares that each may have. The defaults fit into exactly 1 GiB.
  private static let shares: [(setting: ClusterSetting, count: Int)] = [
    (.workMemoryLimit, 8), (.replyLimit, 4), (.valueLimit, 1),
  ]

  private var nextLook: UInt64 = 0
  private var isProposing = false
  /// The node's own limit at the last reading, and the time of the next.
  private var ownLimit: (bytes: Int, next: UInt64) = (0, 0)

  /// Does both, at most twice a second.
  func look(at replica: KeyValueReplica) {
    guard let budget = replica.memory.budget, replica.loop.milliseconds >= nextLook else { return }
    guard let summary = replica.shortcuts as? KeyValueFastPaths, var settings = summary.settings else {
      return
    }
    nextLook = replica.loop.milliseconds + 500
    if var problem = Self.problem(of: budget.bytes, under: settings, at: replica.currentStatus.address) {
      if replica.currentStatus.isAtStandby {
        problem.what += " That holds at the active site too, because a standby runs the same commands."
      }
      replica.raise(problem, for: 2_500)
    }
    reportResize(of: budget, at: replica)
    settings[.replyLimit] = max(settings[.replyLimit], summary.namespaces.directory.replyBytesMax)
    guard !isProposing, replica.isLeader,
      let affordable = replica.affordableCommandBytes,
      let limit = Self.newLimit(affordable, replacing: summary.commandBytesMax, under: settings)
    else { return }
    isProposing = true
    replica.propose(.run([InternalOperationCall.limitMemory(limit == .max ? 0 : limit).call]), within: nil) {
      [self] _ in
      isProposing = false
    }
  }

  private func reportResize(of budget: MemoryBudget, at replica: KeyValueReplica) {
    // This only informs the operator, so an idle node, which looks once a second, reads the files at every other look.
    if replica.loop.milliseconds >= ownLimit.next {
      ownLimit = (budget.allowance?.limit.bytes ?? budget.bytes, replica.loop.milliseconds + 1_500)
    }
    let problem = Problem.ofMemoryLimit(
      ownLimit.bytes, planned: budget.bytes, at: replica.currentStatus.address)
    if let problem { replica.raise(problem, for: 2_500) }
  }

  /// Returns the limit to propose, or nil if the current one is right. A member that hasn't reported may be the smallest,
  /// so the limit rises only once all have.
  static func newLimit(
    _ affordable: (least: Int, isComplete: Bool), replacing current: Int, under settings: ClusterSettings
  ) -> Int? {
    let isAmple = affordable.least >= 2 * settings[.workMemoryLimit] + settings[.replyLimit]
    let limit = isAmple ? .max : affordable.least
    return limit < current || limit > current && affordable.isComplete ? limit : nil
  }

  /// Returns the problem of a node whose memory is too small for the settings.
  static func problem(of bytes: Int, under settings: ClusterSettings, at address: @autoclosure () -> String)
    -> Problem?
  {
    let share = max(((bytes - baseBytes) / shareCount) >> 20, 1) << 20
    // The kernel keeps a part of a machine's memory for itself.
    let exceeded = shares.filter { settings[$0.setting] > $0.count * (share + share / 8) }
    let lacking = bytes < baseBytes ? shares : exceeded
    guard let needed = lacking.map({ baseBytes + settings[$0.setting] / $0.count * shareCount }).max() else {
      return nil
    }
    let address = address()
    return Problem(
      .lowMemory, at: address,
      "\(address) has \(bytes >> 20) MiB of memory, but the cluster's limits need "
        + "\(needed >> 20) MiB. Large commands are rejected, or can exhaust that memory.",
      advice:
        exceeded.isEmpty
        ? "Give the node more memory."
        : "Give the node more memory, or lower the cluster's limits. A stored value that is longer than reply-limit "
          + "can then only be read in parts. For JSON clients, also restart each node with a lower --value-bytes-max.",
      commands: exceeded.map {
        let size = "\(($0.count * share) >> 20)MiB"
        return TextFormatting.command("raftnode", "config", "set", $0.setting.name, size, "--ip", address)
      })
  }
}
