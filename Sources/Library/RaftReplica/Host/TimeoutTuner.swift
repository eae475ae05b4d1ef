import RaftCore
import RaftTransport

/// Adapts the timeouts to slow disks and long links, and records the priority by which an operator keeps the leader near.
final class TimeoutTuner {
  /// The slow disks and links that the last second showed.
  private(set) var problems: [Problem] = []
  private let context: HostComponentContext
  private let measurements: ReplicaMetricsStorage
  private let disk: DiskQueue
  private let members: MemberAdministration

  init(
    _ context: HostComponentContext, measurements: ReplicaMetricsStorage, disk: DiskQueue,
    members: MemberAdministration
  ) {
    self.context = context
    self.measurements = measurements
    self.disk = disk
    self.members = members
  }

  /// Adapts the timeouts to the measured delays, and shares this node's placement. It runs once a second.
  func adapt(to status: NodeStatus) {
    guard let running = context.running else { return }
    let configuration = running.driver.configuration
    var placement = LeadershipFitnessReport(syncMilliseconds: UInt32(clamping: disk.syncs.milliseconds))
    if let wanted = context.options.priority.map(UInt8.init(clamping:)),
      let own = configuration.member(context.identity.node), own.priority != wanted
    {
      placement.priority = wanted
      setPriority(wanted, of: own.id)
    }
    let around =
      measurements.health.hasDelays || placement.isWorthTelling
      ? voterLatencies(status, configuration, own: placement) : nil
    running.driver.pace = around?.pace(tick: context.options.tickMilliseconds) ?? MeasuredDelays()
    running.driver.setCommitDelay(ticks: around?.commitDelay(tick: context.options.tickMilliseconds) ?? 0)
    problems = around?.problems(at: context.address) ?? []
    if disk.syncs.areSlow {
      problems.append(.slowSyncs(at: context.address, milliseconds: disk.syncs.milliseconds))
    }
    // A standby is meant to be far from the voters, and isn't any more once a switch has ended.
    if status.isAtStandby || configuration.isJoint && status.hasSites {
      problems.removeAll { $0.kind == .farLeader }
      for position in problems.indices { problems[position].node = context.address }
    } else {
      placement.majorityMilliseconds = UInt32(clamping: around?.majorityRoundTrip ?? 0)
    }
    if placement.isWorthTelling { context.broadcast(.placement) { placement.encode(into: &$0) } }
  }

  private func voterLatencies(
    _ status: NodeStatus, _ configuration: Configuration, own: LeadershipFitnessReport
  )
    -> VoterLatencyAdvisor
  {
    let voters = status.members.filter(\.isVoter)
    let reached = voters.compactMap { voter -> VoterLatencyAdvisor.Voter? in
      guard voter.isReachable, let member = configuration.member(voter.id) else { return nil }
      if member.id == context.identity.node { return .init(member: member, placement: own) }
      let peer = measurements.health.peer(member.id)
      return .init(
        member: member, placement: peer?.placement?.value ?? LeadershipFitnessReport(),
        roundTrip: peer?.recent.current ?? 0,
        lastingRoundTrip: peer?.recent.lasting, shortestRoundTrip: peer?.recent.shortest ?? 0)
    }
    return VoterLatencyAdvisor(
      own: context.identity.node, leaderID: context.running?.driver.leader, voters: reached,
      majority: voters.count / 2 + 1, electionTimeout: UInt64(context.options.electionMilliseconds))
  }

  func receive(_ frame: Frame, from peer: NodeID) {
    do throws(MalformedBytes) {
      var reader = frame.bodyReader()
      let placement = try LeadershipFitnessReport(from: &reader)
      measurements.health.take(placement, from: peer, now: context.loop.nanoseconds)
      if let priority = placement.priority { setPriority(priority, of: peer) }
    } catch {
      context.report(error, from: peer)
    }
  }

  /// Records a member's priority if this node leads, and no other change is under way. Otherwise, the member asks again.
  private func setPriority(_ priority: UInt8, of id: NodeID) {
    guard var member = context.running?.driver.configuration.member(id) else { return }
    member.priority = priority
    members.changeMembers([.update(member)], within: nil) { _ in }
  }

  /// Handles a frame from a node of the cluster that is still arriving.
  func note(_ arrival: PartialFrameArrivalEvent) {
    _ = context.withDriver { $0.note(arrival) }
    guard arrival.trafficClass == .consensus,
      arrival.milliseconds >= VoterLatencyAdvisor.slowLinkMilliseconds,
      let sender = context.running?.driver.configuration.name(of: arrival.peer)
    else { return }
    let problem = Problem.slowLink(from: sender, to: context.address, milliseconds: arrival.milliseconds)
    measurements.board.raise(problem, for: 30_000, at: context.loop.milliseconds)
  }
}
