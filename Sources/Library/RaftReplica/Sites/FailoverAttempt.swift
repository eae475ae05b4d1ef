import RaftCore

/// The decisions of the node that coordinates one request for a failover, or one try of a split, as a value. Times are in milliseconds.
///
/// It first asks the nodes of its site, which changes nothing. If a majority may leave their cluster, it invites them into the
/// fork's child. Their logs can't change any more then, so it asks again, and lets the best of them campaign. Only an attempt makes a
/// node campaign before the fork has committed. Otherwise, one that was given up could finish during some later outage.
struct FailoverAttempt: Sendable {
  enum Step: Hashable {
    case wait
    /// Enter the child, and invite the site's other nodes.
    case invite
    case campaign(NodeID, after: Term)
    case refuse(String)
  }

  /// What the coordinator knows by itself.
  struct Situation {
    let own: SurvivorReport
    /// The members of its site.
    let members: [Member]
    /// Those of them that are connected, and those that are in the child while the coordinator isn't.
    let connected: [NodeID]
    let sealed: [NodeID]
    /// The voters of the parent, if the coordinator has left it, and reaches a majority of them.
    let returnedVoters: [String]
  }

  static var askMilliseconds: UInt64 { 20 }
  /// The time for which a report counts.
  private static var freshMilliseconds: UInt64 { 500 }
  /// The time to wait for a node that was connected, if a majority has answered without it.
  private static var stragglerMilliseconds: UInt64 { 700 }
  private static var electionMillisecondsMax: UInt64 { 10_000 }

  let site: String
  private let began: UInt64
  /// The time without a leader after which a node no longer counts as hearing one.
  private let quietMilliseconds: UInt64
  private var reports: [(report: SurvivorReport, time: UInt64)] = []
  /// The time of the invitation, and the nodes that are expected to accept it.
  private var invitation: (time: UInt64, guests: [NodeID])?
  private var nextCampaign: UInt64 = 0
  private var campaigns: UInt64 = 0

  init(of site: String, at now: UInt64, quietMilliseconds: UInt64) {
    (self.site, began, self.quietMilliseconds) = (site, now, quietMilliseconds)
  }

  mutating func take(_ report: SurvivorReport, at now: UInt64) {
    reports = reports.filter { $0.report.node != report.node } + [(report, now)]
  }

  mutating func step(at now: UInt64, in situation: Situation) -> Step {
    take(situation.own, at: now)
    let answers = reports.filter { now < $0.time + Self.freshMilliseconds }.map(\.report)
      .filter { report in situation.members.contains { $0.id == report.node } }
    guard let invitation else { return survey(answers, at: now, in: situation) }
    let quorum = situation.members.count / 2 + 1
    let source = SurvivorReport.source(among: answers, quorum: quorum)
    if now >= invitation.time + Self.electionMillisecondsMax {
      let reason =
        answers.count < quorum
        ? lackOfMajority(answers.map(\.node), in: situation)
        : source == nil
          ? "each node that answers lacks something that another one has, so start the site's other nodes"
          : "no leader was elected in time"
      return .refuse("the failover is unfinished, and must be run again: \(reason)")
    }
    let isAwaited = invitation.guests.contains { guest in !answers.contains { $0.node == guest } }
    guard let source, now >= nextCampaign, !answers.contains(where: \.hearsLeader),
      !isAwaited || now >= invitation.time + Self.stragglerMilliseconds
    else { return .wait }
    // Each campaign ends the one before it, which may only be waiting for slow disks.
    campaigns += 1
    nextCampaign = now + campaigns * Self.freshMilliseconds
    return .campaign(source, after: answers.map(\.term).max() ?? .zero)
  }

  private mutating func survey(_ answers: [SurvivorReport], at now: UInt64, in situation: Situation) -> Step {
    // A node that lags may not know yet that its site is designated.
    let knowing = answers.filter {
      $0.node == situation.own.node || $0.committed.index > situation.own.committed.index
    }
    if let obstacle = knowing.compactMap(\.obstacle).first { return .refuse(obstacle) }
    guard situation.returnedVoters.isEmpty else {
      return .refuse(
        "the active site answers again, at \(TextFormatting.list(situation.returnedVoters)). To keep it, give up this failover: "
          + "\(TextFormatting.command("raftnode", "site", "rejoin", site)). Otherwise, stop those nodes first"
      )
    }
    let isOverdue = now >= began + quietMilliseconds + Self.freshMilliseconds
    if let listener = answers.first(where: \.hearsLeader) {
      guard isOverdue else { return .wait }
      let address = situation.members.first { $0.id == listener.node }?.address ?? ""
      return .refuse(
        "\(address) still hears from a leader, so nothing has changed. While both sites run, a switch loses no write: "
          + TextFormatting.command("raftnode", "site", "switch", site))
    }
    let willing = answers.filter { $0.obstacle == nil }
    let guests = Set(willing.map(\.node) + situation.sealed).sorted()
    guard 2 * guests.count > situation.members.count else {
      return isOverdue ? .refuse("\(lackOfMajority(guests, in: situation)), so nothing has changed") : .wait
    }
    let isAwaited = situation.connected.contains { peer in !answers.contains { $0.node == peer } }
    guard willing.allSatisfy({ $0.waitMilliseconds == 0 }),
      !isAwaited || now >= began + Self.stragglerMilliseconds
    else { return .wait }
    (invitation, reports) = ((now, guests), [])
    return .invite
  }

  private func lackOfMajority(_ present: [NodeID], in situation: Situation) -> String {
    let absent = situation.members.filter { !present.contains($0.id) }.map(\.address).sorted()
    return "the site '\(site)' has no majority without \(TextFormatting.list(absent))"
  }
}
