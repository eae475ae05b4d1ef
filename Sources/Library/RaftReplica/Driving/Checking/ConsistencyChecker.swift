import RaftCore
import RaftText

/// A member's part in the checks: it hashes its state when the log asks for that, exchanges ledgers with the
/// others, and learns whether it is outvoted. ``ConsistencyCheckSchedule`` has the leader's part.
struct ConsistencyChecker: Sendable {
  /// The time for which a state stays available for comparisons after its last use, in milliseconds.
  private static var keptMilliseconds: Int { 60_000 }
  /// The text in ``version`` before the version of the machine.
  private static var machineMark: String { "/machine " }

  /// The text in ``version`` before the build.
  private static var buildMark: String { "/build " }

  private let id: NodeID
  /// The version whose change calls for a check.
  private let version: String
  /// The time between two checks; nil if checks are off.
  let intervalMilliseconds: UInt64?
  /// Whether the checks compare all versions of the machine, and a difference holds the level back.
  let isEnforced: Bool
  /// Whether this node, once outvoted, serves nothing until an operator repairs it.
  private let awaitsOperator: Bool
  /// The state of automatic repairs; nil if they are off.
  var selfRepair: SelfRepair?
  private(set) var record = StoredConsistencyCheckState()
  /// The place for the record and for replaced states; nil if there is none.
  var shelf: (any ConsistencyCheckResultStorage)?
  /// The check whose digest this node is computing.
  private var hashing: EntryID?
  /// The entry after which this node asks for a check.
  private var wantsAfter: EntryID?
  /// The state of the latest check, while operators may compare it, and the time at which it is released.
  private(set) var kept: (state: FrozenStateMachineView, until: Ticks)?
  /// The last note from each connected member.
  private var heard: [(node: NodeID, note: ConsistencyCheckMessage, at: Ticks)] = []
  private(set) var nextNote = Ticks.zero

  init(id: NodeID, options: ReplicaOptions) {
    intervalMilliseconds = options.checks?.intervalMilliseconds
    isEnforced = options.checks?.isEnforced ?? false
    awaitsOperator = options.checks?.awaitsOperator ?? false
    let machine =
      isEnforced || options.machineVersion == 1 ? "" : "\(Self.machineMark)\(options.machineVersion)"
    let build = options.build.map { Self.buildMark + String($0, radix: 16) } ?? ""
    (self.id, version) = (id, "\(options.version)/\(options.featureLevel)\(build)\(machine)")
    if options.checks?.repairsOutvotedReplica == true { selfRepair = SelfRepair(id: id, version: version) }
  }

  /// Returns a version without its build. Counter-example to a check after each new build: it meets a rolling upgrade in which
  /// only some members write a new field.
  private static func release(in version: String) -> String {
    let parts = version.split(separator: buildMark, maxSplits: 1)
    return parts.count == 2 ? String(parts[0] + parts[1].drop { $0 != "/" }) : version
  }

  /// Returns whether checks that aren't enforced should wait, because the members run different versions of the machine.
  ///
  /// Counter-example to checking then: the new version writes another format, and each upgrade reports different data.
  func awaitsUpgrade(in node: ConsistencyCheckInputs) -> Bool {
    func machine(in version: String) -> Substring? {
      version.split(separator: Self.machineMark).dropFirst().last
    }
    return !isEnforced
      && node.configuration.members.contains { member in
        note(of: member.id, in: node).map {
          $0.version != version && machine(in: $0.version) != machine(in: version)
        } ?? false
      }
  }

  var isOn: Bool { intervalMilliseconds != nil }
  var isOutvoted: Bool { selfRepair?.isWithdrawn ?? (record.isOutvoted && awaitsOperator) }
  /// The time for which a leader waits before it repeats an outdated check, and for members that haven't
  /// reached a request, in milliseconds. Members that start or join one after another then share one check.
  var settleMilliseconds: UInt64 { min(30_000, intervalMilliseconds ?? 0) }

  /// Continues from the record of an earlier process.
  mutating func resume(from stored: StoredConsistencyCheckState?, on shelf: any ConsistencyCheckResultStorage)
    -> [ConsistencyCheckEffect]
  {
    self.shelf = shelf
    guard let stored else { return [] }
    let before = exchange(&record, with: stored)
    return verdicts(since: before)
  }

  mutating func askForCheck(after entry: EntryID) { wantsAfter = entry }

  // MARK: - Hashing

  /// Starts the check that an entry asks for. Call this as soon as the entry has been applied.
  mutating func begin(
    _ round: ConsistencyCheckRound, of state: FrozenStateMachineView, isKept: Bool,
    in node: ConsistencyCheckInputs
  )
    -> [ConsistencyCheckEffect]
  {
    let actions = merge([round])
    // A node that catches up passes old requests, and after a restart those that it has answered.
    guard let latest = record.ledger.latest, latest.entry == round.entry, latest.awaits(id) else {
      return actions
    }
    hashing = round.entry
    if isKept { kept = (state, node.deadline(in: Self.keptMilliseconds)) }
    return actions + [.store(.check(.digest(state)))]
  }

  mutating func didHash(_ entry: EntryID, _ digest: Bytes, in node: ConsistencyCheckInputs)
    -> [ConsistencyCheckEffect]
  {
    if hashing == entry { hashing = nil }
    let warning = "the state of this node cannot be encoded, or memory ran short, so it was not verified"
    let actions: [ConsistencyCheckEffect] = digest.isEmpty ? [.notify(.warning, warning)] : []
    guard var round = record.ledger.rounds.first(where: { $0.entry == entry }) else { return actions }
    _ = useKeptState(at: entry.index, in: node)
    round.record(digest, of: id, version: version)
    return actions + merge([round]) + [.sendNote]
  }

  /// Returns the state of the check at `index` if this node still has it, and keeps it for longer.
  mutating func useKeptState(at index: LogIndex, in node: ConsistencyCheckInputs) -> FrozenStateMachineView? {
    guard let state = kept?.state, state.last.index == index else { return nil }
    kept = (state, node.deadline(in: Self.keptMilliseconds))
    return state
  }

  /// Releases the kept state, unless its check still runs. An operator waits for the slowest member before comparing.
  mutating func expireKeptState(in node: ConsistencyCheckInputs) {
    if isRunning(in: node) { kept?.until = node.deadline(in: Self.keptMilliseconds) } else { kept = nil }
  }

  mutating func dropKeptState() { kept = nil }

  // MARK: - Notes

  /// The last entry that another member has reported as applied.
  var appliedElsewhere: LogIndex { heard.reduce(.zero) { max($0, $1.note.applied) } }

  /// Returns the other voter that has applied the most, among those that serve clients and have applied `index`.
  func fastestVoter(past index: LogIndex, in node: ConsistencyCheckInputs) -> NodeID? {
    let candidates = heard.filter { member in
      member.note.applied >= index && node.configuration.voters.contains(member.node)
        && note(of: member.node, in: node)?.isWithdrawn == false
    }
    return candidates.max { $0.note.applied < $1.note.applied }?.node
  }

  func ownNote(in node: ConsistencyCheckInputs) -> ConsistencyCheckMessage {
    ConsistencyCheckMessage(
      version: version, applied: node.applied.index, hashing: hashing, wantsAfter: wantsAfter,
      isWithdrawn: node.isWithdrawn, ledger: record.ledger)
  }

  /// Returns the current note of a member, which may be this node. Returns nil if the member is silent, or
  /// takes no part in checks.
  func note(of member: NodeID, in node: ConsistencyCheckInputs) -> ConsistencyCheckMessage? {
    guard member != id else { return ownNote(in: node) }
    guard node.links.isReachable(member, now: node.now) else { return nil }
    return heard.first { $0.node == member && node.now < $0.at + 10_000 / node.tickMilliseconds }?.note
  }

  /// Returns the note to send to all other members now, and plans the next one.
  mutating func takeNote(in node: ConsistencyCheckInputs) -> ConsistencyCheckMessage {
    nextNote = node.deadline(in: 1_000)
    heard.removeAll { node.configuration.member($0.node) == nil }
    return ownNote(in: node)
  }

  mutating func receive(_ note: ConsistencyCheckMessage, from peer: NodeID, in node: ConsistencyCheckInputs)
    -> [ConsistencyCheckEffect]
  {
    guard isOn, node.configuration.member(peer) != nil else { return [] }
    forget(peer)
    heard.append((peer, note, node.now))
    // A check of a term that never comes would hide all real ones. The others are sent again.
    return merge(note.ledger.rounds.filter { $0.entry.term <= node.term })
  }

  mutating func forget(_ peer: NodeID) { heard.removeAll { $0.node == peer } }

  // MARK: - Conclusions

  private mutating func merge(_ rounds: [ConsistencyCheckRound]) -> [ConsistencyCheckEffect] {
    let before = record
    record.merge(rounds, on: id)
    guard record != before else { return [] }
    var actions = verdicts(since: before)
    if let shelf, record.lasting != before.lasting {
      actions.append(.store(.check(.record(record.lasting.encoded(), shelf))))
    }
    if let round = record.ledger.complete, round.isPassed, round != before.ledger.complete {
      if kept?.state.last == round.entry { kept = nil }
      actions.append(
        .notify(
          .passed, "all \(round.answers.count) members have the same state at entry \(round.entry.index)"))
    }
    return actions
  }

  /// Returns the consequences of a new difference, and of a new verdict on this node.
  private mutating func verdicts(since before: StoredConsistencyCheckState) -> [ConsistencyCheckEffect] {
    var actions: [ConsistencyCheckEffect] = []
    if let round = record.ledger.differing, round.entry != before.ledger.differing?.entry {
      actions.append(.notify(.difference, "the states of the members differ at entry \(round.entry.index)"))
    }
    actions += selfRepair?.judge(record.ledger) ?? []
    guard awaitsOperator, record.isOutvoted != before.isOutvoted else { return actions }
    let text =
      isOutvoted
      ? "the state of this node differs from the majority's: it serves no clients until it is repaired"
      : "the state of this node equals the majority's again"
    return actions + [.notify(isOutvoted ? .outvoted : .reinstated, text), .updateWithdrawal]
  }

  /// Returns whether a digest of the latest check is still to be expected.
  func isRunning(in node: ConsistencyCheckInputs) -> Bool {
    guard let round = record.ledger.latest else { return false }
    return round.answers.contains { answer in
      guard answer.digest.isEmpty, let note = note(of: answer.node, in: node) else { return false }
      return note.hashing == round.entry
        || note.applied < round.entry.index && node.age(of: round) < settleMilliseconds
    }
  }

  /// Returns whether the latest check says too little: the members have changed since, or one of them has missed it or
  /// runs another version now. A member that is down, or takes no part, would miss the next one too.
  func isOutdated(in node: ConsistencyCheckInputs) -> Bool {
    guard let round = record.ledger.latest,
      round.answers.map(\.node) == node.configuration.members.map(\.id)
    else { return true }
    return round.answers.contains { answer in
      guard let note = note(of: answer.node, in: node) else { return false }
      guard !answer.digest.isEmpty else { return note.applied >= round.entry.index }
      guard note.version != answer.version else { return false }
      return Self.release(in: note.version) != Self.release(in: answer.version)
        || record.ledger.differing != nil && haveOneBuild(in: node)
    }
  }

  /// Returns whether all connected members run this build, so that a difference would now lead to a repair.
  private func haveOneBuild(in node: ConsistencyCheckInputs) -> Bool {
    node.configuration.members.allSatisfy { (note(of: $0.id, in: node)?.version ?? version) == version }
  }

  /// Returns the state of the checks; nil if they are off.
  func status(with repair: StateCheckStatus.Repair?, in node: ConsistencyCheckInputs) -> StateCheckStatus? {
    guard let intervalMilliseconds else { return nil }
    var status = StateCheckStatus()
    status.latest = record.ledger.latest.map { check(of: $0, in: node) }
    status.complete = record.ledger.complete.map { check(of: $0, in: node) }
    (status.isRunning, status.isOutvoted) = (isRunning(in: node), isOutvoted)
    let difference = status.isRunning ? record.ledger.interimDifference : record.ledger.differing
    status.difference = difference.map { check(of: $0, in: node) }
    (status.intervalMilliseconds, status.repair) = (intervalMilliseconds, repair)
    return status
  }

  private func check(of round: ConsistencyCheckRound, in node: ConsistencyCheckInputs)
    -> StateCheckStatus.Check
  {
    var check = StateCheckStatus.Check()
    (check.index, check.time, check.ageMilliseconds) = (
      round.entry.index, node.timeOffset.date(of: round.time), node.age(of: round)
    )
    check.members = round.answers.map { answer in
      var member = StateCheckStatus.Digest()
      (member.id, member.address) = (answer.node, node.configuration.name(of: answer.node))
      member.digest = answer.digest.isEmpty ? nil : answer.digest.hexadecimalText
      member.isOutvoted = round.outvotes(answer.node) ?? false
      return member
    }
    return check
  }
}
