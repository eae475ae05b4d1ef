import RaftCore
import RaftStore
import RaftTransport

@testable import RaftReplica

/// Drivers whose commands trap on all hosts, on some, or only once, under power cuts, other builds, and changes of members.
///
/// It checks that no process ever finishes a command that is skipped without an operator. In the end, all members must have the
/// same state, with every command that wasn't skipped.
///
/// It is `@unchecked Sendable` because it has one thread.
final class TrapSimulation: @unchecked Sendable {
  /// A wrong rule, which the simulation imitates from outside the driver.
  enum PlantedBug: CaseIterable {
    /// A trap in a replay counts as a first attempt.
    case replayIsFirstAttempt
    /// A power cut counts as a trap of the last command.
    case killIsTrap
    /// The leader takes a silent member for one that has trapped.
    case silenceIsProof
  }

  enum Poison {
    case everywhere
    case on(hosts: [Int])
    case once
    case inBadBuild
  }

  struct Violation: Error, CustomStringConvertible {
    let description: String
  }

  static let wrongSkip = "was finished, and skipped without an operator"
  private static let ticksPerStep: UInt64 = 5

  private(set) var hosts: [TrapSimulationHost]
  var poisons: [Int: Poison] = [:]
  private var random: RandomSource
  private let bug: PlantedBug?
  /// The options of the processes that start from now on.
  var options = ReplicaOptions()
  private let founding: RecoveredState<Bytes>
  private var now = 0
  private var frames: [(from: Int, to: NodeID, frame: Frame)] = []
  private var commandCount = 0

  /// The commands that any process has finished, and those at which any has trapped.
  private(set) var finished: Set<Int> = []
  private(set) var trapped: Set<Int> = []
  private(set) var trapCount = 0
  private var commandsByRevision: [UInt64: Int] = [:]
  private(set) var skippedByOperator: Set<Int> = []
  private(set) var skippedAutomatically: Set<Int> = []
  private(set) var acknowledged: Set<Int> = []
  /// The commands whose callers were told that they were skipped.
  private(set) var refused: Set<Int> = []
  private(set) var repairCount = 0

  init(seed: UInt64, voters: Int, learners: Int = 0, bug: PlantedBug? = nil) throws {
    (random, self.bug) = (RandomSource(seed: seed), bug)
    hosts = (0..<voters + learners).map(TrapSimulationHost.init)
    options.checks = StateCheckOptions()
    options.raft.heartbeatTicks = 10
    (options.raft.electionTimeoutTicksMin, options.raft.electionTimeoutTicksMax) = (30, 60)
    if seed % 3 == 0 { (options.snapshotEntries, options.retainedEntries) = (8, 4) }
    founding = .founding(
      try Configuration(
        members: hosts.map(\.member), voters: hosts.prefix(voters).map(\.member.id),
        learners: hosts.dropFirst(voters).map(\.member.id), level: FeatureLevel.highest))
    for host in hosts { try host.store.found(founding) }
  }

  private var moment: MonotonicAndWallTime {
    let ticks = UInt64(now) * Self.ticksPerStep
    return MonotonicAndWallTime(ticks: Ticks(ticks), wallMilliseconds: 1 << 40 + ticks * 10)
  }

  private func draw(_ range: Range<Int>) -> Int { Int.random(in: range, using: &random) }

  /// The leader of the latest term among the hosts that are connected.
  var leader: TrapSimulationHost? {
    hosts.filter { $0.driver?.isLeader == true && now >= $0.isolatedUntil }
      .max { $0.driver?.glance().term ?? .zero < $1.driver?.glance().term ?? .zero }
  }

  // MARK: - Processes

  private func start(_ number: Int) throws {
    let host = hosts[number]
    try host.start(options, boot: random.next(), at: moment) { [unowned self] in
      execute($0, as: $1, on: number)
    }
    if bug == .replayIsFirstAttempt {
      host.driver?.core.rescue.gate.lowerHorizon(to: OperationPosition(endOf: .zero))
    }
    for other in hosts where other !== host && other.driver != nil {
      for trafficClass in TrafficClass.allCases {
        other.driver?.linkUp(host.member.id, trafficClass, reading: options.featureLevel)
        host.driver?.linkUp(other.member.id, trafficClass, reading: options.featureLevel)
      }
    }
  }

  /// Ends a process without a word. The writes that its disk hasn't made are lost.
  func cutPower(of host: TrapSimulationHost, for steps: Int) {
    if bug == .killIsTrap, !host.hasTrapped, let applier = host.applier, applier.position.offset == 1,
      applier.revision.number > 0
    {
      let position = OperationPosition(entry: applier.position.entry, offset: 0)
      host.journal?.beginJob().begin(position, as: applier.revision.number)
      host.journal?.recordTrap()
    }
    (host.driver, host.journal, host.downUntil) = (nil, nil, now + steps)
    frames.removeAll { $0.to == host.member.id }
    for other in hosts {
      for trafficClass in TrafficClass.allCases { other.driver?.linkDown(host.member.id, trafficClass) }
    }
  }

  private func execute(_ command: Int, as revision: UInt64, on number: Int) {
    let host = hosts[number]
    guard !host.hasTrapped else { return }
    commandsByRevision[revision] = command
    let traps =
      switch poisons[command] {
      case nil: false
      case .everywhere: true
      case .on(let numbers): numbers.contains(number)
      case .once: !trapped.contains(command)
      case .inBadBuild: host.build == .bad
      }
    guard traps, host.build != .fixed else {
      finished.insert(command)
      return
    }
    host.journal?.recordTrap()
    trapped.insert(command)
    (host.hasTrapped, trapCount) = (true, trapCount + 1)
  }

  /// Advances the time, and delivers frames for a few round trips.
  func step() throws {
    now += 1
    for (number, host) in hosts.enumerated() {
      if host.driver == nil, now >= host.downUntil { try start(number) }
    }
    if bug == .silenceIsProof { forgeProofs() }
    for number in hosts.indices { try serve(number) }
    for _ in 0..<4 where !frames.isEmpty {
      let arrivals = exchange(&frames, with: [])
      for (number, host) in hosts.enumerated() where now >= host.isolatedUntil {
        let own = arrivals.filter { $0.to == host.member.id && now >= hosts[$0.from].isolatedUntil }
        for arrival in own { host.driver?.receive(arrival.frame, from: hosts[arrival.from].member.id) }
        if !own.isEmpty { try serve(number) }
      }
    }
    if let command = skippedAutomatically.intersection(finished).min() {
      throw Violation(description: "command \(command) \(Self.wrongSkip)")
    }
  }

  func run(steps: Int) throws { for _ in 0..<steps { try step() } }

  func run(until goal: String, _ isReached: () throws -> Bool) throws {
    for _ in 0..<2_000 {
      if try isReached() { return }
      try step()
    }
    let states = hosts.map { host in
      "\(host.driver?.glance().appliedIndex ?? .zero) of \(host.driver?.glance().commitIndex ?? .zero), "
        + "\(String(describing: host.driver?.core.rescue.wait?.obstacle))"
    }
    throw Violation(description: "it never happened that \(goal); applied: \(states)")
  }

  private func serve(_ number: Int) throws {
    let host = hosts[number]
    guard host.driver != nil else { return }
    frames += try host.serve(at: moment, isDiskWorking: now >= host.stalledUntil).map {
      (number, $0.to, $0.frame)
    }
    guard !host.hasTrapped else { return cutPower(of: host, for: draw(1..<4)) }
    for case .write(let ticket, let result) in host.driver?.takeCompletions(of: FragileList.self) ?? [] {
      guard let command = host.requests.removeValue(forKey: ticket) else { continue }
      if case .success = result { acknowledged.insert(command) }
      if case .failure(.notExecuted(.skipped)) = result { refused.insert(command) }
    }
    repairCount += host.driver?.effects.takeNotices().count { $0.kind == .replaced } ?? 0
    for record in host.driver?.core.rescue.gate.skips.records ?? [] {
      guard let command = commandsByRevision[record.revision], !skippedByOperator.contains(command) else {
        continue
      }
      skippedAutomatically.insert(command)
    }
  }

  private func forgeProofs() {
    guard let leader, let report = leader.driver?.core.rescue.wait?.report else { return }
    for host in hosts where host.driver == nil || now < host.isolatedUntil {
      let note = RescueNote(applied: .zero, isWaiting: true, report: report)
      leader.driver?.core.receive(note, from: host.member.id)
    }
  }

  // MARK: - Clients and the operator

  /// Sends a new command, and returns it.
  @discardableResult
  func propose(_ poison: Poison? = nil, at host: TrapSimulationHost) -> Int {
    commandCount += 1
    poisons[commandCount] = poison
    send(commandCount, to: host)
    return commandCount
  }

  /// Sends a command with its idempotency key.
  func send(_ command: Int, to host: TrapSimulationHost) {
    let prefix = IdempotentCommandPrefix(
      key: "\(command)", command: command.encoded(), retention: 600_000...600_000, bytesMax: 1 << 20)
    let (operation, deadline) = (prefix.encoded() + command.encoded(), moment.ticks + 200)
    let ticket = host.driver?.submit(.keyedCommand, session: .none, operation: operation, deadline: deadline)
    if let ticket { host.requests[ticket] = command }
  }

  /// The last command before which a member waits, as the leader knows it.
  var crashedCommand: CrashedCommand? { leader?.driver?.status.crashedCommands.last { !$0.isSkipped } }

  func decide(_ decision: CrashedCommand.Decision, about crashed: CrashedCommand) throws(MembershipError) {
    try leader?.driver?.decide(decision, revision: crashed.revision)
    if decision == .skip, let command = commandsByRevision[crashed.revision],
      !skippedAutomatically.contains(command)
    {
      skippedByOperator.insert(command)
    }
  }

  /// Adds a learner with an empty disk.
  @discardableResult
  func addLearner(with build: TrapSimulationHost.Build) throws -> TrapSimulationHost? {
    let host = TrapSimulationHost(number: hosts.count)
    guard change(.addLearner(host.member)) else { return nil }
    try host.store.found(founding)
    host.build = build
    hosts.append(host)
    return host
  }

  func change(_ change: ConfigurationChange) -> Bool {
    let deadline = moment.ticks + 200
    return (try? leader?.driver?.changeConfiguration([change], deadline: deadline)) != nil
  }

  /// The hosts of the leader's members.
  var members: [TrapSimulationHost] {
    let configuration = leader?.driver?.configuration
    return hosts.filter { configuration?.contains($0.member.id) == true }
  }

  /// Whether all members have applied the leader's whole log.
  var isSettled: Bool {
    guard let last = leader?.driver?.glance().lastEntry.index else { return false }
    return members.allSatisfy { $0.driver?.appliedIndex == last && $0.driver?.isWithdrawn == false }
  }
}

// MARK: - Random runs

extension TrapSimulation {
  /// Runs a seed, and returns its end. Every fifth one has no faults, and must need no operator.
  static func run(seed: UInt64, bug: PlantedBug? = nil) throws -> TrapSimulation {
    let (voters, learners) = [(3, 0), (1, 0), (3, 0), (2, 1), (1, 1), (3, 1), (2, 0)][Int(seed % 7)]
    let simulation = try TrapSimulation(seed: seed, voters: voters, learners: learners, bug: bug)
    let isCalm = seed % 5 == 0
    try simulation.run(until: "the cluster starts") { simulation.isSettled }
    for _ in 0..<30 {
      simulation.proposeAtRandom(isCalm: isCalm)
      if !isCalm { try simulation.strikeAtRandom() }
      try simulation.step()
    }
    try simulation.finish(withOperator: !isCalm)
    return simulation
  }

  private func proposeAtRandom(isCalm: Bool) {
    guard draw(0..<5) == 0 else { return }
    let host = hosts[draw(0..<hosts.count)]
    if commandCount > 0, draw(0..<4) == 0 { return send(1 + draw(0..<commandCount), to: host) }
    for _ in 0..<draw(1..<4) {
      let kinds: [Poison] =
        isCalm
        ? [.everywhere] : [.everywhere, .on(hosts: hosts.indices.filter { _ in draw(0..<3) > 0 }), .once]
      let harmless: Poison? = draw(0..<2) == 0 ? .inBadBuild : nil
      propose(draw(0..<5) == 0 ? kinds[draw(0..<kinds.count)] : harmless, at: host)
    }
  }

  private func strikeAtRandom() throws {
    let host = hosts[draw(0..<hosts.count)]
    let build = TrapSimulationHost.Build.allCases[draw(0..<3)]
    switch draw(0..<50) {
    case 0: cutPower(of: host, for: draw(1..<25))
    case 1: for host in hosts { cutPower(of: host, for: draw(1..<4)) }
    case 2, 3:
      host.build = build
      cutPower(of: host, for: 1)
    case 4:
      for host in hosts {
        host.build = build
        cutPower(of: host, for: draw(1..<4))
      }
    case 5, 6: host.stalledUntil = now + draw(1..<8)
    case 7: host.isolatedUntil = now + draw(5..<30)
    case 8 where hosts.count < 5: try addLearner(with: build)
    case 9 where host !== leader: _ = change(.remove(host.member.id))
    case 10...15:
      if let crashedCommand { try? decide(draw(0..<2) == 0 ? .skip : .retry, about: crashedCommand) }
    default: break
    }
  }

  /// Does what the status advises.
  private func operate() {
    guard let crashed = crashedCommand else { return }
    guard let source = hosts.first(where: { $0.member.address == crashed.applied.first }) else {
      try? decide(.skip, about: crashed)
      return
    }
    for host in hosts where crashed.waiting.contains(host.member.address) {
      try? host.driver?.beginRepair(from: source.member.id)
    }
  }

  /// Ends the faults, retries each command until it has an answer, and compares the states.
  private func finish(withOperator: Bool) throws {
    for host in hosts { (host.stalledUntil, host.isolatedUntil, host.downUntil) = (0, 0, 0) }
    let commands = Set((0..<commandCount).map { $0 + 1 })
    try run(until: "all commands are answered, and all members have caught up") {
      if withOperator, now % 12 == 0 { operate() }
      guard isSettled, let leader, leader.requests.isEmpty else { return false }
      let open = commands.subtracting(acknowledged).subtracting(refused)
      for command in open.sorted() { send(command, to: leader) }
      return open.isEmpty
    }
    let states = members.compactMap { $0.applier?.comparable.snapshot() }
    guard Set(states).count == 1, let items = leader?.applier?.machine.items else {
      throw Violation(description: "the states differ: \(members.map { $0.applier?.machine.items })")
    }
    let missing = commands.subtracting(items)
    guard Set(items).count == items.count, refused.isSubset(of: missing), missing.isSubset(of: trapped),
      missing.intersection(acknowledged).isSubset(of: skippedByOperator)
    else {
      throw Violation(
        description:
          "the state is \(items); trapped: \(trapped.sorted()), refused: \(refused.sorted()), acknowledged: \(acknowledged.sorted())"
      )
    }
  }
}
