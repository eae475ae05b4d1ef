import RaftCore
import RaftTransport

// A member's part in the checks: it hashes its state when the log asks for that, exchanges ledgers with the
// others, and stops serving if it is outvoted. See DriverCore+CheckPlanning.swift for the leader's part.

/// The driver's state of the checks.
struct StateChecks: Sendable {
  var record = CheckRecord()
  /// The place for the record and for replaced states; nil if there is none.
  var shelf: (any CheckShelf)?
  /// The check whose digest this node is computing.
  var hashing: EntryID?
  /// The entry after which this node asks for a check.
  var wantsAfter: EntryID?
  /// The state of the latest check, while operators may compare it, and the time at which it is released.
  var kept: (state: FrozenState, until: Ticks)?
  /// The last note from each connected member.
  var heard: [(node: NodeID, note: CheckNote, at: Ticks)] = []
  var nextNote = Ticks.zero
  var nextHandover = Ticks.zero
  var plan = CheckPlan()
}

extension DriverCore {
  /// The time for which a state stays available for comparisons after its last use, in milliseconds.
  private static var keptMilliseconds: UInt64 { 60_000 }

  /// Whether a difference has consequences, besides being reported.
  var enforcesChecks: Bool { options.checks?.stopsOutvotedReplica ?? false }

  /// Continues from the record of an earlier process. Call this before any input.
  mutating func resumeChecks(from record: CheckRecord?, on shelf: any CheckShelf) {
    checks.shelf = shelf
    guard let record else { return }
    changeRecord { $0 = record }
    // The state may have been replaced just before the process ended.
    if record.isOutvoted { checks.wantsAfter = max(lastApplied, record.ledger.latest?.entry ?? .zero) }
  }

  /// Does the work that depends on time alone.
  mutating func advanceChecks() {
    guard options.checks != nil else { return }
    if now.ticks >= checks.nextNote { sendNote() }
    if let kept = checks.kept, now.ticks >= kept.until {
      // An operator waits for the slowest member before comparing anything.
      checks.kept = isCheckRunning ? (kept.state, deadline(in: Self.keptMilliseconds)) : nil
    }
    advanceRepair()
    advanceLoan()
    handOverIfWithdrawn()
    planCheck()
  }

  // MARK: - Hashing

  /// Starts the check that an entry asks for. Call this as soon as the entry has been applied.
  mutating func beginCheck(_ request: CheckRequest, at time: UInt64, _ state: FrozenState) {
    guard let configuration = node.configuration(at: state.last.index)?.configuration else { return }
    merge([CheckRound(at: state.last, time: time, among: configuration)])
    // A node that catches up passes old requests, and after a restart those that it has answered.
    guard let round = checks.record.ledger.latest, round.entry == state.last, round.awaits(id) else { return }
    checks.hashing = round.entry
    if request.isKept { checks.kept = (state, deadline(in: Self.keptMilliseconds)) }
    disk.waiting.append(.check(.digest(state)))
  }

  /// Handles the result of a task.
  mutating func didComplete(_ outcome: CheckTask.Outcome) {
    switch outcome {
    case .digest(let entry, let digest): didHash(entry, digest)
    case .copied(let snapshot): didCopyForLoan(snapshot)
    case .read(let snapshot, let offset, let bytes): didReadForLoan(snapshot, at: offset, bytes)
    case .done: break
    }
  }

  private mutating func didHash(_ entry: EntryID, _ digest: Bytes) {
    if checks.hashing == entry { checks.hashing = nil }
    if digest.isEmpty {
      effects.notify(.warning, "the state of this node cannot be encoded, so it was not checked")
    }
    guard var round = checks.record.ledger.rounds.first(where: { $0.entry == entry }) else { return }
    _ = useKeptState(at: entry.index)
    round.record(digest, of: id, version: checkedVersion)
    merge([round])
    sendNote()
  }

  /// Returns the state of the check at `index` if this node still has it, and keeps it for longer.
  mutating func useKeptState(at index: LogIndex) -> FrozenState? {
    guard let state = checks.kept?.state, state.last.index == index else { return nil }
    checks.kept = (state, deadline(in: Self.keptMilliseconds))
    return state
  }

  // MARK: - Notes

  /// The version whose change calls for a check.
  private var checkedVersion: String { "\(options.version)/\(options.featureLevel)" }

  private var ownNote: CheckNote {
    CheckNote(
      version: checkedVersion, applied: lastApplied.index, hashing: checks.hashing,
      wantsAfter: checks.wantsAfter, isWithdrawn: isWithdrawn,
      ledger: checks.record.ledger)
  }

  /// Returns the current note of a member, which may be this node. Returns nil if the member is silent, or
  /// takes no part in checks.
  func note(of member: NodeID) -> CheckNote? {
    guard member != id else { return ownNote }
    guard links.isReachable(member, now: now.ticks) else { return nil }
    return checks.heard.first { $0.node == member && now.ticks < $0.at + 10_000 / options.tickMilliseconds }?
      .note
  }

  /// Sends this node's note to the other members.
  mutating func sendNote() {
    checks.nextNote = deadline(in: 1_000)
    let (note, configuration) = (ownNote, node.configuration)
    checks.heard.removeAll { configuration.member($0.node) == nil }
    for member in configuration.members where member.id != id {
      send(note, .check, .consensus, to: member.id)
    }
  }

  /// Sends a frame if the peer is connected.
  mutating func send(_ body: some ByteCodable, _ kind: FrameKind, _ link: TrafficClass, to peer: NodeID) {
    guard links.isUp(peer, link) else { return }
    let header = FrameHeader(kind: kind, trafficClass: link, target: peer, sender: id, boot: boot)
    effects.write(to: peer, link) { $0.writeFrame(header) { body.encode(into: &$0) } }
  }

  /// Handles a member's note.
  mutating func receive(_ note: CheckNote, from peer: NodeID) {
    guard options.checks != nil, node.configuration.member(peer) != nil else { return }
    checks.heard.removeAll { $0.node == peer }
    checks.heard.append((peer, note, now.ticks))
    // A check of a term that never comes would hide all real ones. The others are sent again.
    let term = node.term
    merge(note.ledger.rounds.filter { $0.entry.term <= term })
  }

  /// Handles a new or lost connection to a peer, which may run another version from now on.
  mutating func checksLinkChanged(to peer: NodeID, isUp: Bool) {
    guard options.checks != nil, node.configuration.member(peer) != nil else { return }
    checks.plan.raise = nil
    if !isUp { checks.heard.removeAll { $0.node == peer } }
    send(ownNote, .check, .consensus, to: peer)
  }

  // MARK: - Conclusions

  private mutating func merge(_ rounds: [CheckRound]) {
    let (id, before) = (id, checks.record)
    changeRecord { $0.merge(rounds, on: id) }
    guard checks.record != before else { return }
    let ledger = checks.record.ledger
    if let shelf = checks.shelf, checks.record.lasting != before.lasting {
      disk.waiting.append(.check(.record(checks.record.lasting.encoded(), shelf)))
    }
    if let round = ledger.complete, round.isPassed, round != before.ledger.complete {
      if checks.kept?.state.last == round.entry { checks.kept = nil }
      effects.notify(
        .passed, "all \(round.answers.count) members have the same state at entry \(round.entry.index)")
    }
  }

  /// Changes the record, and draws the consequences.
  private mutating func changeRecord(_ change: (inout CheckRecord) -> Void) {
    let before = checks.record
    change(&checks.record)
    if let round = checks.record.ledger.differing, round.entry != before.ledger.differing?.entry {
      effects.notify(.difference, "the states of the members differ at entry \(round.entry.index)")
    }
    guard enforcesChecks, checks.record.isOutvoted != before.isOutvoted else { return }
    if checks.record.isOutvoted {
      effects.notify(
        .outvoted,
        "the state of this node differs from the majority's: it serves no clients until it is repaired")
    } else {
      effects.notify(.reinstated, "the state of this node equals the majority's again")
    }
    updateWithdrawal()
  }

  /// Stops or resumes serving, after this node was outvoted or reinstated, or a repair began or ended.
  mutating func updateWithdrawal() {
    isWithdrawn = checks.record.isOutvoted && enforcesChecks || repair != nil
    node.isReluctant = isWithdrawn
    // The outcomes of pending writes would come from the state in doubt.
    if isWithdrawn { endClientRequests(with: .notReady) }
    sendNote()
  }

  /// Returns whether a member is known not to serve.
  func isKnownAsWithdrawn(_ member: NodeID) -> Bool { note(of: member)?.isWithdrawn ?? false }

  /// The serving voter that is best placed to take over from this leader.
  var servingSuccessor: NodeID? {
    node.status.peers.filter { peer in
      node.configuration.isVoter(peer.id) && peer.isCaughtUp && links.isReachable(peer.id, now: now.ticks)
        && !isKnownAsWithdrawn(peer.id)
    }.max { ($0.matchIndex, $0.id) < ($1.matchIndex, $1.id) }?.id
  }

  /// Transfers leadership if this node doesn't serve. Until another node can take over, it keeps replicating
  /// its log.
  private mutating func handOverIfWithdrawn() {
    guard isWithdrawn, node.isLeader, now.ticks >= checks.nextHandover, let target = servingSuccessor else {
      return
    }
    // No write is accepted during an attempt, so attempts leave time between them.
    checks.nextHandover = now.ticks + 2 * options.raft.electionTimeoutTicksMax
    try? node.transferLeadership(to: target, into: &outputs)
  }
}

extension Driver {
  /// Continues the checks of an earlier process. Call this before any input.
  ///
  /// - Parameters:
  ///   - record: The bytes last passed to the shelf; nil if there are none. If they can't be read, the node
  ///     counts as outvoted until a check shows otherwise.
  ///   - shelf: The place for the record, and for states that are replaced.
  package mutating func resumeChecks(from record: Bytes?, on shelf: any CheckShelf) {
    core.resumeChecks(
      from: record.map { (try? CheckRecord(decoding: $0)) ?? CheckRecord(isOutvoted: true) }, on: shelf)
  }

  /// Whether the node serves no clients, because it is outvoted or being repaired.
  package var isWithdrawn: Bool { mutating get { core.isWithdrawn } }

  /// The state of the checks; nil if they are off.
  package var checkStatus: StateCheckStatus? { mutating get { core.checkStatus } }

  /// Changes the machine behind the back of the log, so that a simulation can test checks.
  package mutating func tamper(_ change: (inout Machine) -> Void) { applier.withMachine(change) }

  /// Starts a check if the entry that was just applied asks for one.
  mutating func checkState(after payload: Bytes) {
    guard core.options.checks != nil, let request = CheckRequest(payload), let state = frozenState() else {
      return
    }
    core.beginCheck(request, at: applier.time, state)
  }

  /// Returns the current state, which must be between two entries. Returns nil while it is being replaced, or
  /// if it can't be read.
  func frozenState() -> FrozenState? {
    core.node.configuration(at: applier.last.index).flatMap { FrozenState(applier, $0) }
  }
}
