import RaftCore

// Packets that change nothing. They are neither kept nor sent.

extension NodeTransitionTable {
  /// Whether a packet can no longer have any effect, whatever happens to the node
  /// (``StateSpaceReduction/inertPackets``). Only the node's durable term counts, because a crash can lose a later one.
  ///
  /// - Answers of an earlier term are dropped. If rejections aren't sent (``StateSpaceReduction/refusals``,
  ///   ``StateSpaceReduction/bareTerms``), every other packet of an earlier term has no effect either.
  /// - A node that has voted grants its vote to no other candidate, and a candidate doesn't count a repeated
  ///   vote. This also requires that rejections aren't sent.
  /// - A node becomes a candidate only in a term that is new to it. If it isn't a candidate in its term, it
  ///   counts no votes of that term. If it doesn't lead either, it ignores acknowledgements of that term.
  func isInert(_ packet: UInt32, at node: UInt32) -> Bool {
    guard plan.shortcuts.contains(.inertPackets) else { return false }
    let hasNoRefusals = plan.shortcuts.isSuperset(of: [.refusals, .bareTerms])
    let message = packets[Int(packet)].message
    let explored = nodes[Int(node)]
    let durable = explored.disk.hardState
    guard message.term == durable.term else {
      return message.term < durable.term && (message.isAnswer || hasNoRefusals)
    }
    switch message.body {
    case .requestVote: return hasNoRefusals && durable.votedFor != nil
    case .requestVoteReply: return explored.core.role != .candidate
    case .heartbeatReply: return explored.isFollower
    case .appendEntriesReply: return explored.isFollower
    default: return false
    }
  }

  /// Whether a node has sent only what its disk backs. Some answers depend only on the node's term.
  func isSilent(_ effects: ExploredNode.Effects, of node: ExploredNode) -> Bool {
    effects.reads.isEmpty
      && effects.packets.allSatisfy { packet in
        switch packet.message.body {
        case .staleTerm, .heartbeatReply: packet.message.term == node.disk.hardState.term
        default: !isWorthSending(packet.message)
        }
      }
  }

  /// Whether a node in this state after a step writes at once (``StateSpaceReduction/earlySync``).
  func mayHurry(_ node: ExploredNode, _ effects: ExploredNode.Effects) -> Bool {
    plan.shortcuts.contains(.earlySync) && !node.core.isLeader && node.core.hasUnsavedChanges
      && isSilent(effects, of: node)
  }

  /// Whether later messages may overtake this one even if links keep the order. An answer held until a write
  /// completes is merged with answers held earlier, so answers can leave in another order.
  func mayBeOvertaken(_ message: Message) -> Bool {
    guard plan.shortcuts.contains(.earlySync), case .appendEntriesReply = message.body else { return false }
    return true
  }

  /// Whether the message can have an effect that matters.
  func isWorthSending(_ message: Message) -> Bool { shortcut(withholding: message) == nil }

  /// Returns the shortcut that withholds the message, if any.
  func shortcut(withholding message: Message) -> StateSpaceReduction? {
    let shortcut: StateSpaceReduction
    switch message.body {
    case .staleTerm: shortcut = .bareTerms
    case .requestVoteReply(let reply) where !reply.isGranted:
      shortcut = message.term == reply.campaignTerm ? .refusals : .bareTerms
    default: return nil
    }
    return plan.shortcuts.contains(shortcut) ? shortcut : nil
  }
}

extension Message {
  /// Whether a node in a later term silently drops the message.
  fileprivate var isAnswer: Bool {
    switch body {
    case .requestVoteReply, .appendEntriesReply, .heartbeatReply, .staleTerm: true
    default: false
    }
  }
}
