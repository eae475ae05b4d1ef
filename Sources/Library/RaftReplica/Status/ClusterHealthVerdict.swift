import RaftCore
import RaftJSON

/// The judgment of a cluster that `raftnode status`, the status page and `/health` share: its problems, and the
/// nodes that it can do without right now.
package struct ClusterHealthVerdict: Hashable, Sendable {
  /// The difference above which a clock is a problem, in milliseconds.
  package static let clockMillisecondsMax: UInt64 = 1_000
  /// The number of intervals after which a backup is late.
  package static let backupIntervalsMax: UInt64 = 2

  private let status: NodeStatus
  package var problems: [Problem] = []

  /// Judges a cluster by the status of one of its nodes.
  package init(_ status: NodeStatus) {
    self.status = status
    guard !status.isStranded else {
      problems = status.problems.filter(\.isOfFailover)
      return
    }
    problems = problemsOfQuorum + problemsOfLeader + status.members.compactMap(problem)
    problems +=
      problemsOfData + problemsOfMachines + status.sites.compactMap { [status] in $0.problem(in: status) }
    // A cluster that keeps its own data in memory has chosen to do without failovers.
    if let problem = status.problemOfFailover, status.memoryNodes(of: status.activeSite).isEmpty {
      problems.append(problem)
    }
    problems.merge(status.problems)
    for member in status.members { problems.merge(member.problems ?? []) }
    problems.dropEffects()
  }

  // MARK: - Stopping a node

  private var voters: [NodeStatus.MemberStatus] { status.members.filter(\.isVoter) }

  /// Returns whether a member stores new entries without delay, so that it can be part of a majority.
  private func isUpToDate(_ member: NodeStatus.MemberStatus) -> Bool {
    member.isReachable && member.snapshot == nil && member.isCaughtUp ?? (member.lag ?? 0 == 0)
  }

  /// Returns the reason why the cluster needs the node at an address right now; nil if it doesn't.
  ///
  /// - Parameters:
  ///   - stopping: The members that stop first.
  ///   - givesUpVote: Whether the node becomes a learner before it stops, which may lower the quorum.
  package func obstacle(toStopping address: String, after stopping: [NodeID] = [], givesUpVote: Bool = false)
    -> String?
  {
    if problems.contains(where: { $0.kind == .conflictingHistory }) {
      return "the members have different histories"
    }
    guard status.leaderAddress != nil else { return "there is no leader" }
    // The voters that were there before the change may still count.
    guard status.changeIndex == nil else { return "a membership change is in progress" }
    guard voters.contains(where: { $0.address == address }) else { return nil }
    let others = voters.filter { $0.address != address }
    let working = others.filter { isUpToDate($0) && !stopping.contains($0.id) }
    let quorum = (givesUpVote ? others : voters).count / 2 + 1
    guard others.count >= quorum else {
      return voters.count == 1 ? "there is only one voter" : "there are only \(voters.count) voters"
    }
    guard working.count >= quorum else {
      return others.filter { !working.contains($0) }.map { member in
        let state = stopping.contains(member.id) ? "stopping" : "catching up"
        return "\(member.address) is \(member.isReachable ? state : "not reachable")"
      }.joined(separator: ", ")
    }
    return working.allSatisfy { $0.isWithdrawn == true } ? "no other voter serves clients" : nil
  }

  /// The addresses of the nodes of which any one can stop now.
  package var stoppable: [String] {
    Set(status.members.map(\.address)).sorted().filter { obstacle(toStopping: $0) == nil }
  }

  /// The reason why the cluster can't lose just any node; nil if it can.
  private var obstacle: String? {
    guard !status.members.isEmpty else { return "there is no cluster yet" }
    return status.members.lazy.compactMap { obstacle(toStopping: $0.address) }.first
  }

  /// A sentence that says which nodes the cluster can lose.
  package var summary: String {
    guard let obstacle else { return "The cluster can lose any one node now." }
    let running = stoppable.filter { address in
      status.members.contains { $0.address == address && $0.isReachable }
    }
    return running.isEmpty
      ? "The cluster cannot lose a node now: \(obstacle)."
      : "The cluster can lose only \(running.joined(separator: " or ")) now: \(obstacle)."
  }

  // MARK: - Problems

  private var problemsOfQuorum: [Problem] {
    let missing = voters.filter { !$0.isReachable }
    let (heard, quorum) = (voters.count - missing.count, voters.count / 2 + 1)
    // A follower needs only its leader, which may hear from more voters.
    let follows = status.members.contains {
      $0.address == status.leaderAddress && $0.id != status.id && $0.isReachable
    }
    guard !voters.isEmpty, heard < quorum, !follows else { return [] }
    let names = TextFormatting.list(missing.map(\.address))
    let needed = quorum - heard < missing.count ? "at least \(quorum - heard) of \(names)" : names
    return [
      Problem(
        .noQuorum, at: nil,
        "There is no majority: \(status.address) reaches \(heard) of \(TextFormatting.count(voters.count, "voter")), so it cannot serve reads or writes.",
        advice: missing.allSatisfy { $0.store == .durable }
          ? status.adviceOnFailover
            + "Start \(needed) again, or repair the network. If that is not possible, run:"
          : "Reconnect \(needed). An in-memory node loses its data when it stops, so keep this one running, and run:",
        commands: [TextFormatting.command("raftnode", "status", "--ip", status.address)])
    ]
  }

  private var problemsOfLeader: [Problem] {
    guard status.leaderAddress == nil else { return [] }
    return [
      status.members.isEmpty
        ? Problem(.notFounded, at: status.address, "\(status.address) is not in a cluster yet.")
        : Problem(.noLeader, at: nil, "\(status.address) knows no leader.")
    ]
  }

  private func problem(of member: NodeStatus.MemberStatus) -> Problem? {
    let address = member.address
    guard member.isReachable else {
      return Problem(.noAnswer, at: address, "\(status.address) does not hear from \(address).")
    }
    if member.isWithdrawn == true {
      return Problem(
        .notServing, at: address,
        "\(address) serves no clients: its data differs from the majority's, or is being repaired.")
    }
    guard member.isVoter, member.snapshot != nil || member.isCaughtUp == false && member.lag ?? 0 > 0 else {
      return nil
    }
    let state = member.snapshot == nil ? "catching up" : "receiving a snapshot"
    return Problem(
      .catchingUp, at: address, "\(address) is \(state), and cannot stand in for another voter.")
  }

  private var problemsOfData: [Problem] {
    var problems: [Problem] = []
    if let check = status.checks?.difference {
      let outvoted = check.members.filter(\.isOutvoted).map(\.address)
      let what =
        outvoted.isEmpty
        ? "The nodes have different data at entry \(check.index), and no majority agrees."
        : "The data of \(outvoted.joined(separator: " and ")) differs from the majority's at entry \(check.index)."
      problems.append(Problem(.dataDiffers, at: outvoted.count == 1 ? outvoted[0] : nil, what))
    }
    let memory = voters.filter { $0.store == .memory }.map(\.address)
    if !memory.isEmpty, let durable = voters.first(where: { $0.store == .durable }) {
      let isOne = memory.count == 1
      problems.append(
        Problem(
          .mixedStores, at: isOne ? memory[0] : nil,
          "\(TextFormatting.list(memory)) \(isOne ? "keeps its" : "keep their") data in memory, but "
            + "the other voters are disk-backed: a power failure can lose acknowledged writes.",
          advice:
            "Restart \(isOne ? "it" : "them, one at a time,") with --store \(durable.storeName.rawValue)."))
    }
    return problems
  }

  private var problemsOfMachines: [Problem] {
    let members = status.members.filter(\.isReachable)
    let full = members.compactMap { $0.space?.problem(at: $0.address) }
    let clocks = members.compactMap { member in
      (member.id == status.id ? 0 : member.clockMilliseconds).map {
        (address: member.address, difference: $0)
      }
    }
    let wrong = Self.wrongClocks(among: clocks, besides: members.filter(status.isStandby).map(\.address)).map
    { address, error in
      Problem(
        .clock, at: address,
        "The clock of \(address) is \(TextFormatting.time(error.magnitude)) \(error > 0 ? "ahead of" : "behind") the others.",
        advice:
          "Set it from the same time server as the others. Until then, keys may expire too early or too late."
      )
    }
    return status.problemsOfStorage + full + wrong
  }

  /// Returns the clocks that are too far from the others, each with the milliseconds by which it is ahead.
  package static func wrongClocks(
    among clocks: [(address: String, difference: Int64)], besides standbys: [String] = []
  ) -> [(address: String, error: Int64)] {
    let counted = clocks.filter { !standbys.contains($0.address) }
    guard !counted.isEmpty else { return [] }
    // The median of the active site counts as correct, so one wrong clock is one problem, even if it is the leader's.
    let agreed = counted.map(\.difference).sorted()[(counted.count - 1) / 2]
    return clocks.map { (address: $0.address, error: $0.difference &- agreed) }
      .filter { $0.error.magnitude > clockMillisecondsMax }
  }

  // MARK: - JSON

  package var json: JSONValue {
    JSONValue(inOrder: [
      "healthy": problems.isEmpty, "can_lose_any": obstacle == nil, "can_stop": stoppable, "summary": summary,
      "problems": problems,
    ])
  }
}
