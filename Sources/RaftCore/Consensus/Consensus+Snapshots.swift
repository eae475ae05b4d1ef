// Snapshots, for peers that need compacted entries (thesis §5.1, §5.3).

extension Consensus {
  /// A snapshot being sent to a peer, a few chunks at a time.
  struct OutgoingSnapshot: Sendable {
    let peer: NodeID
    let snapshot: Snapshot
    /// The number of bytes that the peer has stored.
    var acknowledged: UInt64 = 0
    /// The offset of the next chunk to send. The chunks between ``acknowledged`` and here are in flight.
    var next: UInt64 = 0
    /// The time of the last chunk sent or acknowledged.
    var lastProgress: Ticks
    /// The number of retries since the last acknowledgement.
    var retries = 0
    /// Whether the peer's latest reply has asked for the beginning, as it does after it has discarded its part.
    var isStartingOver = false
  }

  /// A snapshot being received from a leader.
  struct IncomingSnapshot: Sendable {
    let snapshot: Snapshot
    let term: Term
    /// The end offset of the last chunk passed to the driver.
    var taken: UInt64 = 0
    /// The number of bytes that the driver has stored; nil before it has stored the first chunk.
    var stored: UInt64?
    /// Whether the driver has been given a chunk. Even an empty snapshot has one.
    var hasBegun = false
    var isComplete: Bool { stored == snapshot.bytes }
    var isStoring: Bool { stored ?? 0 < taken }

    /// Returns whether a chunk is the next one and may wait for the disk. The leader chooses how many chunks
    /// it sends at a time, but it must not be able to fill this node's memory, not even with empty chunks.
    func takes(_ request: InstallSnapshot) -> Bool {
      guard request.offset == taken, request.count > 0 || (snapshot.bytes == 0 && !hasBegun) else {
        return false
      }
      return !isStoring || request.end - (stored ?? 0) <= Self.waitingBytesMax
    }

    private static let waitingBytesMax: UInt64 = 64 << 20
  }

  // MARK: - Sending

  /// Accepts a snapshot that the driver can send.
  mutating func offer(_ snapshot: Snapshot, into outputs: inout Outputs) {
    if let known = self.snapshot, known.last.index > snapshot.last.index { return }
    self.snapshot = snapshot
    for position in progress.peers.indices where progress.peers[position].state == .needsSnapshot {
      startSnapshot(to: position, into: &outputs)
    }
  }

  /// Withdraws the current snapshot, because the driver can no longer send it.
  mutating func withdrawSnapshot() {
    guard let withdrawn = snapshot else { return }
    snapshot = nil
    for sending in snapshotsUnderWay where sending.snapshot == withdrawn {
      if let position = progress.position(of: sending.peer) {
        progress.modify(position) { $0.needSnapshot() }
      }
    }
    snapshotsUnderWay.removeAll { $0.snapshot == withdrawn }
  }

  /// Sends the newest snapshot to a peer that needs compacted entries, or waits until there is one that the
  /// log continues.
  mutating func startSnapshot(to position: Int, into outputs: inout Outputs) {
    let peer = progress.peers[position].id
    snapshotsUnderWay.removeAll { $0.peer == peer }
    guard let snapshot, snapshot.last.index >= log.base.index else {
      return progress.modify(position) { $0.needSnapshot() }
    }
    progress.modify(position) { $0.receiveSnapshot() }
    snapshotsUnderWay.append(OutgoingSnapshot(peer: peer, snapshot: snapshot, lastProgress: now))
    outputs.trace(.snapshotStarted(to: peer, last: snapshot.last))
    sendChunk(snapshotsUnderWay.count - 1, into: &outputs)
    fillWindow(snapshotsUnderWay.count - 1, into: &outputs)
  }

  private mutating func sendChunk(_ position: Int, into outputs: inout Outputs) {
    let sending = snapshotsUnderWay[position]
    let left = sending.snapshot.bytes - sending.next
    let count = UInt32(min(left, UInt64(options.snapshotChunkBytes)))
    snapshotsUnderWay[position].lastProgress = now
    snapshotsUnderWay[position].next += UInt64(count)
    send(
      .installSnapshot(InstallSnapshot(of: sending.snapshot, offset: sending.next, count: count)),
      to: sending.peer, into: &outputs)
  }

  /// Sends as many chunks as may be in flight. While the peer stores one, the next is being read and a third
  /// is on the network.
  private mutating func fillWindow(_ position: Int, into outputs: inout Outputs) {
    let window = UInt64(options.snapshotChunkBytes) * UInt64(options.snapshotInflightChunksMax)
    while snapshotsUnderWay[position].next < snapshotsUnderWay[position].snapshot.bytes,
      snapshotsUnderWay[position].next - snapshotsUnderWay[position].acknowledged < window
    {
      sendChunk(position, into: &outputs)
    }
  }

  /// Resends unacknowledged chunks to a live peer, or starts sending a snapshot if there is one by now.
  mutating func resumeSnapshot(to position: Int, into outputs: inout Outputs) {
    let peer = progress.peers[position]
    guard let sending = snapshotsUnderWay.firstIndex(where: { $0.peer == peer.id }) else {
      if let snapshot, snapshot.last.index >= log.base.index { startSnapshot(to: position, into: &outputs) }
      return
    }
    // Retries slow down, and send only one chunk each. Counter-example: the connection is so slow that a
    // window takes longer than a retry. If each retry sent the whole window again, copies would fill the
    // connection, and the snapshot would never arrive.
    let patience =
      options.snapshotRetryTicks << min(snapshotsUnderWay[sending].retries, Self.retryDoublingsMax)
    guard now >= snapshotsUnderWay[sending].lastProgress + (patience + 2 * pace.acknowledgement) else {
      return
    }
    // While the peer was away, the log may have been compacted beyond the snapshot.
    if snapshotsUnderWay[sending].snapshot.last.index < log.base.index {
      startSnapshot(to: position, into: &outputs)
    } else {
      snapshotsUnderWay[sending].retries += 1
      snapshotsUnderWay[sending].next = snapshotsUnderWay[sending].acknowledged
      // Send a chunk even if there is nothing left. The peer may have all of them and be waiting for a
      // request to install the snapshot.
      sendChunk(sending, into: &outputs)
    }
  }

  private static var retryDoublingsMax: Int { 4 }

  /// Stops sending a snapshot to a peer that no longer needs one.
  mutating func endSnapshot(to peer: NodeID, into outputs: inout Outputs) {
    guard let position = snapshotsUnderWay.firstIndex(where: { $0.peer == peer }) else { return }
    outputs.trace(.snapshotFinished(to: peer, last: snapshotsUnderWay[position].snapshot.last))
    sentSnapshots &+= 1
    snapshotsUnderWay.remove(at: position)
  }

  mutating func handle(
    _ reply: InstallSnapshotReply, from peer: NodeID, _ process: UInt64, into outputs: inout Outputs
  ) {
    guard isLeader, let position = progress.position(of: peer),
      progress.modify(position, { $0.isOfPresentProcess(process) })
    else { return outputs.trace(.ignored(from: peer, reason: .stale)) }
    let now = now
    progress.modify(position) { $0.lastHeard = now }
    switch reply {
    case .wants(let fingerprint, let offset):
      guard let sending = snapshotsUnderWay.firstIndex(where: { $0.peer == peer }),
        snapshotsUnderWay[sending].snapshot.fingerprint == fingerprint
      else { return outputs.trace(.ignored(from: peer, reason: .stale)) }
      guard offset <= snapshotsUnderWay[sending].snapshot.bytes else {
        return outputs.trace(.ignored(from: peer, reason: .impossible))
      }
      snapshotsUnderWay[sending].isStartingOver = offset == 0
      // Only a timeout causes a resend, because the replies to chunks in flight may arrive after this one.
      guard offset != snapshotsUnderWay[sending].acknowledged else { return }
      // A peer that restarted starts from the beginning. A peer that got part of the snapshot from another
      // leader continues from there.
      let isElsewhere =
        offset < snapshotsUnderWay[sending].acknowledged || offset > snapshotsUnderWay[sending].next
      snapshotsUnderWay[sending].acknowledged = offset
      snapshotsUnderWay[sending].lastProgress = now
      snapshotsUnderWay[sending].retries = 0
      if isElsewhere { snapshotsUnderWay[sending].next = offset }
      fillWindow(sending, into: &outputs)
    case .covered(let index):
      handle(.accepted(match: index), from: peer, process, into: &outputs)
    }
  }

  /// The highest index that the log may be compacted through. It keeps the entries after any snapshot being
  /// sent to a live peer. Otherwise, that peer would need another snapshot as soon as it had this one, and
  /// never catch up.
  ///
  /// A peer that starts over has nothing to lose. Counter-example to waiting for it: it has no room for the snapshot,
  /// and discards it again and again. The log then fills the disk of each leader in turn.
  var compactionLimit: LogIndex {
    // A store can't discard entries that it hasn't written yet.
    var limit = min(appliedIndex, writes.durableIndex)
    for sending in snapshotsUnderWay where !sending.isStartingOver {
      guard let peer = progress[sending.peer], peer.lastHeard + options.electionTimeoutTicksMin > now else {
        continue
      }
      limit = min(limit, sending.snapshot.last.index)
    }
    return max(limit, log.base.index)
  }

  /// Whether a live peer is waiting for a snapshot that the driver hasn't provided yet.
  @inlinable var wantsSnapshot: Bool {
    progress.wantsSnapshot(at: now, silenceMax: options.electionTimeoutTicksMin)
  }

  // MARK: - Receiving

  mutating func handle(
    _ request: InstallSnapshot, configuration: IndexedConfiguration?, from leader: NodeID,
    into outputs: inout Outputs
  ) {
    guard let configuration, configuration.index <= request.last.index else {
      return outputs.trace(.ignored(from: leader, reason: .impossible))
    }
    let snapshot = Snapshot(
      last: request.last, configuration: configuration, bytes: request.bytes, fingerprint: request.fingerprint
    )
    guard heardLeader(leader, into: &outputs), !isCovered(snapshot, from: leader, into: &outputs) else {
      return
    }
    if incoming?.snapshot != snapshot {
      // A leader never goes back to an older snapshot within a term, so this message was delayed.
      if let known = incoming, known.term == hardState.term, known.snapshot.last.index > snapshot.last.index {
        return outputs.trace(.ignored(from: leader, reason: .stale))
      }
      dropIncoming(into: &outputs)
      incoming = IncomingSnapshot(snapshot: snapshot, term: hardState.term)
    }
    guard var receiving = incoming else { return }
    if receiving.isComplete { return install(snapshot, for: leader, into: &outputs) }
    guard receiving.takes(request) else {
      // While a chunk is being stored, the reply to that one tells the leader how to continue.
      if receiving.isStoring { return }
      return sendOnceDurable(
        .installSnapshotReply(.wants(fingerprint: snapshot.fingerprint, offset: receiving.taken)),
        to: leader, after: .hardState, into: &outputs)
    }
    receiving.taken = request.end
    receiving.hasBegun = true
    incoming = receiving
    outputs.store(request)
  }

  /// Returns whether the log already covers a snapshot. If so, notifies the leader.
  private mutating func isCovered(
    _ snapshot: Snapshot, from leader: NodeID, into outputs: inout Outputs
  ) -> Bool {
    if snapshot.last.index <= commitIndex {
      if let term = log.term(at: snapshot.last.index), term != snapshot.last.term {
        // Committed entries are the same on all nodes, so this can't be a snapshot of this cluster
        // (scenario 71).
        outputs.trace(.ignored(from: leader, reason: .impossible))
        return true
      }
    } else {
      guard log.contains(snapshot.last) else { return false }
      // There is nothing to install. The entries that lead to the snapshot's state are in the log, and
      // committed.
      commit(through: snapshot.last.index, into: &outputs)
    }
    if let known = incoming, known.snapshot.last.index <= commitIndex { dropIncoming(into: &outputs) }
    outputs.trace(.snapshotRefused(from: leader, last: snapshot.last))
    sendOnceDurable(
      .installSnapshotReply(.covered(through: commitIndex)), to: leader, after: .everything, into: &outputs)
    return true
  }

  mutating func dropIncoming(into outputs: inout Outputs) {
    guard let dropped = incoming else { return }
    incoming = nil
    outputs.discard(dropped.snapshot)
  }

  /// Records that the driver has stored a chunk, and has verified the whole snapshot if it was the last one.
  mutating func didStoreChunk(
    fingerprint: UInt64, through offset: UInt64, into outputs: inout Outputs
  ) {
    guard var receiving = incoming, receiving.snapshot.fingerprint == fingerprint,
      ((receiving.stored ?? 0)...receiving.taken).contains(offset)
    else { return }
    receiving.stored = offset
    incoming = receiving
    // Candidates and leaders don't install snapshots, and wait for the next leader. A candidate requests
    // votes for the log it has, and a leader's log only grows.
    guard case .follower(let leader?) = role else { return }
    if receiving.isComplete { return install(receiving.snapshot, for: leader, into: &outputs) }
    sendOnceDurable(
      .installSnapshotReply(.wants(fingerprint: fingerprint, offset: offset)), to: leader, after: .hardState,
      into: &outputs)
  }

  /// Restarts the transfer, because the driver couldn't store a chunk or the received data is corrupt.
  mutating func didFailToStore(fingerprint: UInt64, into outputs: inout Outputs) {
    guard let receiving = incoming, receiving.snapshot.fingerprint == fingerprint else { return }
    dropIncoming(into: &outputs)
    guard case .follower(let leader?) = role else { return }
    sendOnceDurable(
      .installSnapshotReply(.wants(fingerprint: receiving.snapshot.fingerprint, offset: 0)), to: leader,
      after: .hardState, into: &outputs)
  }

  /// Replaces the whole log with the snapshot, because the log ends before it or contradicts it. The next
  /// write passes this on to the store. Until its proof is back, the old state stands, and the applier gets
  /// no entries.
  private mutating func install(_ snapshot: Snapshot, for leader: NodeID, into outputs: inout Outputs) {
    guard !isCovered(snapshot, from: leader, into: &outputs) else { return }
    incoming = nil
    log = LogTermsAndSizes(base: snapshot.last)
    // This also drops a configuration that was appended but isn't part of the snapshot (scenario 48).
    configurations = ConfigurationLog(base: snapshot.configuration)
    writes.logWasReplaced(by: snapshot)
    commit(through: snapshot.last.index, into: &outputs)
    outputs.trace(.snapshotInstalled(last: snapshot.last))
    outputs.trace(.configurationChanged(at: snapshot.configuration.index))
    sendOnceDurable(
      .installSnapshotReply(.covered(through: snapshot.last.index)), to: leader, after: .everything,
      into: &outputs)
  }
}

extension FollowerProgressTable {
  @usableFromInline
  func wantsSnapshot(at now: Ticks, silenceMax: Int) -> Bool {
    peers.contains { peer in peer.state == .needsSnapshot && peer.lastHeard + silenceMax > now }
  }
}
