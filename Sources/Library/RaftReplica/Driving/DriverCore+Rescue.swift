import RaftCore
import RaftStore
import RaftTransport

// Commands that crash nodes: waiting before them, telling the members, and deciding. ``CommandGate`` and ``CrashEvidence`` have the rules.

/// The driver's record of the crashed commands of all members.
struct RescueActivity: Sendable {
  static let noteMilliseconds: UInt64 = 200
  /// The age at which a note no longer counts.
  static let noteLifeMilliseconds: UInt64 = 2_000
  /// The time for which requests wait with their node, which is enough for an automatic decision.
  static let patienceMilliseconds: UInt64 = 3_000

  struct Wait: Sendable {
    let obstacle: CommandGate.Obstacle
    var report: TrapReport?
    /// The time from which the node refuses requests.
    let refusal: Ticks
  }

  var gate = CommandGate()
  /// Nil unless the next committed entry is the gate's stop.
  var wait: Wait?
  var notes: [(node: NodeID, note: RescueNote, expiry: Ticks)] = []
  var nextNote = Ticks.zero
  /// The earliest time of the next repair or transfer of leadership.
  var nextRemedy = Ticks.zero
  var nextHorizonRequest = Ticks.zero
  var hasOwnFiles = false
}

extension DriverCore {
  /// Whether the node has waited before an entry for so long that its clients had better use another one.
  var isStuck: Bool { mutating get { rescue.wait.map { now.ticks >= $0.refusal } ?? false } }

  /// Reads the entries that are new since the last call, and notes the decisions among them.
  @inline(__always)
  mutating func scanForDecisions() {
    let (scanned, last, applied) = (rescue.gate.scanned, node.lastEntry, lastApplied.index)
    guard scanned != last else { return }
    let first = isReplayingFromStore ? node.loadedBase : applied
    let start = scanned.index >= first && node.term(at: scanned.index) == scanned.term ? scanned.index : first
    // While a snapshot replaces the log, no entries follow the applied ones.
    guard start <= last.index,
      let entries = start == last.index ? [] : node.entries(after: start, through: last.index)
    else { return }
    rescue.gate.scan(entries, after: start, through: last)
  }

  /// Notes the decisions among the entries that stay in the store until they are applied.
  mutating func scanUnloaded(_ log: RecoveredState<Bytes>) {
    let (base, applied) = (log.base.index, lastApplied.index)
    guard isReplayingFromStore else { return }
    let entries = log.entries[base.distance(to: applied)..<base.distance(to: log.unloadedIndex)]
    if let last = entries.last?.id { rescue.gate.scan(entries, after: applied, through: last) }
  }

  /// Asks for a read index, which bounds what earlier processes have applied.
  mutating func requestHorizon() {
    guard now.ticks >= rescue.nextHorizonRequest, canAskForReads else { return }
    rescue.nextHorizonRequest = deadline(in: RescueActivity.noteMilliseconds)
    node.readIndex(reads.nextID(), into: &outputs)
  }

  mutating func noteHorizon(in outcome: ReadOutcome) {
    guard outcome.id.boot == boot, let index = outcome.readIndex else { return }
    rescue.gate.lowerHorizon(to: OperationPosition(endOf: index))
  }

  /// Tells a peer about the decisions after an entry, before it gets more entries.
  @inline(never)
  mutating func sendHints(to peer: NodeID, after index: LogIndex) {
    let hints = rescue.gate.hints(after: index, commitIndex: node.commitIndex)
    if !hints.all.isEmpty { send(hints, .decisionHints, .consensus, to: peer) }
  }

  // MARK: - Notes

  private var ownNote: RescueNote {
    // A state that must be replaced counts for nothing. Otherwise, it would prevent the skip of a later command, for which
    // the sources of its repair wait.
    if case .diverged = rescue.wait?.obstacle { return RescueNote(applied: .zero, isWaiting: true) }
    return RescueNote(applied: lastApplied.index, isWaiting: rescue.wait != nil, report: rescue.wait?.report)
  }

  mutating func receive(_ note: RescueNote, from peer: NodeID) {
    guard node.configuration.contains(peer) else { return }
    rescue.notes.removeAll { $0.node == peer }
    rescue.notes.append((peer, note, deadline(in: RescueActivity.noteLifeMilliseconds)))
    if note.isWaiting, rescue.wait == nil { send(ownNote, .rescue, .consensus, to: peer) }
  }

  /// Does the work that depends on time alone.
  mutating func advanceRescue() {
    guard rescue.wait != nil || !rescue.notes.isEmpty else { return }
    rescue.notes.removeAll { [now = now.ticks] in $0.expiry <= now }
    if rescue.wait != nil, now.ticks >= rescue.nextNote {
      rescue.nextNote = deadline(in: RescueActivity.noteMilliseconds)
      for member in node.configuration.members where member.id != id {
        send(ownNote, .rescue, .consensus, to: member.id)
      }
    }
    if now.ticks >= rescue.nextRemedy { seekRemedy() }
    guard node.isLeader else { return }
    for evidence in currentEvidence() {
      if let decision = evidence.automaticDecision { _ = append(decision) }
    }
  }

  /// Leaves leadership to a member that doesn't wait, and replaces a state that includes a skipped command.
  private mutating func seekRemedy() {
    guard let wait = rescue.wait else { return }
    if case .diverged(let skip) = wait.obstacle, node.isLeader, skip.entry.index <= node.commitIndex,
      rescue.notes.contains(where: { $0.note.report != nil && node.configuration.isVoter($0.node) })
    {
      // Only a leader that waits before that command can skip it.
      rescue.nextRemedy = now.ticks + 2 * options.raft.electionTimeoutTicksMax
      return node.stepDown(into: &outputs)
    }
    let ahead = rescue.notes.filter { [applied = lastApplied.index] in
      !$0.note.isWaiting && $0.note.applied > applied
    }
    if case .diverged(let skip) = wait.obstacle, skip.entry.index <= node.commitIndex,
      let source = ahead.first(where: { $0.note.applied >= skip.entry.index })
    {
      rescue.nextRemedy = deadline(in: 5_000)
      try? beginRepair(from: source.node)
    }
    guard node.isLeader, let target = ahead.first(where: { node.configuration.isVoter($0.node) }) else {
      return
    }
    rescue.nextRemedy = max(rescue.nextRemedy, now.ticks + 2 * options.raft.electionTimeoutTicksMax)
    try? node.transferLeadership(to: target.node, into: &outputs)
  }

  // MARK: - Deciding

  /// The evidence about each command before which a member waits, in the order of the log.
  private var evidence: [CrashEvidence] {
    let members = node.configuration.members.map { member in
      (member: member, note: member.id == id ? ownNote : rescue.notes.first { $0.node == member.id }?.note)
    }
    var found: [CrashEvidence] = []
    for record in members.compactMap({ $0.note?.report?.record }).sorted(by: { $0.position < $1.position })
    where found.last?.record.position != record.position && !rescue.gate.skips.contains(record.position) {
      found.append(
        CrashEvidence(
          record: record, members: members, hasAllMembers: hasAllMembers(since: record.position.index),
          decisions: rescue.gate.decisions(about: record.position), hasOwnFiles: rescue.hasOwnFiles))
    }
    return found
  }

  /// Returns the evidence with every decision in the log, which the leader needs to make another one.
  private mutating func currentEvidence() -> [CrashEvidence] {
    scanForDecisions()
    return rescue.gate.scanned == node.lastEntry ? evidence : []
  }

  /// Returns whether everybody who has been a member since an entry still is one. A removed node gets no later entry.
  private func hasAllMembers(since index: LogIndex) -> Bool {
    var end = node.lastEntry.index
    while let known = node.configuration(at: end), known.index <= end,
      known.configuration.members.allSatisfy({ node.configuration.contains($0.id) })
    {
      if known.index <= index { return true }
      end = LogIndex(known.index.rawValue - 1)
    }
    return false
  }

  private mutating func append(_ decision: CommandDecision) -> Bool {
    let time = time.proposalTime
    let payload = decision.payload(from: id, at: time)
    guard node.appendDespiteBacklog(payload, bytes: UInt32(payload.count)) else { return false }
    self.time.didPropose(at: time)
    hasAppended = true
    scanForDecisions()
    return true
  }

  /// Appends an operator's decision about the command with a revision.
  mutating func decide(_ kind: CrashedCommand.Decision, revision: UInt64) throws(MembershipError) {
    guard node.isLeader else { throw .notLeader(address: node.leader.map { name(of: $0) }) }
    let skipped = rescue.gate.skips.records.first { $0.revision == revision }
    let decision: CommandDecision
    if kind == .dismiss {
      guard let skipped else {
        throw .waiting(reason: "the cluster has skipped no command of revision \(revision)")
      }
      decision = CommandDecision(kind: .dismiss, position: skipped.position)
    } else {
      let evidence = currentEvidence().first { $0.record.revision == revision }
      guard skipped == nil, evidence?.decisions.contains(where: \.isSkip) != true else {
        if kind == .skip { return }
        throw .waiting(reason: "the command of revision \(revision) is skipped, which is final")
      }
      guard let evidence else {
        throw .waiting(
          reason: "no member waits before a command of revision \(revision); see raftnode status")
      }
      guard kind == .retry || evidence.finishers.isEmpty else {
        throw .waiting(
          reason:
            "the command was applied by \(TextFormatting.list(evidence.finishers)), so it can't be skipped; "
            + "run it again, or repair the waiting nodes")
      }
      guard kind == .retry || keepsState(without: evidence.record.position) else {
        throw .waiting(reason: "the leader does not wait before that command right now; see raftnode status")
      }
      decision = kind == .skip ? evidence.skip : evidence.retry(of: evidence.reports)
    }
    guard append(decision) else { throw .failed(.notExecuted(.busy)) }
  }

  /// Returns whether this node's state lacks a command, and can't gain it before a new decision. A skip needs such a state, from which
  /// all others can be repaired. Counter-example to trusting a note: its sender has just run the command again, with success.
  private func keepsState(without position: OperationPosition) -> Bool {
    guard let own = rescue.wait?.report?.record, own.position <= position, !repair.isRunning else {
      return false
    }
    return !rescue.gate.decisions(about: own.position).contains { $0.ends(own) }
  }

  // MARK: - Status

  func addCrashedCommands(to status: inout NodeStatus) {
    if rescue.wait != nil || !rescue.notes.isEmpty { status.crashedCommands = evidence.map(\.status) }
    for record in rescue.gate.skips.records.filter({ !$0.isDismissed }).suffix(16) {
      var command = CrashedCommand(revision: record.revision, name: record.name)
      command.isSkipped = true
      status.crashedCommands.append(command)
    }
    status.problems += status.problemsOfCrashedCommands
    guard case .diverged = rescue.wait?.obstacle else { return }
    status.problems.append(
      Problem(
        .commandCrashed, at: address,
        "\(address) has applied a command that the cluster has skipped, so it applies nothing until its state is replaced.",
        advice: checks.isOn
          ? "It repairs itself from another member. If its log says that this fails, replace it."
          : "Restart it. If this message stays, replace it."))
  }
}

extension Driver {
  /// Makes the node record traps, and wait before the commands that have crashed it. Call this before any input.
  mutating func recordTraps(in journal: TrapJournal?) {
    if let journal { core.rescue.gate.resume(from: journal, as: core.id) }
  }

  /// Whether the node applies nothing, because of a command that has crashed nodes.
  var isWaitingForDecision: Bool { mutating get { core.rescue.wait != nil } }

  /// Returns whether the gate lets the next job begin. Call this while the machine is free.
  @inline(never)
  mutating func passesGate() -> Bool {
    let applied = core.lastApplied.index
    let elsewhere = core.rescue.notes.map(\.note.applied).max() ?? .zero
    guard
      core.rescue.gate.update(
        core.node, applied: applied, level: core.appliedLevel, appliedElsewhere: elsewhere)
    else {
      core.obstacle = .failed("the record of a crash cannot be removed from the file APPLYING")
      return false
    }
    let hasEntries = core.takeCommitted() != nil
    // While a snapshot replaces the log, there is no next entry, and an empty job ends the wait for it.
    guard let stop = core.rescue.gate.stop, stop.index == applied.next, hasEntries,
      freeApplier.isBetweenEntries,
      let entry = core.unappliedEntries(through: stop.index)?.first
    else {
      core.rescue.wait = nil
      return hasEntries
    }
    if core.rescue.wait?.obstacle != stop.obstacle { beginWait(before: entry, for: stop.obstacle) }
    return false
  }

  private mutating func beginWait(before entry: Entry<Bytes>, for obstacle: CommandGate.Obstacle) {
    let refusal = core.rescue.wait?.refusal ?? core.deadline(in: RescueActivity.patienceMilliseconds)
    core.rescue.wait = .init(obstacle: obstacle, refusal: refusal)
    core.rescue.nextNote = .zero
    guard case .crash(let record) = obstacle, let journal = core.rescue.gate.journal else { return }
    var report = TrapReport(
      record: record, hasOtherBuild: journal.hasOtherBuild(than: record),
      wasApplied: journal.appliedBefore >= entry.id.index)
    // Only a trap shows that this build can decode the command.
    if record.cause != .killed, !report.hasOtherBuild,
      let name = blank.commandName(at: record.position.offset, in: entry)
    {
      report.name = Bytes(name.utf8.prefix(ApplyingOperationMarker.nameBytesMax))
    }
    core.rescue.wait?.report = report
    let title = CrashedCommand(revision: record.revision, name: report.name).title
    core.effects.notify(
      .commandCrashed,
      "the command of \(title) has crashed this node, which now waits for the cluster's decision; see raftnode status"
    )
  }

  /// Follows the applier's table after a job.
  @inline(never)
  mutating func noteSkips() {
    let known = core.rescue.gate.skips
    core.rescue.gate.adopt(ownApplier.skips)
    for record in core.rescue.gate.skips.records where !known.contains(record.position) {
      core.effects.notify(
        .commandSkipped, "skipped the command of revision \(record.revision), because it crashed the nodes")
    }
  }

  /// Appends an operator's decision if this node leads.
  mutating func decide(_ decision: CrashedCommand.Decision, revision: UInt64) throws(MembershipError) {
    try core.decide(decision, revision: revision)
  }
}
