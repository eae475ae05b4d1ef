// Recovery of a node whose log may have lost its end, because its machine failed before writes were synced,
// or its directory was restored from a copy. The lost entries may be committed, and this node may have been part
// of the majority that held them.

extension Consensus {
  /// The recovery of possibly lost entries. Until it is complete, the node's vote counts only together with
  /// the votes of all others.
  ///
  /// Counter-example that this prevents: leader 1 of three nodes commits entry 9 with 2 alone. 2 loses power,
  /// and with it the entry, and 1 is cut off. 2 and 3 are a majority and would elect one of themselves,
  /// although a client was told that entry 9 is safe.
  ///
  /// If all nodes vote for one candidate, no log is better than the candidate's, whatever was lost. So a
  /// cluster can recover even if all its machines failed at once.
  @usableFromInline
  struct LostEntryRecovery: Hashable, Sendable {
    /// The number of requests sent to leaders.
    var questions: UInt64 = 0
    /// The commit index at the time a leader was asked; nil until one has replied.
    var target: LogIndex?
  }

  /// Starts recovery, because a leader knows that this node once held more than it does now.
  mutating func noticeLoss(into outputs: inout Outputs) {
    guard regaining == nil else { return }
    regaining = LostEntryRecovery()
    outputs.trace(.entriesLost(after: log.lastIndex))
  }

  /// Asks the leader for its commit index, with each heartbeat until there is a reply.
  ///
  /// The request is sent as a read, so the leader verifies that it still leads. The reply identifies the
  /// request, so a reply to a previous process of this node doesn't count. Counter-example to using the
  /// commit index in the next message: that message may have been sent before the loss.
  mutating func askWhatIsCommitted(of leader: NodeID, into outputs: inout Outputs) {
    guard var asking = regaining, asking.target == nil else { return }
    asking.questions += 1
    regaining = asking
    send(.readIndex(ReadID(boot: token.life, number: asking.questions)), to: leader, into: &outputs)
  }

  /// Processes the reply to that request. Returns false if the reply belongs to a read.
  mutating func learnWhatIsCommitted(from reply: ReadIndexReply) -> Bool {
    guard reply.id.boot == token.life else { return false }
    if regaining?.target == nil { regaining?.target = reply.readIndex }
    return true
  }

  /// Ends recovery once the log holds everything that was committed when a leader was asked. If this node is
  /// the leader, it is enough to have committed an entry in its own term.
  mutating func endRegaining(into outputs: inout Outputs) {
    guard let target = isLeader ? termStartIndex : regaining?.target,
      min(commitIndex, writes.durableIndex) >= target
    else { return }
    regaining = nil
    outputs.trace(.entriesRegained(through: target))
  }
}
