import RaftCore
import RaftTransport

/// A node's part in forks, as a value. It learns of them from handshakes, and answers coordinators. It coordinates a failover on
/// request, and a split when the log says so.
///
/// Each input gets the node's current ``ForkView``. The caller then carries out ``takeEffects()`` in order.
struct ForkParticipant {
  enum Effect: Equatable {
    /// Store this standing, and enter its cluster.
    case take(ForkStanding)
    case holdCampaigns(Bool)
    case campaign(Fork, after: Term)
    case send(FailoverMessage, to: NodeID)
    /// Pass the reminder to ``ForkParticipant/wake(for:_:)`` after some milliseconds; with 0, in the next turn.
    case remind(Reminder, after: UInt64)
    /// Answer all who have asked for the failover.
    case answer(failure: MembershipError?)
    case log(String)
  }

  /// A decision that is due later. A new standing closes all links, so none is taken while a handshake or a commit is being handled.
  enum Reminder: Hashable, Sendable {
    case endStart
    case countDial(String, isAnswered: Bool)
    case consider(ForkStanding)
    case finish([Fork])
    case leaveForSplit
    case continueFailover
    case continueSplit
  }

  /// A member that was found on the other side of a fork.
  private struct Sighting {
    let address: String
    let peer: Refusal.PeerCluster
    let time: UInt64
  }

  /// The time for which a refusal shows where a member is. Refused links are dialed again about once a second.
  private static var sightingMilliseconds: UInt64 { 3_000 }
  /// The time for which a voter that has just started waits for the designated site.
  private static var startMillisecondsMax: UInt64 { 10_000 }

  private var effects: [Effect] = []
  private var sightings: [Sighting] = []
  /// The addresses of the designated site that this node has yet to dial after its start, and the further answers that suffice.
  private var unasked: (addresses: [String], answers: Int) = ([], 0)
  private var failover: FailoverAttempt?
  private var splitAttempt: FailoverAttempt?

  mutating func takeEffects() -> [Effect] {
    defer { effects = [] }
    return effects
  }

  mutating func wake(for reminder: Reminder, _ view: ForkView) {
    switch reminder {
    case .endStart:
      unasked.addresses = []
      updateHold(view.standing)
    case .countDial(let address, let isAnswered):
      guard unasked.addresses.contains(address) else { return }
      unasked.addresses.removeAll { $0 == address }
      if isAnswered { unasked.answers -= 1 }
      updateHold(view.standing)
    case .consider(let notice):
      if let next = view.witness?.response(to: notice) { take(next, view) }
    case .finish(let forks):
      if Self.finishes(forks, view), let next = ForkStanding(.committed, forks) { take(next, view) }
    case .leaveForSplit:
      if let fork = view.plannedSplit, let witness = view.witness {
        take(witness.sealing(fork, after: []), view)
      }
    case .continueFailover: continueFailover(view)
    case .continueSplit: continueSplit(view)
    }
  }

  // MARK: - After a start

  /// Continues from the stored standing. A voter doesn't campaign until it has dialed the designated site. Otherwise, a site that
  /// returns after a failover would elect a leader, and take writes, in the moment before it is fenced.
  mutating func resume(_ view: ForkView) {
    guard let configuration = view.log?.configuration else { return }
    let standby = configuration.designatedMembers.compactMap(configuration.member)
    if configuration.isVoter(view.identity.node), !standby.isEmpty,
      standby.allSatisfy({ $0.site != view.site })
    {
      unasked = (standby.map(\.address), standby.count / 2 + 1)
      effects.append(.remind(.endStart, after: Self.startMillisecondsMax))
    }
    updateHold(view.standing)
    if let standing = view.standing { announce(standing, view) }
    if view.isSplitting { startSplitAttempt(view) }
  }

  /// Handles the end of an attempt to dial. It waits for the decision on a refusal.
  mutating func didDial(_ address: String, isAnswered: Bool) {
    guard unasked.addresses.contains(address) else { return }
    effects.append(.remind(.countDial(address, isAnswered: isAnswered), after: 0))
  }

  private mutating func updateHold(_ standing: ForkStanding?) {
    let isAsking = !unasked.addresses.isEmpty && unasked.answers > 0
    effects.append(.holdCampaigns(isAsking || standing.map { $0.phase != .committed } == true))
  }

  // MARK: - News

  /// Handles a refused handshake. Returns whether a fork explains it.
  mutating func note(refusalBy peer: Refusal.PeerCluster?, at address: String, _ view: ForkView) -> Bool {
    guard let peer, let witness = view.witness else {
      return view.standing?.phase == .fenced || peer?.fork?.phase == .fenced
    }
    // A node that lags may know none of its site's present members.
    if let notice = peer.fork, notice.phase == .committed, witness.isProvisional(in: notice) {
      consider(notice, view)
      return true
    }
    guard witness.isRelated(to: peer.id, with: peer.fork) else { return false }
    // A former member, or a copy of a standby's directories elsewhere, must not stop a cluster.
    guard view.member(at: address) != nil else {
      return view.standing != nil || peer.fork?.forks.contains(where: \.isSplit) == true
    }
    sightings.removeAll { $0.address == address || view.member(at: $0.address) == nil }
    sightings.append(Sighting(address: address, peer: peer, time: view.now))
    if let notice = peer.fork { consider(notice, view) }
    return true
  }

  /// Handles a link within the cluster, whose other end may know that its fork has committed.
  mutating func note(linkTo peer: RemotePeer, _ view: ForkView) {
    sightings.removeAll { $0.address == peer.address }
    if view.unfinished != nil, let notice = peer.identity.fork { consider(notice, view) }
  }

  /// Handles the sites of the committed configuration.
  mutating func note(committed sites: SitePolicy, _ view: ForkView) {
    if sites.split?.phase == .forking, view.plannedSplit != nil {
      effects.append(.remind(.leaveForSplit, after: 0))
    }
    if Self.finishes(sites.forks, view) { effects.append(.remind(.finish(sites.forks), after: 0)) }
  }

  /// Returns whether committed forks lead to the node's cluster, and the node has yet to store that.
  private static func finishes(_ forks: [Fork], _ view: ForkView) -> Bool {
    guard let latest = forks.last else { return false }
    return [latest.provisionalChild, latest.child].contains(view.identity.cluster)
      && view.standing?.isUnfinished != false
  }

  private mutating func consider(_ notice: ForkStanding, _ view: ForkView) {
    if view.witness?.response(to: notice) != nil { effects.append(.remind(.consider(notice), after: 0)) }
  }

  /// Changes the standing. The view still has the former one.
  private mutating func take(_ next: ForkStanding, _ view: ForkView) {
    let fork = next.latest
    effects.append(.take(next))
    updateHold(next)
    if next.isUnfinished, fork.isSplit { startSplitAttempt(view) }
    guard view.standing.map(ForkStatus.init)?.state != ForkStatus(next).state,
      view.standing != nil || view.hasJoined
    else { return }
    if next.phase == .committed {
      let deed = fork.isSplit ? "split off" : "taken over in a failover"
      effects.append(.log("the site '\(fork.site)' has \(deed), as the cluster \(fork.child)"))
    } else if next.isUnfinished {
      let purpose = fork.isSplit ? "the split of" : "a failover to"
      effects.append(.log("this node has left the cluster \(fork.parent), for \(purpose) its site"))
    } else {
      announce(next, view)
    }
  }

  private mutating func announce(_ standing: ForkStanding, _ view: ForkView) {
    if let problem = Problem.stranded(view.address, of: view.site, by: standing) {
      effects.append(.log(problem.line))
    }
  }

  private func recentSightings(_ view: ForkView) -> [Sighting] {
    sightings.filter { view.now < $0.time + Self.sightingMilliseconds }
  }

  /// Returns the address of a node that may know that the fork in this node's log has committed, and can't be asked. If this node gave
  /// the fork up, that one would later fence the parent, and have no majority itself.
  func absentWitness(_ view: ForkView) -> String? {
    guard view.unfinished != nil, let log = view.log, !log.lacksForkEntry else { return nil }
    let present: [String] =
      [view.address] + recentSightings(view).map(\.address) + view.linkedPeers.map(\.address)
    return log.configuration.members.first { $0.site == view.site && !present.contains($0.address) }?.address
  }

  /// Returns this node's own problem, which explains all others, or else `others` and those of the members beyond a fork.
  func problems(besides others: [Problem], _ view: ForkView) -> [Problem] {
    if let own = view.standing.flatMap({ Problem.stranded(view.address, of: view.site, by: $0) }) {
      return [own]
    }
    return others
      + recentSightings(view).sorted { $0.address < $1.address }.compactMap { sighting in
        guard let fork = sighting.peer.fork, let member = view.member(at: sighting.address) else {
          return nil
        }
        return .stranded(sighting.address, of: member.site, by: fork)
      }
  }

  // MARK: - Messages

  mutating func receive(_ message: FailoverMessage, from peer: NodeID, _ view: ForkView) {
    switch message {
    case .ask:
      if let report = view.report { effects.append(.send(.report(report), to: peer)) }
    case .report(let report):
      guard report.node == peer else { return }
      failover?.take(report, at: view.now)
      splitAttempt?.take(report, at: view.now)
    case .campaign(let term): campaign(after: term, view)
    }
  }

  private mutating func campaign(after term: Term, _ view: ForkView) {
    guard var fork = view.unfinished, view.log != nil else { return }
    if !fork.isSplit {
      fork.nonce = max(RandomSource.mix(view.identity.boot &+ view.now), 1)
    }
    effects.append(.campaign(fork, after: term))
  }
}

// MARK: - Coordinating

extension ForkParticipant {
  /// Makes this node's site take over, or joins the request that does so. ``Effect/answer(failure:)`` follows.
  ///
  /// - Throws: If this request is refused by itself, whatever becomes of an earlier one.
  mutating func failOver(to site: String, _ view: ForkView) throws(MembershipError) {
    guard site == view.site else {
      throw .waiting(reason: "this node belongs to the site '\(view.site)': ask a node of '\(site)'")
    }
    guard !view.isSplitting else {
      throw .waiting(reason: "this node has left its cluster for the split of its site")
    }
    guard failover == nil else { return }
    failover = FailoverAttempt(of: site, at: view.now, quietMilliseconds: view.quietMilliseconds)
    continueFailover(view)
  }

  private mutating func continueFailover(_ view: ForkView) {
    guard !view.isStopped else { return end(with: .failed(.unknown(.stopping)), view) }
    guard let configuration = view.log?.configuration, let own = view.report, own.hasJoined else {
      return end(with: .failed(.notExecuted(.notReady)), view)
    }
    if let standing = view.standing, standing.phase == .fenced {
      return refuse("this node is fenced: the site '\(standing.latest.site)' has taken over", view)
    }
    if view.unfinished == nil, configuration.servingSite == view.site, configuration.activeSite == view.site {
      return end(with: nil, view)
    }
    // The log has ordered the split before the request.
    guard !view.isSplitting else { return refuse("the site '\(view.site)' is splitting off", view) }
    let situation = situation(own, in: configuration, view)
    switch failover?.step(at: view.now, in: situation) {
    case .refuse(let reason): return refuse(reason, view)
    case .invite: invite(from: configuration, view)
    case .campaign(own.node, let term): campaign(after: term, view)
    case .campaign(let source, let term): effects.append(.send(.campaign(after: term), to: source))
    case .wait, nil: break
    }
    ask(situation.connected, then: .continueFailover)
  }

  private mutating func ask(_ peers: [NodeID], then reminder: Reminder) {
    effects += peers.map { .send(.ask, to: $0) }
    effects.append(.remind(reminder, after: FailoverAttempt.askMilliseconds))
  }

  private func situation(_ own: SurvivorReport, in configuration: Configuration, _ view: ForkView)
    -> FailoverAttempt.Situation
  {
    let members = configuration.members.filter { $0.site == view.site }
    let (seen, unfinished) = (recentSightings(view), view.unfinished)
    let former = view.isSplitting ? [] : configuration.members.filter { $0.site == unfinished?.formerSite }
    let returned = seen.filter { sighting in
      sighting.peer.id == unfinished?.parent && former.contains { $0.address == sighting.address }
    }
    let sealed = members.filter { member in
      seen.contains { $0.address == member.address && $0.peer.fork?.isUnfinished == true }
    }
    return FailoverAttempt.Situation(
      own: own, members: members, connected: members.map(\.id).filter(view.isLinked),
      sealed: sealed.map(\.id),
      returnedVoters: 2 * returned.count > former.count ? returned.map(\.address).sorted() : [])
  }

  private mutating func invite(from configuration: Configuration, _ view: ForkView) {
    if var standing = view.standing, standing.isUnfinished {
      standing.phase = .inviting
      return take(standing, view)
    }
    guard let witness = view.witness else { return }
    let fork = Fork(of: witness.cluster, by: view.site, from: configuration.servingSite)
    take(witness.sealing(fork, after: view.standing?.forks ?? [], as: .inviting), view)
  }

  private mutating func refuse(_ reason: String, _ view: ForkView) {
    end(with: .waiting(reason: reason), view)
  }

  private mutating func end(with failure: MembershipError?, _ view: ForkView) {
    if var standing = view.standing, standing.phase == .inviting {
      standing.phase = .sealed
      take(standing, view)
    }
    failover = nil
    effects.append(.answer(failure: failure))
  }
}

// MARK: - Splitting off

extension ForkParticipant {
  /// Makes attempts until the child has committed. Every sealed node does, so none depends on another to go on.
  private mutating func startSplitAttempt(_ view: ForkView) {
    guard splitAttempt == nil else { return }
    splitAttempt = FailoverAttempt(of: view.site, at: view.now, quietMilliseconds: view.quietMilliseconds)
    effects.append(.remind(.continueSplit, after: 0))
  }

  private mutating func continueSplit(_ view: ForkView) {
    guard view.isSplitting, !view.isStopped, let configuration = view.log?.configuration,
      let own = view.report
    else {
      splitAttempt = nil
      return
    }
    let situation = situation(own, in: configuration, view)
    switch splitAttempt?.step(at: view.now, in: situation) {
    case .refuse:
      splitAttempt = nil
      return startSplitAttempt(view)
    // The source makes the same choice. Further campaigns for it would only end its own.
    case .campaign(own.node, let term): campaign(after: term, view)
    case .campaign, .invite, .wait, nil: break
    }
    ask(situation.connected, then: .continueSplit)
  }
}
