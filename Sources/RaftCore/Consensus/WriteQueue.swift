/// The changes that aren't durable yet, and the messages that must wait until they are.
///
/// The core never asks whether a write is done. It numbers writes as they are taken, and holds each message
/// that depends on a write under that number until the proof comes back. Writes complete in the order in
/// which they were taken.
@usableFromInline
struct WriteQueue: Sendable {
  /// The state that a message depends on, which determines the write it waits for.
  enum MessageDependency {
    /// Only the term and vote.
    case hardState
    /// The term, vote and log.
    case everything
  }

  private struct InflightWrite: Sendable {
    /// The index through which this write makes the log durable. Lowered if the log is truncated in the
    /// meantime.
    var through: LogIndex
    let waitingSince: Ticks
    /// The last index of the snapshot that this write installs, if any.
    let installs: LogIndex?
  }

  private struct HeldMessage: Sendable {
    var awaiting: UInt64
    var message: Message
  }

  /// The highest index known to be durable in the current log.
  @usableFromInline private(set) var durableIndex: LogIndex
  /// Whether there are changes since the last write was taken.
  @usableFromInline private(set) var isDirty = false
  /// The time since which changes have been waiting for the next write to be taken, as far as the queue has
  /// noticed.
  private var dirtySince: Ticks?
  private var taken: UInt64 = 0
  private var completed: UInt64 = 0
  /// The number of the write that makes the current hard state durable.
  private var hardStateSequence: UInt64 = 0
  /// The end of the log covered by writes already taken. Later entries go into the next one.
  private var writtenIndex: LogIndex
  private var inflight = RingBuffer<InflightWrite>()
  /// The snapshot that the next write installs, or that the last such write installed.
  private(set) var installing: Snapshot?
  private(set) var mustInstall = false
  private var held = RingBuffer<HeldMessage>()

  init(durable: LogIndex) {
    durableIndex = durable
    writtenIndex = durable
  }

  /// Whether all changes so far are durable.
  var isIdle: Bool { !isDirty && completed == taken }

  mutating func hardStateChanged() {
    isDirty = true
    hardStateSequence = taken + 1
  }

  mutating func logGrew() { isDirty = true }

  /// The time since which the oldest change that isn't durable has been waiting, either for its write to
  /// complete or for its write to be taken.
  ///
  /// Counter-example to counting from when writes are taken: a store does one thing at a time, and hangs
  /// while discarding part of the log. No more writes are taken, so none is overdue, and a leader that can't
  /// commit anything stays leader.
  var oldestWaiting: Ticks? { inflight.first?.waitingSince ?? dirtySince }

  /// Updates the queue after time has passed.
  mutating func notice(_ now: Ticks) {
    if isDirty, dirtySince == nil { dirtySince = now }
  }

  /// Whether a snapshot is being written to disk.
  var isInstalling: Bool { mustInstall || (0..<inflight.count).contains { inflight[$0].installs != nil } }

  /// Records that a snapshot has replaced the whole log. Writes in flight prove nothing about the entries
  /// after the snapshot.
  mutating func logWasReplaced(by snapshot: Snapshot) {
    isDirty = true
    installing = snapshot
    mustInstall = true
    writtenIndex = snapshot.last.index
    durableIndex = .zero
    for position in 0..<inflight.count { inflight[position].through = .zero }
  }

  /// Records that the log was truncated after `index`. Writes in flight that reach further now prove only the
  /// entries up to there.
  ///
  /// Counter-example that this prevents: entry 7 of term 2 is being written when a leader of term 3 replaces
  /// it. Then the proof of the first write arrives. If it still counted in full, entry 7 of term 3 would be
  /// acknowledged without being on any disk (scenario 11).
  mutating func logWasCut(after index: LogIndex) {
    isDirty = true
    writtenIndex = min(writtenIndex, index)
    durableIndex = min(durableIndex, index)
    for position in 0..<inflight.count { inflight[position].through = min(inflight[position].through, index) }
  }

  /// Takes the next write. Returns its number, the start of the log range that it covers, and the snapshot to
  /// install first.
  mutating func take(
    lastIndex: LogIndex, now: Ticks
  ) -> (sequence: UInt64, after: LogIndex, snapshot: Snapshot?)? {
    guard isDirty else { return nil }
    isDirty = false
    taken += 1
    let snapshot = mustInstall ? installing : nil
    mustInstall = false
    inflight.append(
      InflightWrite(through: lastIndex, waitingSince: dirtySince ?? now, installs: snapshot?.last.index))
    dirtySince = nil
    let after = writtenIndex
    writtenIndex = lastIndex
    return (taken, after, snapshot)
  }

  /// Records that write `sequence` is durable.
  ///
  /// - Returns: The last index of the snapshot that it installed, if any.
  mutating func complete(_ sequence: UInt64) -> LogIndex? {
    guard sequence == completed + 1, let write = inflight.popFirst() else {
      preconditionFailure("writes are completed in the order in which they were taken")
    }
    completed = sequence
    durableIndex = max(durableIndex, write.through)
    return write.installs
  }

  /// Returns the number of the write that a message must wait for, or nil if it can be sent immediately.
  func awaited(_ basis: MessageDependency) -> UInt64? {
    let sequence: UInt64
    switch basis {
    case .hardState: sequence = hardStateSequence
    case .everything: sequence = isDirty ? taken + 1 : taken
    }
    return sequence > completed ? sequence : nil
  }

  /// Visits the held messages in order, with a flag that says whether each must still wait.
  func forEachHeld(_ body: (Message, Bool) -> Void) {
    for position in 0..<held.count { body(held[position].message, held[position].awaiting > completed) }
  }

  /// The maximum number of held messages. Further ones are dropped, which is always safe. An election or a
  /// window of appends needs far fewer.
  static let heldMax = 4096

  /// Holds a message. If possible, it replaces an earlier one that adds nothing and waits for the same write.
  /// A disk may hang for hours while every heartbeat asks its node the same question.
  mutating func hold(_ message: Message, until sequence: UInt64) {
    for position in (0..<held.count).reversed()
    where held[position].awaiting == sequence && held[position].message.to == message.to {
      guard let body = message.body.merged(with: held[position].message.body) else { continue }
      held[position].message.body = body
      return
    }
    guard held.count < Self.heldMax else { return }
    held.append(HeldMessage(awaiting: sequence, message: message))
  }

  /// Returns the next held message that can be sent now. A message that waits only for the hard state may be
  /// behind one that waits for a later write.
  mutating func release() -> Message? {
    guard let first = held.first else { return nil }
    if first.awaiting <= completed { return held.popFirst()?.message }
    guard let position = (1..<held.count).first(where: { held[$0].awaiting <= completed }) else { return nil }
    return held.remove(at: position).message
  }

  /// Drops messages from terms before `term`. No node may rely on them anymore, and losing a message is
  /// always safe.
  mutating func dropHeld(before term: Term) { held.removeAll { $0.message.term < term } }
}

extension Message.Body {
  /// Returns one message that covers both this reply and an earlier one in the same term to the same node.
  /// Nil if each says something of its own.
  fileprivate func merged(with earlier: Self) -> Self? {
    switch (self, earlier) {
    case (.appendEntriesReply(.accepted(let match)), .appendEntriesReply(.accepted(let other))):
      .appendEntriesReply(.accepted(match: max(match, other)))
    case (.heartbeatReply(let reply), .heartbeatReply(let other)):
      .heartbeatReply(HeartbeatReply(round: max(reply.round, other.round)))
    case (.requestVoteReply(let reply), .requestVoteReply(let other)) where reply.isPreVote == other.isPreVote:
      self
    case (.appendEntriesReply(.rejected), .appendEntriesReply(.rejected)), (.staleTerm, .staleTerm),
      (.installSnapshotReply, .installSnapshotReply):
      self
    default: nil
    }
  }
}

extension Consensus {
  /// Sends a message once the state it depends on is on stable storage (thesis §3.8).
  ///
  /// This includes RequestVote, which announces a term, the candidate's own vote and a last entry. If it were
  /// sent early, a crash could lose all three. The node could then campaign again in the *same* term with a
  /// shorter log, and collect votes that were given to the longer one (scenario 18).
  mutating func sendOnceDurable(
    _ body: Message.Body, to peer: NodeID, after basis: WriteQueue.MessageDependency,
    into outputs: inout Outputs
  ) {
    let message = Message(from: id, to: peer, term: hardState.term, body: body)
    if let sequence = writes.awaited(basis) {
      writes.hold(message, until: sequence)
    } else {
      deliver(message, into: &outputs)
    }
  }

  mutating func send(_ body: Message.Body, to peer: NodeID, into outputs: inout Outputs) {
    outputs.send(Message(from: id, to: peer, term: hardState.term, body: body))
  }

  /// Redeems the proof of a write. This releases the messages that were waiting for it, and counts the
  /// leader's own entries.
  mutating func didPersist(_ durable: consuming DurableWrite, into outputs: inout Outputs) {
    if let installed = writes.complete(durable.redeem(for: token)) {
      // From now on, the state machine has the snapshot's state.
      handedOutIndex = max(handedOutIndex, installed)
      appliedIndex = max(appliedIndex, installed)
    }
    while let message = writes.release() { deliver(message, into: &outputs) }
    if isLeader, writes.durableIndex > commitIndex { advanceCommitIndex(into: &outputs) }
  }

  /// Sends a message. A node's vote for itself also comes through here, so it is counted only once it is
  /// durable.
  private mutating func deliver(_ message: Message, into outputs: inout Outputs) {
    guard message.to == id else { return outputs.send(message) }
    if message.term == hardState.term, case .requestVoteReply(let reply) = message.body {
      handle(reply, from: id, into: &outputs)
    }
  }

  mutating func takeWrite() -> PendingWrite? {
    guard let (sequence, after, snapshot) = writes.take(lastIndex: log.lastIndex, now: now) else {
      return nil
    }
    return PendingWrite(
      hardState: hardState, commitIndex: commitIndex, installs: snapshot?.last, after: after,
      through: log.lastIndex,
      replica: token, sequence: sequence)
  }

  /// Returns the next range for the state machine. It goes beyond what is durable on this node only if the
  /// caller requests that.
  ///
  /// Counter-example to always returning everything committed: a leader commits through two followers while
  /// its own write is in flight. Its state machine stores the entry, and a crash leaves it ahead of the log.
  mutating func takeCommitted(bytesMax: Int, aheadOfDisk: Bool) -> (after: LogIndex, through: LogIndex)? {
    // Entries after a snapshot can be applied only once the snapshot is installed.
    guard !writes.isInstalling else { return nil }
    let limit = aheadOfDisk ? commitIndex : min(commitIndex, writes.durableIndex)
    guard limit > handedOutIndex else { return nil }
    let after = handedOutIndex
    handedOutIndex = log.lastIndex(after: after, through: limit, bytesAtMost: bytesMax)
    return (after, handedOutIndex)
  }
}
