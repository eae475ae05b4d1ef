import RaftCore

extension Driver {
  /// The distance between the terms of a fork's parent and its child. Otherwise, a parent that is still running could reach the
  /// child's terms, and a node with one of its entries would take that for the child's.
  private static var forkTermGap: UInt64 { 1 << 20 }

  var holdsCampaigns: Bool {
    mutating get { core.node.holdsCampaigns }
    set { core.node.holdsCampaigns = newValue }
  }

  /// Acts on the node's part in a fork.
  ///
  /// - Parameter isLeaving: Whether the node must no longer follow the leader that it knows.
  mutating func follow(_ standing: ForkStanding, isLeaving: Bool) {
    if isLeaving { core.node.leaveCluster(into: &core.outputs) }
    // The indexes that the parent gave to reads mean nothing in the child.
    if isLeaving, standing.latest.isSplit { core.endUnsentRequests(with: .leaderChanged) }
    // A write that the parent may have run must not run here too, or the list of lost writes would have one that is kept. But the
    // child of a split gets all entries up to the freeze, and so the outcomes of those that have changed the moving data.
    if isLeaving, standing.latest.isSplit, standing.phase != .fenced {
      core.hasWritesAtParent = core.writes.hasSent
    } else if isLeaving {
      core.endSentWrites(with: .leaderChanged)
    }
    guard standing.phase == .fenced else {
      core.node.forkChild = standing.latest.provisionalChild
      return
    }
    core.isFenced = true
    core.carryOut([.updateWithdrawal])
  }

  var isClaimed: Bool { mutating get { core.isClaimed } }

  /// Stops serving for good, because this node's address belongs to another cluster.
  mutating func yieldToClaim() {
    core.isClaimed = true
    core.carryOut([.updateWithdrawal])
  }

  var isApart: Bool { mutating get { core.isApart } }

  /// Stops or resumes serving as the only member, whose peers may be in another cluster.
  mutating func setApart(_ isApart: Bool) {
    core.isApart = isApart
    core.carryOut([.updateWithdrawal])
  }

  /// Campaigns to lead a fork's child. Its terms follow the calendar, like those after a recovery, because they are fencing tokens.
  mutating func takeOver(_ fork: Fork, after term: Term) {
    var fork = fork
    fork.time = core.time.proposalTime
    let dated = Revision.milliseconds(until: core.now.wallMilliseconds)
    let first = Term(max(dated, max(term, core.node.term).rawValue + Self.forkTermGap))
    core.node.takeOver(fork, after: core.node.lacksForkEntry ? first : term, into: &core.outputs)
  }

  /// Keeps the records of checks and of the history under the ID of another cluster from now on.
  mutating func moveRecords(
    history: (any ConsistencyCheckResultStorage)?, checks: (any ConsistencyCheckResultStorage)?
  ) {
    (core.history.shelf, core.history.unsavedFrom) = (history, .zero)
    if let checks { core.checks.shelf = checks }
  }
}
