import RaftCore
import RaftReplica
import RaftStore
import RaftTransport

/// A cluster in a simulated world. The shipped core, driver, applier, sessions, forwarding, codec and store
/// run on simulated time, connections and disks. A single seed determines everything that happens. Checkers
/// verify every step of the nodes, and every answer as soon as a client gets it.
final class SimulatedWorld<Machine: StateMachine> where Machine.Answer: Equatable {
  let plan: SimulationPlan
  let options: ReplicaOptions
  let program: SimulatedProgram<Machine>

  // Each concern has its own source of randomness, so that removing one fault changes the others as little as
  // possible.
  var finaleRandom: RandomSource
  var networkRandom: RandomSource
  var diskRandom: RandomSource
  var clientRandom: RandomSource
  var nodeRandom: RandomSource
  var clusterRandom: RandomSource
  var readRandom: RandomSource
  /// Whether some queries keep the state machine busy, or move to a frozen view.
  let hasSlowReads: Bool

  var now: UInt64 = 0
  var wheel = EventWheel<SimulatedEvent>()
  var nodes: [SimulatedNode<Machine>] = []
  var network: SimulatedNetwork
  var clients: [SimulatedClient<Machine>] = []
  var operations: [RecordedOperation<Machine>] = []
  let schedule: [ScheduledFault]
  var nextFault = 0
  /// The ambushes waiting for their event.
  var ambushes: [TriggeredFault] = []
  /// The number of partitions that ambushes have made. Only the last one heals by itself.
  var cuts = 0
  /// A ring buffer of recently sent messages, used if the profile includes ambushes.
  var lately: [(frame: Frame, from: Int, to: Int)] = []
  var latelyNext = 0
  let keepsMessages: Bool
  /// The incarnations that are gone for good.
  var deadIncarnations: [NodeID] = []
  /// The tick at which the last incarnation was lost.
  var lastReplacement: UInt64 = 0
  /// A host that will leave once its replacement, which has already joined, can vote.
  var replacement: (leaving: Int, coming: Int)?
  /// The membership changes begun, by node, life and ticket.
  var changeTickets: [(Int, UInt64, UInt64)] = []
  /// All bootstrapped clusters, in order.
  var clusters: [ClusterID] = []
  /// The last configuration observed at a leader of the newest cluster.
  var newest: Configuration?
  /// The tick since which a majority of the newest cluster is gone for good; nil if it isn't.
  var deathOfCluster: UInt64?
  /// The number of times that the operator has restarted all nodes since then.
  var revivals = 0
  /// The addresses of the newest cluster's initial members, and whether the cluster has ever had other
  /// members.
  var founders: [String] = []
  var hasOtherMembers = false
  /// Whether the leader may serve reads under a lease. Leases are only safe if clocks don't jump.
  let allowsLeases: Bool
  /// The last tick at which something was wrong.
  var disturbedAt: UInt64 = 0
  /// The hosts to which clients send requests.
  var reachable: [Int] = []
  var isFinale = false
  /// The tick until which clients begin new operations at the end of the run.
  var servesUntil: UInt64 = 0

  var safety = SafetyChecker()
  var reference: ReferenceChecker<Machine>
  var coverage = Coverage()
  var hash = TraceHash()
  var recorder: EventRecorder
  var brokenInvariant: BrokenInvariant?
  var differences: PlantedDivergences
  /// The number of attempts that were refused because some member ran the old code.
  var heldBack = 0
  /// The number of acknowledged commands that only the new code knows.
  var newCommands = 0
  var lastLife: UInt64 = 0
  var lastMessage: UInt64 = 0

  init(_ program: SimulatedProgram<Machine>, plan: SimulationPlan, eventsKept: Int = 0) {
    precondition((1...9).contains(plan.nodes), "a simulated cluster has 1 to 9 nodes")
    self.plan = plan
    self.program = program
    var random = RandomSource(seed: plan.seed)
    // The plan draws its faults from the first number.
    _ = random.next()
    finaleRandom = RandomSource(seed: random.next())
    networkRandom = RandomSource(seed: random.next())
    diskRandom = RandomSource(seed: random.next())
    clientRandom = RandomSource(seed: random.next())
    nodeRandom = RandomSource(seed: random.next())
    clusterRandom = RandomSource(seed: ~plan.seed)
    var readRandom = RandomSource(seed: plan.seed ^ 0x7265_6164)
    hasSlowReads = Int.random(in: 0..<3, using: &readRandom) == 0 || plan.applyTicksMax > 0
    self.readRandom = readRandom
    differences = PlantedDivergences(seed: plan.seed)
    schedule = Self.schedule(of: plan, upgradesMachine: program.former != nil)
    allowsLeases = Bool.random(using: &random)
    options = Self.drawOptions(&random, for: plan)
    reference = ReferenceChecker(program, options: options, seed: plan.seed)
    network = SimulatedNetwork(count: plan.nodes, profile: plan.profile)
    keepsMessages = plan.profile[.ambush] > 0
    recorder = EventRecorder(
      keeping: eventsKept, nodes: (1...plan.nodes).map { "10.0.0.\($0)" },
      clients: (0..<plan.clients).map { "client \($0 + 1)" })
    found()
    for client in 0..<plan.clients {
      clients.append(SimulatedClient(usesSession: !program.isSessionless(client)))
      wheel.schedule(.client(client), at: UInt64(client) + 1)
    }
  }

  /// Draws small limits, so that runs often reach them. Each run has different ones.
  private static func drawOptions(_ random: inout RandomSource, for plan: SimulationPlan) -> ReplicaOptions {
    var options = ReplicaOptions()
    options.joiningNeedsPermission = false
    options.retainedEntries = Int.random(in: 0...30, using: &random)
    options.logEntriesMax = Int.random(in: 20...200, using: &random)
    options.snapshotEntries = Int.random(in: 10...120, using: &random)
    options.sessionsMax = Int.random(in: 2...12, using: &random)
    options.sessionOutcomesMax = 4
    options.applyBytesMax = Bool.random(using: &random) ? 64 : 1 << 20
    options.raft.snapshotChunkBytes = Int.random(in: 40...400, using: &random)
    options.raft.snapshotRetryTicks = Int.random(in: 10...50, using: &random)
    options.raft.messageEntriesMax = Bool.random(using: &random) ? 2 : 64
    options.raft.inflightMessagesMax = Bool.random(using: &random) ? 2 : 64
    options.settleMilliseconds = [0, 500, 2_000].randomElement(using: &random) ?? 0
    options.raft.writeOverdueTicks = Int.random(in: 60...300, using: &random)
    if plan.checksStates { options.checks = StateCheckOptions() }
    options.checks?.intervalMilliseconds = 2_000
    if plan.isOverloaded { options.raft.unappliedBytesMax = 512 }
    if let bytes = plan.partBytes {
      (options.commandBytesMax, options.largeCommandBytesMax) = (bytes, 1 << 20)
    }
    guard let electionTicks = plan.profile.electionTicks else { return options }
    options.raft.electionTimeoutTicksMin = Int.random(in: electionTicks, using: &random)
    options.raft.electionTimeoutTicksMax =
      options.raft.electionTimeoutTicksMin + Int.random(in: 2...12, using: &random)
    options.raft.heartbeatTicks = Int.random(
      in: 1...(options.raft.electionTimeoutTicksMin - 1) / 2, using: &random)
    return options
  }

  var hasMemoryNodes: Bool { plan.profile.stores != .durable }
  var isOverloaded: Bool { plan.isOverloaded && !isFinale }

  /// Sets up the hosts. Either all of them bootstrap the cluster, or the first few do and the others join it.
  private func found() {
    let members = (1...plan.nodes).map {
      Member(id: NodeID(nodeRandom.next() | 1), address: "10.0.0.\($0):5000", store: drawStore())
    }
    let initialMembersCount =
      Bool.random(using: &clusterRandom) ? plan.nodes : Int.random(in: 1...plan.nodes, using: &clusterRandom)
    let founders = members.prefix(initialMembersCount).map(\.address)
    guard let configuration = try? Configuration(voters: members) else {
      preconditionFailure("drawn node ids differ")
    }
    // Some hosts keep the machine's state on disk, and others restore it from snapshots. Both kinds must work
    // together.
    var stateRandom = RandomSource(seed: ~plan.seed)
    for member in members {
      let node = SimulatedNode<Machine>(
        id: member.id, address: member.address, kind: member.store, configuration: configuration,
        keepsState: Bool.random(using: &stateRandom))
      node.device.folders = program.folder.map { .init(in: $0, on: node.device, seed: member.id.rawValue) }
      node.tasksMax = Int.random(in: 1...3, using: &nodeRandom)
      node.offset = UInt64.random(in: 0...1000, using: &nodeRandom)
      node.rate =
        allowsLeases
        ? UInt64.random(in: 980...1020, using: &nodeRandom)
        : UInt64.random(in: 850...1150, using: &nodeRandom)
      node.peers = founders
      node.heardAt = Array(repeating: 0, count: plan.nodes)
      nodes.append(node)
    }
    reachable = Array(nodes.indices)
    for slot in nodes.indices { start(slot) }
  }

  // MARK: - Time

  /// Whether a rule was broken, which ends the run.
  var isBroken: Bool { !safety.violations.isEmpty }

  /// Simulates one tick.
  func step() {
    now += 1
    strike()
    for event in wheel.advance() { take(event) }
    if now % 16 == 0 { operate() }
    if now % 4 == 0 {
      if plan.checksStates { tendDifferences() }
      watchForProblem()
      inspectWaitingWrites()
      inspectLeases()
    }
    if now % 64 == 0 {
      for node in nodes { node.process?.driver.withNode { $0.checkInvariants() } }
      inspectLeading()
      inspectBacklogs()
      probeCores()
    }
    for slot in nodes.indices where nodes[slot].isDirty { serve(slot) }
    if now % 2 == 0 { askDeposedLeaders() }
  }

  private func take(_ event: SimulatedEvent) {
    switch event {
    case .frame(_, _, let to, _, _, _), .late(_, _, let to, _): takeAwake(event, at: to)
    case .link(_, let slot, _, _, _), .disk(let slot, _), .wake(let slot, _), .look(let slot, _),
      .clusterTask(_, let slot, _):
      takeAwake(event, at: slot)
    case .dial(let from, let to): dial(from, to)
    case .flap(let from, let to, let left): flap(from, to, left: left)
    case .end(let slot, let life): if nodes[slot].life == life { crash(slot) }
    case .start(let slot): start(slot)
    case .client(let client): act(client)
    case .impatience(let client, let operation): repeatImpatiently(client, operation)
    case .mend(let cut): if cut == cuts { network.heal() }
    }
  }

  /// Delivers an event to a process. If the process is paused, it receives the event when it resumes.
  private func takeAwake(_ event: SimulatedEvent, at slot: Int) {
    let node = nodes[slot]
    guard node.pausedUntil <= now else { return node.held.append(event) }
    if !node.held.isEmpty {
      let held = node.held
      node.held = []
      for event in held { process(event) }
    }
    process(event)
  }

  private func process(_ event: SimulatedEvent) {
    switch event {
    case .frame(let frame, let from, let to, let number, let generation, let life):
      let isLost = nodes[to].life != life || network.links[network.place(from, to)].generation != generation
      guard !isLost, nodes[to].isRunning else { return recorder.note(now, from, .lost(message: number)) }
      deliver(frame, from: from, to: to, number: number)
    case .late(let frame, let from, let to, let number):
      // The message is meaningless to another incarnation.
      guard nodes[to].isRunning, nodes[to].id == frame.header.target else { return }
      deliver(frame, from: from, to: to, number: number)
    case .link(let change, let slot, let peer, let trafficClass, let life):
      guard nodes[slot].life == life, nodes[slot].isRunning else { return }
      tellTime(slot)
      didChange(change, at: slot, peer, trafficClass)
    case .look(let slot, let life):
      guard nodes[slot].life == life else { return }
      nodes[slot].shell?.wakeAt = .max
      tellTime(slot)
      tell(slot)
    case .clusterTask(let clusterTask, let slot, let life):
      guard nodes[slot].life == life, nodes[slot].isRunning else { return }
      tellTime(slot)
      end(clusterTask, at: slot)
    case .disk(let slot, let life):
      if nodes[slot].life == life, nodes[slot].isRunning { tellTime(slot) }
    case .wake(let slot, let life):
      guard nodes[slot].life == life, nodes[slot].isRunning else { return }
      nodes[slot].wakeAt = .max
      tellTime(slot)
    default: break
    }
  }

  /// Notifies a process of a change to a connection.
  private func didChange(_ change: LinkChange, at slot: Int, _ peer: NodeID, _ trafficClass: TrafficClass) {
    let isConsensus = trafficClass == .consensus
    switch change {
    case .up(let other):
      nodes[slot].process?.driver.linkUp(
        peer, trafficClass, reading: other.identity.level, running: other.identity.machineVersion)
      if isConsensus { tell(slot) { $0.connected(to: other) } }
    case .down(let address):
      nodes[slot].process?.driver.linkDown(peer, trafficClass)
      if isConsensus { tell(slot) { $0.disconnected(from: address) } }
    case .inboundUp(let other): tell(slot) { $0.called(by: other) }
    case .inboundDown:
      if isConsensus { tell(slot) { $0.hungUp(peer) } }
      nodes[slot].process?.driver.inboundDown(peer, trafficClass)
    }
  }

  /// Passes the current time to a process. This must happen before every input.
  func tellTime(_ slot: Int) {
    let node = nodes[slot]
    node.isDirty = true
    guard node.toldAt != now else { return }
    node.toldAt = now
    node.process?.driver.advance(to: node.moment(at: now))
  }

  // MARK: - A process

  /// Lets a process handle its inputs, and carries out the effects.
  func serve(_ slot: Int) {
    let node = nodes[slot]
    guard node.isRunning, node.pausedUntil <= now else { return }
    node.isDirty = false
    tellTime(slot)
    // As in the shell, everything that doesn't depend on the state machine leaves before the machine runs.
    node.process?.driver.flushRequests()
    noteTraces(slot)
    inspect(slot)
    sendAll(slot)
    endSlowQuery(at: slot)
    if plan.applyTicksMax > 0 { applySlowly(at: slot) }
    var hasMore = false
    repeat {
      // Occasionally, others get their turn in the middle of an entry.
      while true {
        var isOverdue = false
        hasMore =
          node.process?.driver.flush {
            isOverdue = isOverdue || Int.random(in: 0..<50, using: &diskRandom) == 0
            return isOverdue
          } ?? false
        if !hasMore || isOverdue { break }
      }
      if let failure = node.process?.driver.failure {
        node.process?.driver.disown()
        return didFail(slot, failure)
      }
      noteTraces(slot)
      // Committed entries must be inspected before the log may be compacted.
      inspect(slot)
    } while workDisk(slot)
    guard node.isRunning else { return }
    sendAll(slot)
    if node.process?.driver.hasEnded == true {
      for completion in node.process?.driver.takeCompletions(of: Machine.self) ?? [] {
        finish(completion, at: slot)
      }
    }
    carryOutReads(at: slot)
    for event in node.process?.driver.effects.takeEvents() ?? [] { note(event, at: slot) }
    inspectHiddenLoss(at: slot)
    node.isDirty = hasMore || node.process?.isAtWork == true
    scheduleWake(slot)
    guard node.hasNews else { return }
    node.hasNews = false
    tell(slot)
  }

  private func sendAll(_ slot: Int) {
    let driver = nodes[slot].process
    for outbox in driver?.driver.effects.takeOutboxes() ?? [] {
      if outbox.trafficClass == .bulk, isSendBufferFull(from: slot, to: outbox.peer) {
        driver?.driver.didLoseFrames()
        hinder(slot)
        continue
      }
      if outbox.writer.count > 0, let target = nodes.firstIndex(where: { $0.id == outbox.peer }) {
        send(outbox.writer.bytes, outbox.trafficClass, from: slot, to: target)
      }
    }
  }

  private func scheduleWake(_ slot: Int) {
    let node = nodes[slot]
    guard let deadline = node.glance?.nextDeadline else { return }
    let tick = max(now + 1, node.now(at: deadline))
    guard tick < node.wakeAt else { return }
    node.wakeAt = tick
    wheel.schedule(.wake(slot, life: node.life), at: tick)
  }

  private func note(_ event: ReplicaEvent, at slot: Int) {
    switch event {
    case .violation, .tooOld, .storeFailed: report("driver", "\(nodes[slot].address): \(event)")
    case .entriesRegained: didRegainEntries(at: slot)
    case .snapshotInstalled(let index):
      disturb()
      hinder(slot)
      recorder.note(now, slot, .snapshot(text: "installed through \(index)"))
    case .roleChanged(let role, let term):
      recorder.note(now, slot, .role(name: role.rawValue, term: term.rawValue))
    default: break
    }
  }

  private func noteTraces(_ slot: Int) {
    for trace in nodes[slot].process?.driver.effects.takeTraces() ?? [] {
      if let point = CoveragePoint(trace) { coverage.count(point) }
      if case .steppedDown(_, .writeOverdue) = trace { inspectResignation(of: slot) }
      if case .appendRejected(_, let previous, _) = trace, let last = nodes[slot].glance?.lastEntry {
        coverage.count(
          previous.index > last.index
            ? .appendRejectedBehindTheLogsEnd : .appendRejectedOtherTerm)
      }
    }
  }

  private func inspect(_ slot: Int) {
    let node = nodes[slot]
    guard let now = node.process?.driver.glance() else { return }
    let before = node.glance
    node.glance = now
    node.term = now.term
    guard now != before else { return }
    node.hasNews = true
    guard isCurrent(slot) else { return }
    if now.isLeader { newest = now.configuration }
    if now.term != before?.term { hinder(slot) }
    if let before { offerVoidBatches(to: slot, before: before, after: now) }
    if hasMemoryNodes, !hasOtherMembers {
      let addresses = now.configuration.members.map(\.address)
      hasOtherMembers =
        addresses.contains { !founders.contains($0) } || founders.contains { !addresses.contains($0) }
    }
    if let before, now.commitIndex > before.commitIndex {
      recorder.note(self.now, slot, .committed(index: now.commitIndex.rawValue))
    }
    if now.isLeader, before?.isLeader != true || before?.term != now.term {
      node.leadsSince = self.now
      inspectElection(of: slot, now)
      if !ambushes.isEmpty { waylay(.elected, of: slot, other: nil) }
    }
    if let before, now.appliedIndex > before.appliedIndex {
      recorder.note(self.now, slot, .applied(index: now.appliedIndex.rawValue))
    }
    let known = safety.committed.count
    node.process?.driver.withNode { safety.inspect($0, life: node.life) }
    if safety.committed.count > known { follow() }
    if now.configuration != node.configuration {
      if !supports(now.configuration, node) {
        report("levels", "\(node.address) has the old code, and a log that only the new code can read")
      }
      note(now.configuration, after: node.configuration, at: slot, isLeader: now.isLeader)
      if now.configuration.isJoint, !ambushes.isEmpty { waylay(.joint, of: slot, other: nil) }
      node.configuration = now.configuration
      node.leadsSince = self.now
    }
    hash.add(self.now << 8 | UInt64(slot))
    hash.add(now.term.rawValue << 32 ^ now.commitIndex.rawValue)
    hash.add(now.lastEntry.index.rawValue)
  }

  /// Applies newly committed entries to the reference machine.
  private func follow() {
    var faults: [String] = []
    reference.follow(safety.committed) { faults.append($0) }
    for fault in faults { report("exactly once", fault) }
    if let broken = reference.brokenInvariant, !isBroken { report(broken) }
  }

  func report(_ broken: BrokenInvariant) {
    brokenInvariant = broken
    report("invariant", "\(broken)")
  }

  func report(_ checker: String, _ text: String) {
    safety.report(checker, text)
    recorder.note(now, 0, .violation(text: "\(checker): \(text)"))
  }
}
