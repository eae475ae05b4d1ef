import RaftCore
import RaftTransport

// The path of writes into the log. See ``PendingClientWrites`` for the node that receives the request, and
// ``ForwardedBatchTracker`` for the leader.

extension DriverCore {
  /// Accepts a write.
  ///
  /// - Parameter terms: The sender and the beginning of a client's write; nil for one of the program.
  /// - Parameter encoded: The command if it is already encoded. A large one then isn't copied.
  /// - Parameter isSurelyReadable: Whether the command needs no trial decoding.
  /// - Returns: The write's ticket. Exactly one completion with it will follow.
  mutating func submit(
    _ kind: OperationKind, session: SessionStamp, level: UInt8, version: Int, deadline: Deadline,
    on terms: RequestClientAndStartTime? = nil, encoded: Bytes?, isSurelyReadable: Bool = false,
    command: (inout ByteWriter) -> Void
  ) -> UInt64 {
    if let encoded, encoded.count - WriteBatchFormat.operationBytes > options.commandBytesMax {
      return submit(
        CommandChunks(encoded[...], isKeyed: kind.isKeyed), session: session, level: level, version: version,
        deadline: deadline, on: terms)
    }
    let ticket = takeTicket()
    guard admits(ticket, level: level, version: version) else { return ticket }
    let isReadable = isReadable
    switch writes.add(
      kind, session, ticket: ticket, deadline: deadline, bytesMax: options.commandBytesMax,
      isReadable: { isSurelyReadable || isReadable($0) }, command)
    {
    case .added: break
    case .unreadable: endings.append((ticket, .notExecuted(.unreadable)))
    case .large(let bytes):
      let pieces = CommandChunks(bytes, isKeyed: kind.isKeyed)
      submit(.init(ticket: ticket, stamp: session, deadline: deadline, pieces: pieces), on: terms)
    }
    return ticket
  }

  /// Accepts a write that is known to be larger than an entry, and returns its ticket.
  mutating func submit(
    _ pieces: CommandChunks, session: SessionStamp, level: UInt8, version: Int, deadline: Deadline,
    on terms: RequestClientAndStartTime? = nil
  ) -> UInt64 {
    let ticket = takeTicket()
    guard admits(ticket, level: level, version: version) else { return ticket }
    submit(.init(ticket: ticket, stamp: session, deadline: deadline, pieces: pieces), on: terms)
    return ticket
  }

  /// Accepts the writes of a group, and returns their tickets. Exactly one completion with each will follow.
  mutating func submit(_ group: borrowing WriteGroup, within milliseconds: UInt64?) -> Range<UInt64> {
    let (tickets, deadline) = (
      lastTicket + 1..<lastTicket + 1 + UInt64(group.writes.count), requestDeadline(in: milliseconds)
    )
    lastTicket = tickets.upperBound - 1
    let (bytesMax, limits) = (options.commandBytesMax, admission.limits)
    var position = 0
    while position < group.writes.count {
      let (first, ticket, range) = (
        group.writes[position], tickets.lowerBound + UInt64(position), group.range(at: position)
      )
      guard admits(ticket, level: first.level, version: first.version) else {
        position += 1
        continue
      }
      guard range.count - WriteBatchFormat.operationBytes <= bytesMax - WriteBatchFormat.unstampedBytes else {
        let pieces = CommandChunks(group.commands.bytes[range], isKeyed: group.kind.isKeyed)
        submit(.init(ticket: ticket, stamp: .none, deadline: deadline, pieces: pieces), on: nil)
        position += 1
        continue
      }
      // The writes that follow need no look of their own while they ask for no more than this one.
      let (requests, bytes) = (requestCount, writes.bytes)
      position = writes.add(group, from: position, ticket: ticket, deadline: deadline) { next, count, size in
        group.writes[next].level <= first.level && group.writes[next].version <= first.version
          && group.range(at: next).count <= bytesMax
          && limits.hasRoom(besides: requests + count, writeBytes: bytes + size)
      }
    }
    return tickets
  }

  /// Returns whether the node accepts a write of any size. If not, it completes the write.
  private mutating func admits(_ ticket: UInt64, level: UInt8, version: Int) -> Bool {
    let reason: ReplicaError.Reason
    if isWithdrawn || isStuck {
      reason = .notReady
    } else if level > FeatureLevel.lowestServed && level > committedLevel
      || version > 1 && version > committedVersion
    {
      reason = .notSupportedYet
    } else if !admission.accepts(besides: requestCount, writeBytes: writes.bytes) {
      reason = .busy
    } else {
      return true
    }
    endings.append((ticket, .notExecuted(reason)))
    return false
  }

  /// Accepts a command that is larger than an entry. It isn't decoded here, which could take long. If it can't
  /// be, every replica rejects it.
  private mutating func submit(_ write: LargeWriteSplitter.Write, on terms: RequestClientAndStartTime?) {
    if write.pieces.bytes > options.largeCommandBytesMax || write.pieces.bytes > UInt32.max {
      endings.append((write.ticket, .notExecuted(.tooLarge)))
    } else {
      requestTurn(for: write, on: terms)
    }
  }

  /// Returns the next ticket, a number that increases for the life of the process.
  mutating func takeTicket() -> UInt64 {
    lastTicket += 1
    return lastTicket
  }

  /// The number of pending requests.
  var requestCount: Int {
    writes.count + largeWrites.count + reads.count + readQueue.ready.count + memberChanges.count
  }

  // MARK: - On the node that received the request

  /// Sends the waiting writes if there is a leader that can accept them.
  ///
  /// In each term, the node sends nothing until it has applied an entry of that term. By then, the fate of
  /// everything sent earlier is known. What hasn't been applied never will be, because terms never decrease
  /// along the log. Counter-example to resending immediately: the former leader's entry is still in the new
  /// leader's log and is committed with it, so the write runs twice. The same applies to a leader and its own
  /// batches.
  mutating func sendWrites() {
    appendHeld()
    if hasWritesAtParent, lastApplied.term > writes.term {
      hasWritesAtParent = false
      endSentWrites(with: .leaderChanged)
    }
    if writes.hasSent, lastApplied.term > writes.term { writes.takeBack() }
    if !largeWrites.isEmpty { feedLargeWrite() }
    suspectLoss()
    guard writes.hasWaiting || resend.due != nil, let leader = node.leader, lastApplied.term == node.term,
      leader == id || links.isUp(leader, .bulk), isLevelServed, let configuration = ownConfiguration
    else { return }
    if writes.hasTakenBack { end(writes.expireSpared(at: now.ticks), with: .deadline) }
    writes.begin(node.term, since: configuration.index)
    if leader == id { return appendWrites() }
    if let due = resend.due, now.ticks >= due {
      resend.cancel()
      for batch in writes.sent { hand(batch.writer.bytes, to: leader) }
    }
    while !writes.isGathering(at: now.ticks), writes.prepare() {
      hand(writes.next, to: leader)
      writes.didSend(at: now.ticks)
    }
  }

  /// The last applied configuration, if this node is a member in it and in the latest one.
  ///
  /// Counter-example to checking only the end of the log: a node was removed and added again, and is applying
  /// the entries that it missed. It sends a batch, reaches a configuration without itself, takes that for its
  /// removal, and sends the batch again.
  private var ownConfiguration: IndexedConfiguration? {
    guard node.configuration.contains(id), let applied = node.configuration(at: lastApplied.index),
      applied.configuration.contains(id)
    else { return nil }
    return applied
  }

  private mutating func hand(_ batch: Bytes, to leader: NodeID) {
    let header = FrameHeader(kind: .batch, trafficClass: .bulk, target: leader, sender: id, boot: boot)
    let (term, since) = (writes.term, writes.since ?? .zero)
    effects.write(to: leader, .bulk) { writer in
      writer.writeFrame(header) { ForwardedBatch.write(batch, term: term, since: since, into: &$0) }
    }
  }

  /// Appends this leader's own batches. Batches that don't fit wait.
  private mutating func appendWrites() {
    resend.cancel()
    while !writes.isGathering(at: now.ticks), writes.prepare() {
      let time = time.proposalTime
      writes.stampNext(time)
      guard append(writes.next, at: time) != nil else { return }
      writes.didSend(at: now.ticks)
    }
  }

  /// Schedules resending the batches that the leader may lack.
  mutating func didLoseFrames(isFull: Bool) {
    guard writes.hasSent, writes.term == node.term else { return }
    resend.plan(at: now.ticks, isFull: isFull)
  }

  private mutating func suspectLoss() {
    guard writes.hasSent else { return resend.didProgress(at: now.ticks) }
    if resend.suspectsLoss(of: writes.sentBytes, at: now.ticks) { didLoseFrames(isFull: false) }
  }

  // MARK: - On the leader

  /// Appends a batch to this leader's log.
  ///
  /// - Returns: The index of the entry; nil if there is no room, or if a leadership transfer is in progress.
  mutating func append(_ batch: Bytes, at time: UInt64) -> LogIndex? {
    guard let entry = try? node.append(batch, bytes: UInt32(clamping: batch.count)) else { return nil }
    self.time.didPropose(at: time)
    hasAppended = true
    return entry.index
  }

  /// Handles a batch of client writes from another node.
  mutating func receive(_ handed: ForwardedBatch, from peer: NodeID) throws(MalformedBytes) {
    guard node.isLeader, handed.term == node.term else { return }
    let batch = try WriteBatchReader(handed.payload)
    guard let source = batch.source, source.node == peer else {
      throw MalformedBytes("a forwarded batch of writes did not originate at its sender", offset: 0)
    }
    noteMembers()
    guard
      intake.takes(
        source, batch.number, since: handed.since, bytes: handed.payload.count,
        bytesMax: 2 * PendingClientWrites.inflightBytesMax + options.commandBytesMax)
    else { return }
    // An entry that can't be read would stop every replica permanently.
    guard isReadable(batch) else { throw MalformedBytes("a forwarded write cannot be decoded", offset: 0) }
    intake.hold(handed.payload, of: source)
    appendHeld()
  }

  private func isReadable(_ batch: WriteBatchReader) -> Bool {
    var batch = batch
    let level = max(node.configuration.level, FeatureLevel.lowestServed)
    do {
      while let operation = try batch.next() {
        if operation.kind == .command {
          guard isReadable(operation.command) else { return false }
          continue
        }
        if operation.kind == .decision || operation.kind == .skipped { return false }
        if operation.kind == .keyedCommand {
          var command = operation.command
          _ = try IdempotentCommandPrefix(from: &command)
          guard isReadable(command) else { return false }
        }
        if operation.kind == .backup {
          _ = try BackupTable.change(in: operation.command, at: level)
        }
        if operation.kind == .timeOffset {
          _ = try LogToWallClockOffset(body: operation.command, at: level)
        }
        guard operation.kind == .part || operation.kind == .keyedPart else { continue }
        _ = try LargeCommandPart(operation.command)
      }
      return true
    } catch {
      return false
    }
  }

  private mutating func noteMembers() {
    intake.begin(node.term)
    guard !intake.knowsConfiguration(at: node.configurationIndex) else { return }
    if let configuration = node.configuration(at: node.lastEntry.index) { intake.note(configuration) }
  }

  /// Appends the batches received from other nodes, in order. They wait while there is no room or a
  /// leadership transfer is in progress. If this node loses leadership, it drops them, and those nodes send
  /// them to the next leader.
  private mutating func appendHeld() {
    guard node.isLeader else {
      if !intake.held.isEmpty { intake = ForwardedBatchTracker() }
      return
    }
    noteMembers()
    guard !intake.held.isEmpty else { return }
    // A node of 0.10 forwards writes at level 11 too.
    var hasRoom = node.configuration.level >= FeatureLevel.lowestServed
    for (source, payload) in intake.takeHeld() {
      var payload = payload
      let time = time.proposalTime
      payload.stampBatch(time: time)
      if hasRoom, let index = append(payload, at: time) {
        intake.await(index, for: source.node)
      } else {
        hasRoom = false
        intake.hold(payload, of: source)
      }
    }
  }

  /// Immediately notifies the nodes whose batches were committed, because their clients are waiting.
  mutating func announceCommits() {
    guard intake.hasAwaiting, node.isLeader else { return }
    for peer in intake.takeAwaiting(node.commitIndex) {
      node.announceCommit(to: peer, into: &outputs)
      drainOutputs()
      if let notice = notices.take(for: peer) { send(notice) }
    }
  }

  // MARK: - Applying

  /// Prepares for applying an entry.
  mutating func didBegin(_ entry: Entry<Bytes>) {
    isApplyingOwn = false
    switch entry.content {
    case .empty: break
    case .configuration(let configuration):
      appliedLevel = configuration.level
      if configuration.member(id) == nil { wasRemoved() }
    case .payload(let batch):
      var lost: [UInt64] = []
      isApplyingOwn = writes.isFirst(batch, in: entry.id.term, lost: &lost)
      for ticket in lost { endings.append((ticket, .notExecuted(.unreadable))) }
    }
    positionInOwn = 0
  }

  /// Records that the next operation of the entry has run. Returns its ticket if a client of this node is
  /// waiting for it.
  mutating func ticketOfNextOperation() -> UInt64? {
    guard isApplyingOwn else { return nil }
    defer { positionInOwn += 1 }
    return writes.end(positionInOwn)
  }

  /// Records that the current batch has been applied completely.
  mutating func didEndBatch() {
    if isApplyingOwn {
      if !largeWrites.isEmpty, writes.sent.first?.isPart == true { renewLargeDeadlines() }
      writes.removeFirst()
      resend.didProgress(at: now.ticks)
    }
    isApplyingOwn = false
  }

  // MARK: - Completing requests

  /// Completes writes whose outcome is unknown.
  private mutating func giveUp(_ tickets: [UInt64], _ reason: ReplicaError.Reason) {
    guard !tickets.isEmpty else { return }
    for ticket in tickets { endings.append((ticket, .unknown(reason))) }
    effects.report(.gaveUp(writes: tickets.count, term: writes.term, reason: reason))
  }

  private mutating func end(_ ended: [PendingClientWrites.AbandonedWrite], with reason: ReplicaError.Reason) {
    for write in ended where !write.isSent { endings.append((write.ticket, .notExecuted(reason))) }
    giveUp(ended.filter(\.isSent).map(\.ticket), reason)
  }

  /// Completes large writes that are certain not to run, because their last part doesn't exist yet.
  mutating func endLarge(with reason: ReplicaError.Reason, where isDue: (LargeWriteSplitter.Write) -> Bool) {
    for ticket in largeWrites.end(where: isDue) {
      admission.withdraw(ticket)
      endings.append((ticket, .notExecuted(reason)))
    }
    if !largeWrites.needsParts { admission.endPause() }
  }

  /// Handles a committed configuration that doesn't include this node. The leader has accepted nothing from
  /// this node since it appended that configuration. Writes that haven't been applied by now therefore never
  /// will be, and their clients must use another node.
  ///
  /// A joining node also applies configurations from before it was added. It hasn't sent anything yet, so its
  /// clients keep waiting.
  private mutating func wasRemoved() {
    guard writes.since != nil else { return }
    writes.takeBack()
    writes.rename()
    end(writes.endWaiting(), with: .stopping)
    endLarge(with: .stopping) { _ in true }
  }

  /// Handles a snapshot that has replaced entries, so the outcome of each is unknown. Batches that the leader
  /// may lack are never sent again, so the leader must not wait for their numbers.
  mutating func didSkipEntries(through last: EntryID) {
    giveUp(writes.removeSent(), .snapshot)
    writes.rename()
    for change in memberChanges.takeAll(through: last.index) {
      endings.append((change.ticket, .unknown(.snapshot)))
    }
  }

  var reasonOfExpiry: ReplicaError.Reason { mutating get { node.leader == nil ? .noLeader : .deadline } }

  /// Completes requests whose deadline has passed.
  mutating func expireRequests() {
    guard requestCount > 0 else { return }
    let reason = reasonOfExpiry
    end(writes.expire(at: now.ticks), with: reason)
    if let ticket = largeWrites.expireCurrent(at: now.ticks) {
      reject(ticket, as: reason, after: admission.expirePausedWrite())
    }
    for ticket in reads.expire(at: now.ticks) { readQueue.fail(ticket, reason) }
    for change in memberChanges.expire(at: now.ticks) { endings.append((change.ticket, .unknown(reason))) }
  }

  /// Completes requests whose callers no longer wait. A write that hasn't left the node never will.
  mutating func cancel(where isCancelled: (UInt64) -> Bool) {
    end(writes.cancel(where: isCancelled), with: .deadline)
    endLarge(with: .deadline) { isCancelled($0.ticket) }
    for ticket in reads.cancel(where: isCancelled) { readQueue.fail(ticket, .deadline) }
    readQueue.fail(with: .deadline) { isCancelled($0.ticket) }
    for change in memberChanges.cancel(where: isCancelled) {
      endings.append((change.ticket, .unknown(.deadline)))
    }
  }

  /// Completes the requests that only a member can finish, because this node no longer is one. It receives no
  /// new entries, so reads would wait for them forever, and no leader accepts its writes. Writes that were
  /// already sent still complete normally.
  mutating func endAsNoMember() {
    endLarge(with: .stopping) { _ in true }
    end(writes.endWaiting(), with: .stopping)
    withdrawWaitingRequests(of: nil, as: .stopping)
    for ticket in reads.takeAll() { readQueue.fail(ticket, .stopping) }
  }

  /// Completes the writes that a leader may have received. They are never sent again.
  mutating func endSentWrites(with reason: ReplicaError.Reason) { end(writes.endSent(), with: reason) }

  /// Completes all writes and reads.
  mutating func endClientRequests(with reason: ReplicaError.Reason) {
    endSentWrites(with: reason)
    endUnsentRequests(with: reason)
  }

  /// Completes the writes that no leader has got, and all reads.
  mutating func endUnsentRequests(with reason: ReplicaError.Reason) {
    end(writes.endWaiting(), with: reason)
    endLarge(with: reason) { _ in true }
    withdrawWaitingRequests(of: nil, as: reason)
    for ticket in reads.takeAll() { readQueue.fail(ticket, reason) }
  }

  /// Completes all requests, because the replica is stopping.
  mutating func endAll() {
    endClientRequests(with: .stopping)
    readQueue.fail(with: .stopping) { _ in true }
    for change in memberChanges.takeAll(through: LogIndex(.max)) {
      endings.append((change.ticket, .unknown(.stopping)))
    }
  }
}
