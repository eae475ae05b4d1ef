import RaftCore
import RaftTransport

// Slow disks, long links, and the priority by which an operator keeps the leader near.

extension ReplicaHost {
  /// Adapts the timeouts to the measured delays, and shares this node's placement. It runs once a second.
  func keepPace(_ status: NodeStatus) {
    guard let running else { return }
    let configuration = running.driver.configuration
    var placement = Placement(syncMilliseconds: UInt32(clamping: disk.syncs.milliseconds))
    if let wanted = options.priority.map(UInt8.init(clamping:)),
      let own = configuration.member(identity.node), own.priority != wanted
    {
      placement.priority = wanted
      setPriority(wanted, of: own.id)
    }
    let around =
      measurements.vitals.hasDelays || placement.isWorthTelling
      ? surroundings(status, configuration, own: placement) : nil
    running.driver.pace = around?.pace(tick: options.tickMilliseconds) ?? Pace()
    measurements.problemsOfPace = around?.problems(at: address) ?? []
    if disk.syncs.areSlow {
      measurements.problemsOfPace.append(.slowSyncs(at: address, milliseconds: disk.syncs.milliseconds))
    }
    placement.majorityMilliseconds = UInt32(clamping: around?.majorityRoundTrip ?? 0)
    if placement.isWorthTelling { tellFellows(.placement) { placement.encode(into: &$0) } }
  }

  private func surroundings(_ status: NodeStatus, _ configuration: Configuration, own: Placement)
    -> Surroundings
  {
    let voters = status.members.filter(\.isVoter)
    let reached = voters.compactMap { voter -> Surroundings.Voter? in
      guard voter.isReachable, let member = configuration.member(voter.id) else { return nil }
      if member.id == identity.node { return .init(member: member, placement: own) }
      let peer = measurements.vitals.peer(member.id)
      return .init(
        member: member, placement: peer?.placement?.value ?? Placement(),
        roundTrip: peer?.recent.current ?? 0,
        lastingRoundTrip: peer?.recent.lasting)
    }
    return Surroundings(
      own: identity.node, leaderID: running?.driver.leader, voters: reached,
      majority: voters.count / 2 + 1, electionTimeout: UInt64(options.electionMilliseconds))
  }

  func receivePlacement(_ frame: Frame, from peer: NodeID) {
    do throws(MalformedBytes) {
      var reader = frame.bodyReader()
      let placement = try Placement(from: &reader)
      measurements.vitals.take(placement, from: peer, now: loop.nanoseconds)
      if let priority = placement.priority { setPriority(priority, of: peer) }
    } catch {
      report(.violation(from: "\(peer)", reason: error.description))
    }
  }

  /// Records a member's priority if this node leads, and no other change is under way. Otherwise, the member asks again.
  private func setPriority(_ priority: UInt8, of id: NodeID) {
    guard let member = running?.driver.configuration.member(id) else { return }
    let wanted = Member(id: id, address: member.address, store: member.store, priority: priority)
    changeMembers([.update(wanted)], within: nil) { _ in }
  }

  func note(_ arrival: Arrival) {
    guard cluster.isFellow(arrival.peer) else { return }
    _ = withDriver { $0.note(arrival) }
    guard arrival.trafficClass == .consensus, arrival.milliseconds >= Surroundings.slowLinkMilliseconds,
      let sender = running?.driver.configuration.name(of: arrival.peer)
    else { return }
    raise(.slowLink(from: sender, to: address, milliseconds: arrival.milliseconds), for: 30_000)
  }
}
