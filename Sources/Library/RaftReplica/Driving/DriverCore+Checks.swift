import RaftCore
import RaftTransport

// The driver passes inputs to the values in the directory Checking, and carries out their actions.

extension DriverCore {
  /// The getter is inlined, so that callers don't copy the driver for it.
  @inline(__always) var situation: ConsistencyCheckInputs {
    ConsistencyCheckInputs(
      now: now.ticks, tickMilliseconds: options.tickMilliseconds, time: time.proposalTime,
      timeOffset: time.offset, term: node.term,
      applied: lastApplied, configuration: node.configuration, links: links, isWithdrawn: isWithdrawn)
  }

  mutating func carryOut(_ actions: [ConsistencyCheckEffect]) {
    for action in actions {
      switch action {
      case .store(let work): disk.waiting.append(work)
      case .discard(let snapshot): disk.discard(snapshot)
      case .send(let message, let peer): send(message, .repair, .bulk, to: peer)
      case .sendNote: sendNote()
      case .notify(let kind, let text): effects.notify(kind, text)
      case .updateWithdrawal:
        isWithdrawn =
          checks.isOutvoted || repair.isRunning || history.isStopped || isFenced || isClaimed || isApart
        node.isReluctant = prefersOtherLeader
        // The outcomes of pending writes would come from the state in doubt.
        if isWithdrawn { endClientRequests(with: .notReady) }
        sendNote()
      }
    }
  }

  /// Whether the node lets the others campaign first, because it doesn't serve. One that is apart has no others, and must lead to
  /// admit them.
  var prefersOtherLeader: Bool { isWithdrawn && !isApart }

  private mutating func sendNote() {
    let note = checks.takeNote(in: situation)
    for member in node.configuration.members where member.id != id {
      send(note, .check, .consensus, to: member.id)
    }
  }

  /// Does the work that depends on time alone.
  mutating func advanceChecks() {
    guard checks.isOn else { return }
    // With the periodic notes alone, large writes would advance by one window a second.
    let hasStepped = machine.window.step(at: lastApplied.index, windowBytes: options.raft.unappliedBytesMax)
    if hasStepped || now.ticks >= checks.nextNote { sendNote() }
    if let until = checks.kept?.until, now.ticks >= until { checks.expireKeptState(in: situation) }
    if repair.isRunning {
      installCopy()
      carryOut(repair.advance(in: situation))
    } else if checks.isOutvoted {
      beginSelfRepair()
    }
    carryOut(lender.advance(to: now.ticks))
    handOverIfWithdrawn()
    avoidLeadershipIfLagging()
    if node.isLeader, checkPlan.isDue(after: checks, in: situation) { _ = requestCheck(isKept: false) }
  }

  private mutating func beginSelfRepair() {
    let inputs = situation
    guard checks.selfRepair?.isDue(among: checks, in: inputs) == true else { return }
    checks.selfRepair?.willAttempt(in: inputs)
    do throws(RepairError) {
      guard let source = checks.selfRepair?.source(among: checks, in: inputs) else {
        throw RepairError(
          "no member of the majority is connected and runs this build; give this node their build, or repair it with repairState"
        )
      }
      try beginRepair(from: source)
    } catch {
      effects.notify(.repairFailed, "the repair can't begin, and is tried again later: \(error)")
    }
  }

  /// Returns whether the disk has room for copies of the state, which also store metadata for each value.
  func hasRoom(forCopies count: Int) -> Bool {
    let bytes = estimatedDataBytes
    return space?.hasRoom(for: count * (bytes + bytes / 4)) ?? true
  }

  /// Asks the core to install the copy of a repair, if that is possible.
  private mutating func installCopy() {
    // A snapshot of the old state may end at the same entry, and would then be offered to peers.
    guard let snapshot = repair.completeCopy, applyingThrough == nil || rescue.wait != nil, !disk.isSaving
    else { return }
    // No other node has taken over so far. One that isn't serving may have to.
    if node.isLeader { node.stepDown(into: &outputs) }
    if node.replaceState(with: snapshot, into: &outputs) { repair.willInstall() }
  }

  /// Appends the request for a check.
  ///
  /// - Returns: Its index; nil if this node doesn't lead, or can't append it now.
  mutating func requestCheck(isKept: Bool) -> LogIndex? {
    // Two sets of voters have no single majority.
    guard !node.configuration.isJoint else { return nil }
    let (request, time) = (ConsistencyCheckEntry(isKept: isKept), time.proposalTime)
    guard let index = append(request.payload(from: id, at: time), at: time) else { return nil }
    checkPlan.didRequest(at: node.lastEntry)
    return index
  }

  mutating func isCheckedForRaise() -> Bool {
    guard checks.isEnforced else { return true }
    return checkPlan.permitsRaise(by: checks.record.ledger, last: node.lastEntry, in: situation)
  }

  /// Handles the result of a task.
  mutating func didComplete(_ outcome: ConsistencyCheckWorkItem.Outcome) {
    switch outcome {
    case .digest(let entry, let digest): carryOut(checks.didHash(entry, digest, in: situation))
    case .copied(let snapshot): carryOut(lender.didCopy(snapshot))
    case .droppedCopy: carryOut(lender.refuse(RepairSource.lackOfRoom))
    case .read(let snapshot, let offset, let bytes): carryOut(lender.didRead(snapshot, at: offset, bytes))
    case .done: break
    }
  }

  /// Handles a new or lost connection to a peer, which may run another version from now on.
  mutating func checksLinkChanged(to peer: NodeID, isUp: Bool) {
    guard checks.isOn, node.configuration.member(peer) != nil else { return }
    checkPlan.restartRaise()
    if isUp { send(checks.ownNote(in: situation), .check, .consensus, to: peer) } else { checks.forget(peer) }
  }

  /// Starts to replace this node's state with that of `source`.
  mutating func beginRepair(from source: NodeID) throws(RepairError) {
    // The copy, the state that is made from it, and the former state as a file.
    guard hasRoom(forCopies: 3) else {
      throw RepairError("the disk of this node has no room for three copies of its data")
    }
    guard checks.isOn else { throw RepairError("verification is turned off on this node") }
    guard !isFenced else { throw RepairError("this node is fenced; see raftnode status") }
    guard !history.isStopped, history.rival(source) == nil else {
      throw RepairError(
        "the nodes have different histories (split brain), which a repair cannot merge; see raftnode status")
    }
    guard !repair.isRunning else { throw RepairError("a repair of this node is already running") }
    guard source != id else { throw RepairError("a node cannot be repaired from itself") }
    guard node.configuration.member(source) != nil, checks.note(of: source, in: situation) != nil else {
      throw RepairError(
        "\(name(of: source)) is not a connected member, or has verification turned off")
    }
    guard node.status.receivedSnapshotBytes == nil, !node.isInstallDue else {
      throw RepairError("this node is receiving a snapshot from the leader; try again after that")
    }
    // A state from before the decision to skip a command may include that command.
    let lastSkip = rescue.gate.pending.last(where: \.isSkip)?.entry.index ?? .zero
    // The write that installs the copy needs the entries after it in memory.
    let lowest = max(applyingThrough ?? lastApplied.index, lastSkip, node.loadedBase)
    let number = boot &+ takeTicket()
    carryOut(repair.begin(number, from: source, lowest: lowest, in: situation))
  }

  /// Handles a message of either side of a repair.
  mutating func receive(_ message: RepairMessage, from peer: NodeID) {
    guard checks.isOn else { return }
    switch message.body {
    case .ask(let lowest, let offset):
      // A removed node keeps its links for a while, and must not get the later data.
      guard node.configuration.contains(peer) else { return }
      carryOut(
        lender.lend(
          to: peer, message.id, lowest: lowest, offset: offset, isRepairing: repair.isRunning, in: situation))
    case .end: lender.endLoan(to: peer, message.id)
    case .wait, .refusal, .piece: carryOut(repair.receive(message, from: peer, in: situation))
    }
  }

  /// Handles a snapshot that has replaced the state, from a repair or from the leader.
  ///
  /// - Parameter aside: The place of the former state, if it was set aside.
  mutating func didReplaceState(at last: EntryID, aside: String?) {
    guard isWithdrawn || aside != nil else { return }
    checks.askForCheck(after: last)
    effects.notify(
      .replaced,
      "the state of this node was replaced as of entry \(last.index)"
        + (aside.map { "; the former one is in \($0)" } ?? ""))
    carryOut(checks.selfRepair?.didReplaceState(at: last) ?? [])
    carryOut(repair.didReplaceState(at: last.index, aside: aside))
  }

  /// The size of the data. A `Codable` machine reports none, so its newest snapshot stands for it.
  var estimatedDataBytes: Int {
    options.machineOutline == nil || disk.flushed != nil
      ? machine.dataBytes : Int(clamping: disk.newest?.bytes ?? 0)
  }
}
