import RaftCore
import RaftReplica

/// A copy of a running node, on which inputs are tried that a run rarely produces at the right moment. Each of them
/// could arrive in a real cluster. The run itself isn't affected.
struct RareInputProbe {
  private let core: RaftNode<Bytes>
  private let options: RaftOptions
  private let now: Ticks

  /// A node that no configuration has, such as one that was removed.
  private static let stranger = NodeID(2)

  init(_ running: RaftNode<Bytes>, at now: Ticks, options: RaftOptions) {
    var (core, outputs) = (running, Outputs())
    core.advance(to: now, into: &outputs)
    (self.core, self.options, self.now) = (core, options, now)
  }

  /// Whether the node answers a read without hearing from another node.
  var answersReadAtOnce: Bool { Self.answersRead(core) }

  /// Whether the node takes part in a campaign that no leader has ordered.
  var followsCampaign: Bool {
    let term = core.term.next
    let request = RequestVote(
      campaignTerm: term, lastEntry: core.lastEntry, isPreVote: false, isTransfer: false)
    return deliver(.requestVote(request), from: Self.stranger, term: term).core.term == term
  }

  var id: NodeID { core.id }

  /// Returns whether the node's configuration has a majority apart from these nodes.
  func keepsMajority(without others: [RareInputProbe]) -> Bool {
    hasMajority { voter in !others.contains { $0.id == voter } }
  }

  /// Returns whether the node would be elected if these nodes took part in its campaign.
  func wouldWin(among voters: [RareInputProbe]) -> Bool {
    hasMajority { id in voters.contains { $0.id == id && $0.core.lastEntry <= core.lastEntry } }
  }

  private func hasMajority(of isCounted: (NodeID) -> Bool) -> Bool {
    let (voters, outgoing) = (core.configuration.voters, core.configuration.outgoingVoters)
    return 2 * voters.count(where: isCounted) > voters.count
      && (outgoing.isEmpty || 2 * outgoing.count(where: isCounted) > outgoing.count)
  }

  /// Returns the rule that the node breaks, or nil if it keeps all.
  ///
  /// - Parameter process: Returns the number of the process that runs a node.
  func brokenRule(process: (NodeID) -> UInt64) -> String? {
    if let leader = core.leader, leader != core.id { return brokenRule(following: leader) }
    guard core.isLeader else { return nil }
    if followsCampaign { return "is deposed by a campaign, although a majority hears it" }
    let needsOthers = core.configuration.voters != [core.id]
    if needsOthers, !core.configuration.usesLeaseReads, answersReadAtOnce {
      return "answers a read without a round of heartbeats"
    }
    for peer in core.status.peers {
      let process = process(peer.id)
      if let rule = brokenRule(counting: peer, process) ?? brokenRule(sendingTo: peer, process) {
        return rule
      }
    }
    return nil
  }

  private func brokenRule(following leader: NodeID) -> String? {
    let heartbeat = Heartbeat(commitIndex: .zero, heldByAll: .zero, round: 1)
    let stale = deliver(.heartbeat(heartbeat), from: leader, term: Term(core.term.rawValue - 1))
    if stale.outputs.messages.contains(where: { $0.body == .heartbeatReply(HeartbeatReply(round: 1)) }) {
      return "answers a heartbeat of an earlier term"
    }
    var (copy, outputs) = (core, Outputs())
    copy.connectionLost(to: leader, into: &outputs)
    if core.configuration.usesLeaseReads, copy.ticksUntilNextDeadline < core.ticksUntilNextDeadline {
      return "campaigns early after a broken connection, although a lease may rest on it"
    }
    guard core.baseIndex > LogIndex(1), let term = core.term(at: core.baseIndex) else { return nil }
    let members = IndexedConfiguration(index: .zero, configuration: core.configuration)
    let older = Snapshot(
      last: EntryID(term: term, index: core.baseIndex.previous), configuration: members, bytes: 1,
      fingerprint: 1)
    let body = Message.Body.installSnapshot(InstallSnapshot(of: older, offset: 0, count: 1))
    copy.step(
      Message(from: leader, to: core.id, term: core.term, body: body), configuration: members, into: &outputs)
    return outputs.chunks.isEmpty ? nil : "receives a snapshot that is older than its state"
  }

  /// Tries replies that were delayed, and one from a peer that has restarted.
  private func brokenRule(counting peer: PeerStatus, _ process: UInt64) -> String? {
    guard peer.replication == .pipeline, peer.matchIndex > .zero else { return nil }
    let late: [AppendEntriesReply] = [
      .accepted(match: peer.matchIndex.previous), .rejected(previous: peer.matchIndex, hint: .zero),
    ]
    for reply in late {
      let copy = deliver(.appendEntriesReply(reply), from: peer.id, term: core.term, process: process).core
      if let known = copy.status.peers.first(where: { $0.id == peer.id }),
        known.matchIndex < peer.matchIndex || known.replication == .probe
      {
        return "lets a late reply undo what it knows about \(peer.id)"
      }
    }
    var (copy, outputs) = (core, Outputs())
    copy.advance(to: now + options.heartbeatTicks, into: &outputs)
    guard case .heartbeat(let heartbeat)? = outputs.messages.last(where: { $0.to == peer.id })?.body else {
      return nil
    }
    let reply = Message.Body.heartbeatReply(HeartbeatReply(round: heartbeat.round))
    copy.step(
      Message(from: peer.id, to: core.id, term: core.term, body: reply), from: ~process, into: &outputs)
    let isCounted = copy.status.peers.contains { $0.id == peer.id && $0.matchIndex > .zero }
    return isCounted ? "counts what the former process of \(peer.id) has acknowledged" : nil
  }

  /// Tries a compaction while the peer receives a snapshot, and a leadership transfer to it.
  private func brokenRule(sendingTo peer: PeerStatus, _ process: UInt64) -> String? {
    var (copy, outputs) = (core, Outputs())
    if case .snapshot = peer.replication, peer.lastHeard + options.electionTimeoutTicksMin > now,
      let last = core.snapshotsInUse.map(\.last.index).max()
    {
      // The log waits only for a peer that has a part of its snapshot to lose, so the peer reports a byte.
      for snapshot in core.snapshotsInUse {
        let reply = Message.Body.installSnapshotReply(.wants(fingerprint: snapshot.fingerprint, offset: 1))
        copy.step(
          Message(from: peer.id, to: core.id, term: core.term, body: reply), from: process, into: &outputs)
      }
      if copy.compact(through: core.appliedIndex) > max(last, core.baseIndex) {
        return "compacts the entries that \(peer.id) needs after its snapshot"
      }
    }
    guard (try? copy.transferLeadership(to: peer.id, into: &outputs)) != nil,
      outputs.messages.contains(where: { $0.body == .timeoutNow })
    else { return nil }
    if peer.matchIndex < core.lastEntry.index {
      return "orders \(peer.id) to campaign before it has caught up"
    }
    return Self.answersRead(copy) ? "reads under its lease after it has ordered a campaign" : nil
  }

  private func deliver(
    _ body: Message.Body, from sender: NodeID, term: Term, process: UInt64 = 0
  ) -> (core: RaftNode<Bytes>, outputs: Outputs) {
    var (copy, outputs) = (core, Outputs())
    copy.step(Message(from: sender, to: core.id, term: term, body: body), from: process, into: &outputs)
    return (copy, outputs)
  }

  private static func answersRead(_ core: RaftNode<Bytes>) -> Bool {
    var (copy, outputs) = (core, Outputs())
    let read = ReadID(boot: 0, number: .max)
    copy.readIndex(read, into: &outputs)
    return outputs.reads.contains { $0.id == read && $0.readIndex != nil }
  }
}

extension SimulatedWorld {
  /// Returns a probe of a host's node at this moment; nil if the host runs none.
  func probe(of node: SimulatedNode<Machine>) -> RareInputProbe? {
    node.process.map { RareInputProbe($0.driver.node, at: node.ticks(at: now), options: options.raft) }
  }

  /// Probes one host, and the next one at the next call.
  func probeCores() {
    let node = nodes[Int(now / 64) % nodes.count]
    let rule = probe(of: node)?.brokenRule { peer in nodes.first { $0.id == peer }?.shell?.boot ?? 0 }
    if let rule { report("probe", "\(node.address) \(rule)") }
  }
}
