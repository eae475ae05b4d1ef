// The election that makes a standby a cluster of its own. See Docs/internals/membership.md.
//
// The driver lets no message pass between a fork's parent and its child. So the child is an ordinary cluster, whose nodes merely
// begin with the parent's logs.

extension Consensus {
  /// Whether this node has entered a fork's child, and has only entries of the parent.
  var lacksForkEntry: Bool {
    forkChild != nil && configuration.sites.forks.last?.provisionalChild != forkChild
  }

  /// The configuration whose voters decide this node's campaign.
  var electorate: Configuration { takeover ?? configuration }

  /// Stops following the leader, or leading, because this node has left that cluster.
  mutating func leaveCluster(into outputs: inout Outputs) {
    hastyCampaignsLeft = 0
    becomeFollower(in: hardState.term, leader: nil, because: .removed, into: &outputs)
    dropIncoming(into: &outputs)
  }

  /// Campaigns to lead a fork's child, in a term after `term`. A node that has the entry of an earlier attempt continues that one.
  mutating func takeOver(_ fork: Fork, after term: Term, into outputs: inout Outputs) {
    guard forkChild == fork.provisionalChild, !isLeader, !isWriteOverdue, !writes.isInstalling else { return }
    var fork = fork
    (fork.committed, fork.base) = (commitIndex, log.last)
    guard let first = lacksForkEntry ? try? configuration.forking(fork) : configuration, first.isVoter(id)
    else { return }
    becomeFollower(in: max(term, hardState.term), leader: nil, because: .higherTerm, into: &outputs)
    takeover = lacksForkEntry ? first : nil
    requestVotes(isTransfer: false, into: &outputs)
  }

  /// Throws unless a majority of the designated site knows its present members, if a change alters those.
  ///
  /// That site may have to elect a leader by itself, so its members change one at a time, like voters. Counter-example: X, Y and
  /// Z get V and W, while X and Y are cut off. Then both X and Y, and Z, V and W, are a majority of the site as they know it.
  /// Members of a site without a majority can still be removed and replaced, because the operator vouches that they are gone.
  func confirmDesignatedSite(before next: Configuration) throws(ConfigurationChangeError) {
    let site = configuration.sites.designatedSite
    let (present, future) = (configuration.members(of: site), next.members(of: site))
    let index = configurations.current.index
    guard present != future, !present.isEmpty, !future.isEmpty,
      present.allSatisfy({ configuration.member($0)?.store == .durable }),
      2 * present.count(where: { progress[$0]?.match ?? .zero >= index }) <= present.count,
      future.count > present.count || 2 * present.count(where: isHeard) > present.count
    else { return }
    throw .changeUnderWay(at: index)
  }
}

extension RaftNode {
  /// Whether this node doesn't campaign by itself.
  package var holdsCampaigns: Bool {
    get { engine.holdsCampaigns }
    set { engine.holdsCampaigns = newValue }
  }

  /// The provisional ID of the fork's child that this node belongs to; nil if its cluster has never forked. Set this before any message of the child.
  package var forkChild: ClusterID? {
    get { engine.forkChild }
    set { engine.forkChild = newValue }
  }

  /// Whether this node belongs to a fork's child, and doesn't know of any entry that the child has committed.
  package var awaitsFork: Bool {
    forkChild != nil
      && configuration(at: commitIndex)?.configuration.sites.forks.last?.provisionalChild != forkChild
  }

  package var lacksForkEntry: Bool { engine.lacksForkEntry }

  /// The number of ticks since this node has led or heard from a leader, or else since its start.
  package var ticksWithoutLeader: UInt64 {
    isLeader ? 0 : engine.now.rawValue - engine.lastLeaderContact.rawValue
  }

  /// The last committed entry, and then the last later entry of each term.
  package var logOutline: [EntryID] {
    var (outline, index) = ([EntryID](), commitIndex)
    while let term = term(at: index) {
      outline.append(EntryID(term: term, index: index))
      guard index < lastEntry.index else { break }
      index = engine.log.endOfRun(containing: index.next)
    }
    return outline
  }

  /// Returns the end of the stored entries after an index that fit into a size. They include at least one, if there is one.
  package func lastStoredIndex(after index: LogIndex, bytesAtMost limit: Int) -> LogIndex {
    guard index >= baseIndex, index < durableIndex else { return index }
    return engine.log.lastIndex(after: index, through: durableIndex, bytesAtMost: limit)
  }
}
