import RaftCore
import RaftStore
import RaftTransport

// The steps by which nodes join a running cluster. This code carries out the decisions of ``JoinDecision``.

extension ClusterMembership {
  // MARK: - The joining node

  /// Asks the leader to let this node join, or another member if the leader isn't known. Schedules the next
  /// attempt.
  mutating func askToJoin() {
    guard founding != nil || around.isJoining else {
      nextAsk = nil
      return
    }
    nextAsk = now + KnownPeers.askMilliseconds
    // A removed node hears of no election, so a member's hint is newer than the leader that it knows.
    let leader = (rejoins ? around.leaderAddress : nil) ?? standing?.leaderAddress ?? around.leaderAddress
    let all = around.linked.filter { $0.cluster != nil }
    // After a split, the options lead to two clusters, and the wrong one must not keep the node from asking its own.
    let others = all.filter { $0.cluster != around.refusingCluster }
    let members = others.isEmpty ? all : others
    guard !members.isEmpty else { return }
    around.attempts += 1
    let target = members.first { $0.address == leader } ?? members[around.attempts % members.count]
    // If the leader doesn't respond, ask other members as well.
    if around.attempts % 10 == 0 { (around.leaderAddress, around.refusingCluster) = (nil, nil) }
    var request = JoinRequest(member: options.member(identity.node, at: address, identity.store))
    request.predecessor = options.predecessor
    send(request, .join, to: target.node)
  }

  mutating func receiveJoinReply(_ frame: Frame) throws(MalformedBytes) {
    switch try JoinReply(decoding: frame.body) {
    case .admitted(let cluster, let configuration):
      around.joinObstacle = nil
      join(cluster, configuration)
    case .ask(let address):
      guard standing == nil || around.isJoining, address != self.address, (try? Endpoint(address)) != nil
      else { return }
      around.leaderAddress = address
      refreshPeers()
    case .wait(let reason):
      around.joinObstacle = reason
      report(.joinWaits(reason: reason))
    case .refused(let reason):
      around.refusingCluster = around.linked.first { $0.node == frame.header.sender }?.cluster
      around.joinObstacle = reason
      report(.joinRefused(reason: reason))
    }
  }

  /// Becomes a member of a running cluster, with an empty log, once that is durable.
  private mutating func join(_ cluster: ClusterID, _ configuration: Configuration) {
    guard founding != nil, beginning == nil else { return }
    around.isJoining = true
    around.wasMember = true
    let state = RecoveredState<Bytes>(
      hardState: .initial, base: .zero,
      baseConfiguration: IndexedConfiguration(index: .zero, configuration: configuration),
      entries: [], commitIndex: .zero, appliedIndex: .zero)
    enter(cluster, configuration, state, isJoining: true)
  }

  /// Whether this node asks for its vote again after it was demoted or removed.
  var rejoins: Bool { options.automation.isElastic && departure == nil && !around.isGone }

  /// Asks to join under the same ID. That is safe, because the node still has its log and its vote on disk.
  mutating func rejoin() {
    guard !around.isJoining, !isStopping else { return }
    around.isJoining = true
    report(.joinWaits(reason: "this node is no longer a voter, and asks to be promoted again"))
    askToJoin()
  }

  /// Ends the joining phase, now that the node votes, or follows the log as a standby.
  mutating func endJoining() {
    around.isJoining = false
    nextAsk = nil
    refreshPeers()
    act(.settle(storedIdentity))
  }

  // MARK: - The member that receives the request

  mutating func receiveJoin(_ frame: Frame) throws(MalformedBytes) {
    guard standing != nil else { return }
    let request = try JoinRequest(decoding: frame.body)
    let newcomer = request.member
    guard newcomer.id == frame.header.sender, (try? Endpoint(newcomer.address)) != nil else {
      throw MalformedBytes("a join request has another node's id, or an invalid address", offset: 0)
    }
    guard SiteName.isValid(newcomer.site) else {
      throw MalformedBytes("the name of a site must be \(SiteName.rule)", offset: 0)
    }
    guard newcomer.address != address else {
      throw MalformedBytes("a joining node claims the address of this node", offset: 0)
    }
    // A node that has moved its data aside knows that the member is gone, which spares the operator a replacement.
    if let former = request.predecessor.flatMap({ standing?.configuration.member($0) }),
      former.address == newcomer.address
    {
      around.replace(former, at: former.address, now: now)
    }
    around.joiningNodes.asked(newcomer, now: now)
    refreshPeers()
    answerJoiningNodes()
  }

  /// Responds to the joining nodes that are connected by now.
  mutating func answerJoiningNodes() {
    let around = around
    for newcomer in self.around.joiningNodes.takeAsking(linked: { around.isProven($0) }) {
      // An initial member that hasn't learned of its cluster starts with the entry that all logs start with.
      // One that has, and has lost its vote since, would ignore that message and ask forever.
      if let founded, founded.configuration.member(newcomer.id) == newcomer,
        around.linked.contains(where: { $0.node == newcomer.id && $0.cluster == nil })
          || standing?.configuration.isVoter(newcomer.id) == true
      {
        send(founded, .founded, to: newcomer.id)
      } else if let reply = reply(to: newcomer) {
        send(reply, .joinReply, to: newcomer.id)
      }
    }
  }

  /// Returns what a node announces too little of for a cluster; nil if it can follow the log.
  private static func shortfall(of node: LocalIdentity, in configuration: Configuration) -> String? {
    if node.level < configuration.level {
      return "supports only feature level \(node.level), and the cluster is at level \(configuration.level)"
    }
    guard node.machineVersion < configuration.machineVersion else { return nil }
    return
      "runs version \(node.machineVersion) of the state machine, and the cluster is at version \(configuration.machineVersion)"
  }

  /// Judges a joining node. Returns nil if the response has to wait until a change has started.
  private mutating func reply(to newcomer: Member) -> JoinReply? {
    guard let standing, let cluster = identity.cluster else { return nil }
    guard standing.isLeader else {
      return standing.leaderAddress.map { .ask(address: $0) } ?? .wait(reason: JoinReply.noLeader)
    }
    let configuration = standing.configuration
    if let known = around.linked.first(where: { $0.node == newcomer.id })?.identity,
      let reason = Self.shortfall(of: known, in: configuration)
    {
      return refuse(
        newcomer,
        "\(newcomer.address) \(reason): install the version there that the other nodes run, without --hold-level"
      )
    }
    // The newcomer would serve the data in this node's place.
    guard !around.isClaimed else {
      return .wait(reason: "\(address) has stopped serving; see raftnode status")
    }
    guard !hasUnrecordedSite else { return .wait(reason: "the leader is recording its site") }
    let admission = decision(on: newcomer, in: cluster, configuration)
    switch admission {
    case .refused(let reason): return refuse(newcomer, reason)
    case .votes, .standsBy: break
    case .change where admission.isProbation(of: newcomer, in: configuration) && !hasSettled(newcomer.id):
      break
    case .change(let changes):
      // Counter-example to continuing immediately: a leader that was alone lets two nodes join while its disk
      // hangs. It is killed and restarted, doesn't know about them, and bootstraps a second cluster.
      if file?.isBehind ?? false {
        noteMembers()
        return .wait(reason: "\(address) is still saving its member list to --volume")
      }
      guard configuration.member(newcomer.id) != nil else {
        propose(changes, for: .admission(newcomer.id))
        return nil
      }
      // A learner still receives the cluster and its configuration.
      propose(changes, for: .promotion)
    }
    return standing.isCommitted
      ? .admitted(cluster, configuration) : .wait(reason: "the leader is adding this node")
  }

  private mutating func decision(on newcomer: Member, in cluster: ClusterID, _ configuration: Configuration)
    -> JoinDecision
  {
    let replaced = replaced(by: newcomer, in: configuration)
    let isPermitted =
      !replaced.isEmpty || around.permissions.contains(newcomer.address, now: now)
      || around.expected.contains(newcomer.address)
    let rule = JoinRule(
      admission: options.joinAdmission, hasKey: hasKey, cluster: cluster, configuration: configuration,
      links: around.linked)
    return JoinDecision(
      of: newcomer, in: configuration, replacing: replaced,
      objection: rule.objection(to: newcomer, isPermitted: isPermitted))
  }

  private mutating func refuse(_ newcomer: Member, _ reason: String) -> JoinReply {
    report(.newcomerRefused(address: newcomer.address, reason: reason))
    around.joiningNodes.noteRefusal(of: newcomer.id, reason)
    return .refused(reason: reason)
  }

  /// Whether a learner has been healthy long enough to get a vote.
  private mutating func hasSettled(_ learner: NodeID) -> Bool {
    let isHealthy = peers.first { $0.id == learner }?.isCaughtUp ?? false
    return around.learners.note(learner, isHealthy: isHealthy, now: now) >= options.settleMilliseconds
  }
}
