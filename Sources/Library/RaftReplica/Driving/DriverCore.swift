import RaftCore
import RaftStore
import RaftTransport

/// The parts of a ``Driver`` that don't depend on the state machine, which is nearly everything.
/// A concern with its own state is a
/// value among its properties. The extensions connect these values to the protocol and to the effects.
struct DriverCore: Sendable {
  let id: NodeID
  let boot: UInt64
  let address: String
  let options: ReplicaOptions

  var node: RaftNode<Bytes>
  var outputs: Outputs
  var effects = DriverEffects()
  /// The writes that ended without a result from the state machine, in order.
  var endings: [(ticket: UInt64, error: ReplicaError)] = []
  var now: MonotonicAndWallTime

  // The store.
  var disk: DiskTaskTracker
  var compactor: LogCompactor
  var erasure = SplitErasure()
  /// The number of chunks in ``outputs`` that have been collected, and the number of discarded snapshots.
  var chunksSeen = 0
  var discardsSeen = 0

  // Requests that wait for their turn.
  var admission: AdmissionController
  /// The reasons for which the requests in ``endings`` have waited in vain.
  var expiredWaits: [UInt64: AdmissionWaitReason] = [:]

  // Writes.
  var lastTicket: UInt64 = 0
  var writes: PendingClientWrites
  var largeWrites: LargeWriteSplitter
  var resend = ResendTimer()
  /// The batches received from other nodes while this one leads.
  var intake = ForwardedBatchTracker()
  /// Whether the sent writes went to the cluster that this node has split off from. They are never sent again.
  var hasWritesAtParent = false
  var memberChanges = PendingMembershipChanges()
  /// Whether there are new entries that haven't been sent to the followers yet.
  var hasAppended = false
  var notices = DeferredCommitNotices()
  var time: ClusterTimeTracker
  /// The last applied entry.
  var lastApplied: EntryID
  /// The feature level at that entry.
  var appliedLevel = FeatureLevel.lowest
  /// Whether the entry being applied is the first of the sent batches, and how many of its operations have
  /// run.
  var isApplyingOwn = false
  var positionInOwn = 0
  /// The time that slow disks and long links add to each commit, in ticks.
  var commitDelayTicks = 0
  /// The last of the committed entries that the core has released for applying; nil if all of them have been
  /// applied.
  var applyingThrough: LogIndex?
  /// Whether the state machine waits until the log is written, because its state will be stored when the node
  /// stops.
  var isStopping = false
  var machine = StateMachineActivity()
  var rescue = RescueActivity()

  // Reads.
  var reads: LinearizableReadBatches
  var readQueue = ReadyReadQueue()

  /// The snapshot chunks to send to peers.
  var pacing: SnapshotSendRateLimiter

  /// The reason why no more entries can be applied; nil if all committed entries are readable.
  var obstacle: StoreError?
  /// Returns whether a command can be read.
  let isReadable: @Sendable (ByteReader) -> Bool

  // Checks of the state, and repairs.
  var checks: ConsistencyChecker
  var checkPlan = ConsistencyCheckSchedule()
  var repair = StateRepair()
  var lender: RepairSource
  var history = HistoryConflictDetector()
  /// Whether the node serves no clients and no snapshots, because it is outvoted, being repaired, fenced, or has another history.
  var isWithdrawn = false
  var isFenced = false
  /// Whether another cluster has a member at this node's address, and the node has yielded to it.
  var isClaimed = false
  /// Whether the node is its cluster's only member, and its peers are, or may be, in another one.
  var isApart = false
  /// The earliest time at which a withdrawn leader tries again to transfer leadership.
  var nextHandover = Ticks.zero
  /// The space on the node's disk; nil if it is unknown.
  var space: VolumeSpace?

  // The peers, and what was last reported about them.
  var links: PeerLinkTable
  var peerStores = PeerStores()
  var reported = LastReportedState()
  private var nextDeadlineCheck = Ticks.zero

  init(
    id: NodeID, boot: UInt64, address: String, recovered: RecoveredState<Bytes>, applied: EntryID,
    keepsLogBehindSnapshot: Bool, options: ReplicaOptions, seed: UInt64, now: MonotonicAndWallTime,
    isTracing: Bool,
    isReadable: @escaping @Sendable (ByteReader) -> Bool
  ) throws(RecoveryError) {
    self.id = id
    self.boot = boot
    self.address = address
    self.options = options
    self.now = now
    self.isReadable = isReadable
    lastApplied = applied
    time = ClusterTimeTracker(startingAt: now, tickMilliseconds: options.tickMilliseconds)
    outputs = Outputs(isTracing: isTracing)
    disk = DiskTaskTracker(newest: recovered.snapshot, keepsLogBehindSnapshot: keepsLogBehindSnapshot)
    writes = PendingClientWrites(node: id, run: boot, queueBytes: options.transport.linkQueueBytesMax)
    largeWrites = LargeWriteSplitter(boot: boot, options: options)
    admission = AdmissionController(AdmissionLimits(options))
    reads = LinearizableReadBatches(boot: boot)
    links = PeerLinkTable(options)
    compactor = LogCompactor(options, hasResumed: applied.index > .zero)
    checks = ConsistencyChecker(id: id, options: options)
    lender = RepairSource(chunkBytes: UInt64(options.raft.snapshotChunkBytes))
    pacing = SnapshotSendRateLimiter(
      bytesPerSecond: options.snapshotBytesPerSecond, tickMilliseconds: options.tickMilliseconds)
    node = try RaftNode(id: id, recovered: recovered, options: options.raft, seed: seed, now: now.ticks)
    appliedLevel = (node.configuration(at: applied.index)?.configuration ?? node.configuration).level
    node.advance(to: now.ticks, into: &outputs)
  }

  // MARK: - Inputs

  /// Updates the time. Call this before every other input.
  mutating func advance(to moment: MonotonicAndWallTime) {
    links.excuseSilence(since: now.ticks, now: moment.ticks)
    noteMachine(until: moment.ticks)
    now = moment
    time.advance(to: moment)
    node.advance(to: moment.ticks, into: &outputs)
    if moment.ticks >= nextDeadlineCheck {
      nextDeadlineCheck = moment.ticks + Self.deadlineCheckTicks
      pauseDeadlines()
      expireWaitingRequests()
      expireRequests()
      expireQueuedReads()
      reportDelays()
      raiseLevel()
      advanceChecks()
      advanceHistory()
      advanceRescue()
    }
    if time.isReadingDue(tickMilliseconds: options.tickMilliseconds) {
      for member in node.configuration.members where member.id != id { tellTime(to: member.id) }
    }
    sendPacedChunks()
  }

  /// Returns the time that lies `milliseconds` ahead. If that is nil, uses the default request timeout.
  @inline(__always) func deadline(in milliseconds: UInt64?) -> Ticks {
    let limit = (milliseconds ?? options.requestMilliseconds).asTimeout
    return now.ticks + max(1, Int(limit) / options.tickMilliseconds)
  }

  /// Returns the deadline of a request. Only the default one pauses while the node's own machine works.
  mutating func requestDeadline(in milliseconds: UInt64?) -> Deadline {
    Deadline(ticks: deadline(in: milliseconds), pauses: milliseconds == nil)
  }

  /// The interval between checks for expired requests, in ticks.
  static var deadlineCheckTicks: Int { 5 }

  /// Handles a frame from a peer. Reports a malformed one and otherwise ignores it.
  mutating func receive(_ frame: Frame, from peer: NodeID) {
    if history.isDivided, frame.header.kind != .beat, frame.header.kind != .history,
      history.shuns(peer, boot: frame.header.boot)
    {
      return
    }
    do throws(MalformedBytes) {
      switch frame.header.kind {
      // A claimed node neither votes nor acknowledges. Otherwise, a member that isn't claimed would serve with its help.
      case .message where isClaimed: break
      case .message:
        let received = try MessageCodec.decode(frame)
        guard
          received.message.term.rawValue <= node.term.rawValue + Self.missedTermsMax
            || isFirstTerm(received.message.term)
        else {
          throw MalformedBytes(
            "the message's term, \(received.message.term), is implausibly far ahead", offset: 0)
        }
        guard received.message.to == id, canInstall(received), !isTooSoon(received.message) else { return }
        if !received.entries.isEmpty, isFarBehind { return }
        node.step(
          received.message, entries: received.entries[...], configuration: received.configuration,
          from: frame.header.boot, into: &outputs)
        collectChunks(received.chunk)
      case .batch:
        var reader = frame.bodyReader()
        try receive(try ForwardedBatch(from: &reader), from: peer)
      case .beat: beat(from: peer)
      case .receipt: receive(try decode(PartialFrameAcknowledgement.self, from: frame), from: peer)
      case .clock:
        let ahead = time.receive(try decode(PeerClockReport.self, from: frame), from: peer, on: node)
        if let ahead { effects.report(.clockDiffers(address: name(of: peer), milliseconds: ahead)) }
      case .check:
        var reader = frame.bodyReader()
        carryOut(checks.receive(try ConsistencyCheckMessage(from: &reader), from: peer, in: situation))
      case .history: try receiveHistory(frame, from: peer)
      case .repair: receive(try decode(RepairMessage.self, from: frame), from: peer)
      case .rescue: receive(try decode(RescueNote.self, from: frame), from: peer)
      case .decisionHints: rescue.gate.expect(try decode(DecisionHints.self, from: frame))
      default:
        break
      }
    } catch {
      effects.report(.violation(from: name(of: peer), reason: error.description))
    }
  }

  /// Whether so many entries wait for the state machine that new ones are dropped, as if the network had lost them.
  /// Counter-example to storing them: a follower's state disk hangs, the leader goes on, and the log fills its memory.
  ///
  /// A repair applies nothing until the log has reached its copy, so it is exempt. So is a node that waits for a decision
  /// that the leader has announced.
  private var isFarBehind: Bool {
    mutating get {
      node.unappliedBytes / 2 > UInt64(options.raft.unappliedBytesMax) && !repair.isRunning
        && !(rescue.wait != nil && rescue.gate.expectsDecision)
    }
  }

  /// The maximum number of terms that a message may be ahead of this node, equal to three weeks of continuous
  /// elections.
  ///
  /// Counter-example to accepting any term: after a single message with the highest term, no other term can
  /// follow, and the cluster never has a leader again.
  static let missedTermsMax: UInt64 = 1 << 24

  /// Returns whether this node may have joined a restored cluster, or a fork's child, in that term.
  @inline(never)
  private mutating func isFirstTerm(_ term: Term) -> Bool {
    (node.term == .zero || node.awaitsFork) && term.rawValue <= 2 * FirstTermAfterRecovery.highest
  }

  private func decode<Value: ByteCodable>(_ type: Value.Type, from frame: Frame) throws(MalformedBytes)
    -> Value
  {
    var reader = frame.bodyReader()
    let value = try Value(from: &reader)
    try reader.expectEnd()
    return value
  }

  // MARK: - Turning inputs into effects

  /// Does all the work that comes before applying committed entries.
  mutating func flushRequests() {
    sendWrites()
    askForReads()
    if rescue.gate.needsHorizon { requestHorizon() }
    announceCommits()
    if hasAppended, !isGathering {
      hasAppended = false
      notices.didReplicate(at: now)
      node.replicate(into: &outputs)
    }
    drainOutputs()
    if notices.hasHeld, notices.isDue(at: now) || !node.isLeader || isStopping {
      for notice in notices.takeAll() { send(notice) }
    }
  }

  /// Whether new entries are waiting for more, to be sent together. They wait while the store performs the
  /// previous write, but for at most one tick because the store may hang.
  ///
  /// The leader also waits for that write before it writes them itself. If entries were sent one by one as
  /// they arrive, each would cost every follower a message, a write, and a response.
  private var isGathering: Bool { disk.writingSince == now.ticks }

  /// Returns the next committed entries to apply.
  ///
  /// During a flush, returns nil once as much new state is waiting in memory as is being written to disk.
  mutating func takeCommitted() -> (after: LogIndex, through: LogIndex)? {
    if let applyingThrough { return awaitPortion() ? nil : (lastApplied.index, applyingThrough) }
    guard !repair.isRunning else { return nil }
    guard !disk.isFlushing || disk.recentBytes < 2 * options.stateBytes else {
      excuseApplierDuringFlush()
      return nil
    }
    let bytesMax = min(options.applyBytesMax, isReplayingFromStore ? StartupMemoryCheck.portionBytes : .max)
    // Before the state can be stored, the log must catch up with it.
    let range = node.takeCommitted(
      bytesMax: bytesMax, aheadOfDisk: machine.mayRunAhead && !isStateNext && !isStopping)
    applyingThrough = range?.through
    return range != nil && awaitPortion() ? nil : range
  }

  /// A state machine that waits for a flush isn't stuck, and another node's disk is hardly faster. If the disk hangs, the
  /// time limit reveals it. Long values get more time, or each of their flushes would cost an election.
  mutating func excuseApplierDuringFlush() {
    let factor = min(1 + disk.sealedBytes / 2 / max(options.stateBytes, 16 << 20), 4)
    if now.ticks < disk.flushingSince + factor * Self.slowFlushTicks { node.excuseApplier() }
  }

  /// The time after which a flush counts as hanging, in ticks.
  private static var slowFlushTicks: Int { 500 }

  /// Records that committed entries were applied, up to `last`.
  mutating func didApply(through last: EntryID, time: UInt64) {
    lastApplied = last
    self.time.didApply(at: time)
    node.didApply(through: last.index)
    if let end = disk.replayed.last?.id.index, end <= last.index { disk.replayed = [] }
  }

  /// Does the work that comes after applying committed entries.
  mutating func endFlush() {
    if reads.hasConfirmed, !machine.isBusy { reads.release(through: node.appliedIndex, to: &readQueue) }
    reportChanges()
  }

  /// The latest time at which the shell must call ``advance(to:)`` again.
  var nextDeadline: Ticks {
    var deadline = now.ticks + Int(clamping: node.ticksUntilNextDeadline)
    if requestCount > 0 || machine.isBusy || readQueue.views > 0 || links.hasUnreportedSilence
      || repair.isRunning || admission.hasWaiters || erasure.isActive || rescue.wait != nil
    {
      deadline = min(deadline, nextDeadlineCheck)
    }
    let isGathering = hasAppended || writes.hasSent && writes.hasWaiting
    if !pacing.waiting.isEmpty || isGathering || notices.hasHeld || !largeWrites.isEmpty {
      deadline = now.ticks + 1
    }
    if let due = resend.due { deadline = min(deadline, due) }
    if let readDeadline = reads.nextDeadline, canAskForReads { deadline = min(deadline, readDeadline) }
    return max(deadline, now.ticks + 1)
  }

  /// Encodes the core's messages for their peers, and processes its responses to reads.
  mutating func drainOutputs() {
    if erasure.configurationIndex != node.configurationIndex { noteSplit() }
    guard !outputs.isEmpty else { return }
    collectChunks()
    for message in outputs.messages {
      if erasure.isActive, leaksErasedData(message) { continue }
      let held = notices.take(for: message.to)
      switch message.body {
      // These two tell the peer at least as much as a held notice.
      case .appendEntries(let request): send(request, in: message)
      case .commitNotice: if !notices.hold(message, at: now) { send(message) }
      case .installSnapshot: pacing.add(message)
      default:
        if let held { send(held) }
        send(message)
      }
    }
    sendPacedChunks()
    for outcome in outputs.reads {
      reads.settle(outcome, now: now.ticks)
      if rescue.gate.needsHorizon { noteHorizon(in: outcome) }
    }
    effects.trace(outputs.events)
    outputs.removeAll()
    chunksSeen = 0
    discardsSeen = 0
  }

  /// Encodes a message that carries neither entries nor a chunk.
  mutating func send(_ message: Message) {
    let boot = boot
    effects.write(to: message.to, .consensus) { MessageCodec.writeFrame(message, boot: boot, into: &$0) }
  }

  /// Sends a frame if the peer is connected.
  mutating func send(_ body: some ByteCodable, _ kind: FrameKind, _ link: TrafficClass, to peer: NodeID) {
    guard links.isUp(peer, link) else { return }
    let header = FrameHeader(kind: kind, trafficClass: link, target: peer, sender: id, boot: boot)
    effects.write(to: peer, link) { $0.writeFrame(header) { body.encode(into: &$0) } }
  }

  mutating func tellTime(to peer: NodeID) { send(time.reading, .clock, .consensus, to: peer) }

  /// Returns a peer's address, if it is known. A node that replays the log after a recovery follows a leader that its
  /// configuration doesn't have yet.
  func name(of peer: NodeID) -> String {
    node.configuration.member(peer)?.address ?? links.address(of: peer) ?? peer.description
  }
}

extension Configuration {
  /// Returns a peer's address if it is a member, and its ID otherwise.
  func name(of peer: NodeID) -> String { member(peer)?.address ?? peer.description }
}
