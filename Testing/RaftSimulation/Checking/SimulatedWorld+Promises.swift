import RaftCore
import RaftReplica
import RaftTransport

// Checks on what nodes promise each other, and on what they still know after a restart. A broken promise rarely
// leads to two leaders or a lost entry within one run, so it is reported when it is broken.

extension SimulatedWorld {
  /// Records a vote that a node sends, and checks that it acknowledges a snapshot only after installing it.
  func inspectPromise(in frame: Frame, of slot: Int) {
    guard let message = try? MessageCodec.decode(frame).message else { return }
    let node = nodes[slot]
    switch message.body {
    case .requestVote(let request) where !request.isPreVote:
      node.vote = HardState(term: request.campaignTerm, votedFor: message.from)
    case .requestVoteReply(let reply) where !reply.isPreVote && reply.isGranted:
      node.vote = HardState(term: reply.campaignTerm, votedFor: message.to)
    case .installSnapshotReply(.covered(let index)):
      let isEarly = node.process?.driver.withNode {
        $0.installingSnapshot?.last.index == index && $0.durableIndex < index
      }
      guard isEarly == true else { return }
      report("promises", "\(node.address) acknowledges the snapshot through \(index) before it is durable")
    default: break
    }
  }

  /// Records a vote that reaches a candidate.
  func noteVote(in frame: Frame, for slot: Int) {
    guard let process = nodes[slot].process,
      case .requestVoteReply(let reply)? = try? MessageCodec.decode(frame).message.body, reply.isGranted,
      !reply.isPreVote
    else { return }
    process.watch.votes.removeAll { $0.term < reply.campaignTerm }
    process.watch.votes.append((frame.header.sender, reply.campaignTerm, reply.isCertain))
  }

  /// Checks that a new leader has the votes of a majority whose logs are whole, or the votes of all.
  func inspectElection(of slot: Int, _ leader: DriverSummary) {
    guard let process = nodes[slot].process else { return }
    let isWhole = process.driver.withNode { !$0.isRegaining }
    let votes =
      process.watch.votes.filter { $0.term == leader.term } + [(nodes[slot].id, leader.term, isWhole)]
    for voters in [leader.configuration.voters, leader.configuration.outgoingVoters] {
      let certain = voters.count { voter in votes.contains { $0.voter == voter && $0.isCertain } }
      if 2 * certain <= voters.count, !voters.allSatisfy({ voter in votes.contains { $0.voter == voter } }) {
        report("votes", "\(nodes[slot].address) leads term \(leader.term) with \(certain) certain votes")
      }
    }
  }

  /// Checks what a starting process has found on its disk.
  func inspectRecovery(_ found: RecoveredState<Bytes>?, at slot: Int) {
    let node = nodes[slot]
    if let key = node.device.rottenKey {
      report("store", "\(node.address): the damaged record of key \(key) was not noticed")
    }
    if !node.device.volume.ledger.isKept {
      report("store", "\(node.address) starts from a log that lacks synced batches, or holds something else")
    }
    guard let found else { return }
    // Besides its entries, a log has three records: the identity, the base, and the term with the vote.
    if node.device.volume.ledger.openedPairs > found.entries.count + 3 {
      report("store", "\(node.address) stores entries from before the beginning of its log")
    }
    if let vote = node.vote, found.hardState.term <= vote.term, found.hardState != vote {
      report("promises", "\(node.address) has forgotten its vote in term \(vote.term)")
    }
  }
}
