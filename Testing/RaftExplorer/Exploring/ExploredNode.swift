import RaftCore

/// One core and its disk, as a value. It has no clock, so timeouts fire when a step says so.
struct ExploredNode {
  /// The state from which a restart recovers.
  struct Disk: Equatable {
    var hardState: HardState
    var entries: [Entry<UInt8>]

    static func == (one: Self, other: Self) -> Bool {
      one.hardState == other.hardState
        && one.entries.lazy.map(CompactLogEntry.init).elementsEqual(
          other.entries.lazy.map(CompactLogEntry.init))
    }
  }

  /// The effects of a step on the outside world.
  struct Effects {
    var packets: [ExploredMessage] = []
    var reads: [ReadOutcome] = []
    /// The reason why the node cannot continue.
    var failure: String?
  }

  private(set) var core: RaftNode<UInt8>
  private(set) var disk: Disk
  /// The number of crashes so far.
  private var crashes: UInt8 = 0
  /// The last term and vote written, even if the disk has lost them.
  private var written: HardState
  private var clock = Ticks.zero

  init(id: NodeID, configuration: Configuration) throws {
    let state = RecoveredState<UInt8>.founding(configuration)
    core = try RaftNode(id: id, recovered: state, options: RaftOptions(), seed: id.rawValue)
    disk = Disk(hardState: state.hardState, entries: state.entries)
    written = state.hardState
    var effects = Effects()
    settle(into: &effects)
  }

  /// The node's term and vote, durable or not.
  var hardState: HardState {
    var (written, ignored) = (self, Effects())
    written.sync(nil, into: &ignored)
    return written.written
  }

  // MARK: - Steps

  var mayCampaign: Bool { core.configuration.isVoter(core.id) }

  /// Whether the node is neither a leader nor a candidate.
  var isFollower: Bool { !core.isLeader && core.role != .candidate }

  /// Starts a campaign and grants it the pre-votes of all other nodes. A pre-vote promises nothing, so no
  /// rule may depend on whether it's granted. A candidate that can't win still increases the term.
  mutating func campaign(into effects: inout Effects) {
    if core.isLeader { loseQuorum(into: &effects) }
    var outputs = Outputs()
    clock = clock + Int(clamping: core.ticksUntilNextDeadline)
    core.advance(to: clock, into: &outputs)
    for voter in core.configuration.members where voter.id != core.id && core.role == .preCandidate {
      outputs.removeAll()
      let reply = RequestVoteReply(campaignTerm: core.term.next, isPreVote: true, isGranted: true)
      core.step(
        Message(from: voter.id, to: core.id, term: core.term, body: .requestVoteReply(reply)), entries: [],
        into: &outputs)
    }
    collect(outputs, into: &effects)
  }

  /// Delivers a packet. When a vote request arrives, enough time has passed that a follower hasn't heard from
  /// its leader for long, and a leader hasn't heard from a majority. A voter that had would ignore the
  /// request, which is equivalent to losing it.
  mutating func deliver(_ packet: ExploredMessage, into effects: inout Effects) {
    if case .requestVote(let request) = packet.message.body, request.campaignTerm > core.term, core.isLeader {
      loseQuorum(into: &effects)
    }
    var outputs = Outputs()
    core.step(packet.message, entries: packet.entries, into: &outputs)
    collect(outputs, into: &effects)
  }

  private mutating func loseQuorum(into effects: inout Effects) {
    var outputs = Outputs()
    clock = clock + RaftOptions().electionTimeoutTicksMax
    core.advance(to: clock, into: &outputs)
    collect(outputs, into: &effects)
  }

  mutating func propose(into effects: inout Effects) {
    var outputs = Outputs()
    // In one life, a node appends only one entry at each index of a term.
    _ = try? core.propose(crashes, bytes: 1, into: &outputs)
    collect(outputs, into: &effects)
  }

  mutating func read(_ read: ReadID, into effects: inout Effects) {
    var outputs = Outputs()
    core.readIndex(read, into: &outputs)
    collect(outputs, into: &effects)
  }

  mutating func change(_ change: ConfigurationChange, into effects: inout Effects) {
    var outputs = Outputs()
    _ = try? core.changeConfiguration([change], into: &outputs)
    collect(outputs, into: &effects)
  }

  mutating func sync(_ fault: ExplorationPlan.Fault?, into effects: inout Effects) {
    guard let write = core.takeWrite() else { return }
    let entries = core.entries(after: write.after, through: write.through) ?? []
    written = write.hardState
    if fault != .lostVotes { disk.hardState = write.hardState }
    disk.hardState.term = write.hardState.term
    if fault != .lostEntries {
      let kept = min(disk.entries.count, Int(write.after.rawValue))
      disk.entries.removeLast(disk.entries.count - kept)
      disk.entries += entries
    }
    var outputs = Outputs()
    core.didPersist(write.assumeDurable(), into: &outputs)
    collect(outputs, into: &effects)
  }

  mutating func crash(into effects: inout Effects) {
    let state = RecoveredState<UInt8>(
      hardState: disk.hardState, base: .zero, baseConfiguration: nil, entries: disk.entries,
      commitIndex: LogIndex(1), appliedIndex: .zero)
    crashes += 1
    written = disk.hardState
    do throws(RecoveryError) {
      core = try RaftNode(
        id: core.id, recovered: state, options: RaftOptions(), seed: core.id.rawValue, now: clock)
    } catch {
      effects.failure = "\(core.id) cannot start again: \(error)"
    }
    settle(into: &effects)
  }

  // MARK: - Effects

  private mutating func collect(_ outputs: Outputs, into effects: inout Effects) {
    for message in outputs.messages where !message.isAboutPreVote {
      // An append whose entries are gone isn't worth sending.
      if case .appendEntries(let request) = message.body, request.count > 0 {
        guard let entries = core.entries(for: message) else { continue }
        effects.packets.append(ExploredMessage(message: message, entries: Array(entries)))
      } else {
        effects.packets.append(ExploredMessage(message: message, entries: []))
      }
    }
    effects.reads += outputs.reads
    settle(into: &effects)
  }

  /// Applies committed entries, and breaks the connection to the leader. The only effect of the latter is
  /// that the node doesn't reject vote requests because it has heard from the leader recently.
  private mutating func settle(into effects: inout Effects) {
    while let range = core.takeCommitted(bytesMax: 1 << 20) { core.didApply(through: range.through) }
    guard let leader = core.leader, leader != core.id else { return }
    var outputs = Outputs()
    core.connectionLost(to: leader, into: &outputs)
  }

  // MARK: - Comparing states

  /// A key that covers everything that determines the node's next steps and how they are judged.
  var key: [UInt8] {
    var bytes = EncodedStateKey()
    bytes.add(core.id.rawValue)
    core.addProtocolState { bytes.add($0) }
    for entry in core.entries(after: .zero, through: core.lastEntry.index) ?? [] {
      bytes.add(CompactLogEntry(entry))
    }
    bytes.add(disk.hardState)
    for entry in disk.entries { bytes.add(CompactLogEntry(entry)) }
    bytes.add(written)
    bytes.add(UInt64(crashes))
    return bytes.bytes
  }
}

extension Message {
  var isAboutPreVote: Bool {
    switch body {
    case .requestVote(let request): request.isPreVote
    case .requestVoteReply(let reply): reply.isPreVote
    default: false
    }
  }
}
