import RaftCore
import RaftReplica

/// Causes and ends the random faults of one run.
///
/// `@unchecked Sendable` because it is confined to the scheduler's thread.
final class RandomFaults<Node: Sendable>: @unchecked Sendable {
  private enum Fault: CaseIterable {
    case crash, outage, isolation, oneWayCut, split, reset, slowDisk, slowNetwork

    var kind: TestFaults {
      switch self {
      case .crash, .outage: .crashes
      case .isolation, .oneWayCut, .split, .reset: .partitions
      case .slowDisk, .slowNetwork: .slowdowns
      }
    }

    var weight: Int { self == .crash || self == .isolation ? 4 : 1 }
  }

  private typealias Ending = () async throws -> Void

  private let cluster: TestCluster<Node>
  private let plan: FaultPlan
  private let run: TestRun
  private let choices: [Fault]
  private let pauses: RandomPauses<Node>?
  private var random: RandomSource
  private var faultCount = 0
  private var tasks: [Task<Void, Never>] = []
  /// The directions that each of the overlapping faults has cut.
  private var cuts: [[(from: Int, to: Int)]]

  init(_ plan: FaultPlan, in cluster: TestCluster<Node>) {
    self.cluster = cluster
    self.plan = plan
    run = cluster.testRun
    random = plan.random
    pauses = plan.pauses.map { RandomPauses(in: cluster, random: $0) }
    cuts = Array(repeating: [], count: plan.overlap)
    let allowed = Fault.allCases
      .filter { plan.kinds.contains($0.kind) && ($0.kind != .partitions || cluster.indices.count > 1) }
      .flatMap { repeatElement($0, count: $0.weight) }
    let favored = allowed.filter { plan.focus.contains($0.kind) }
    choices = favored.isEmpty ? allowed : favored
  }

  /// Starts the faults. They end by themselves after `duration`, so that a test which waits for progress gets it.
  func begin(for duration: Duration) {
    if let entries = plan.logEntries { run.record("logs keep only \(entries) entries") }
    if let delays = plan.delays { run.record("tasks resume late after 1 in \(delays.rarity) waits") }
    run.scheduler.delays = plan.delays
    pauses?.begin()
    // These are tasks, not events, so that a restarted node's work inherits the task-local values of the test.
    if !choices.isEmpty { tasks = cuts.indices.map { slot in run.spawn { try await self.cause(in: slot) } } }
    tasks.append(
      run.spawn { [cluster] in
        try await cluster.advance(by: duration)
        try await cluster.endFaults()
      })
  }

  /// Ends all faults, except that crashed nodes stay down.
  func end() {
    run.scheduler.delays = nil
    pauses?.end()
    for task in tasks { task.cancel() }
    cuts = cuts.map { _ in [] }
    cluster.randomCuts = []
    for index in cluster.indices {
      cluster.network.machines[index].syncMilliseconds = 0
      setLatency(0, of: index)
    }
    run.record("all faults end")
  }

  /// Resumes a suspended process, so that its tasks can end with the run.
  func endPauses() { pauses?.end() }

  /// Causes one fault after another. They follow the steps of the application, because by time alone nearly all would
  /// miss the few milliseconds in which a request is under way.
  private func cause(in slot: Int) async throws {
    // A short test may have only one request.
    var isEager = random.oneIn(4)
    while true {
      if !isEager { try await wait(.milliseconds(random.draw(100...3_000)), orSteps: drawSteps(1...24)) }
      let writer = isEager || random.oneIn(2) ? try await awaitNewWrite(isFirst: isEager) : nil
      isEager = false
      let leader = random.oneIn(4) ? cluster.currentLeader : nil
      let ending = strike(writer ?? leader ?? random.pick(Array(cluster.indices)), in: slot)
      faultCount += 1
      // A fault that the application gets around usually ends early, so that the next one still meets some work.
      try await wait(.milliseconds(drawMilliseconds()), orSteps: random.oneIn(4) ? nil : drawSteps(16...64))
      try await ending()
    }
  }

  /// Returns a number of steps that grows with the faults so far. Otherwise, a busy test would never see a leader.
  private func drawSteps(_ range: ClosedRange<Int>) -> Int { random.draw(range) << min(faultCount / 4, 20) }

  /// Waits for some nanoseconds, or until the application's tasks have resumed a number of times.
  private func wait(_ nanoseconds: UInt64, orSteps steps: Int? = nil) async throws {
    let (alarm, bell) = AsyncStream.makeStream(of: Void.self)
    let ring = { [scheduler = run.scheduler] in scheduler.wakePromptly { bell.finish() } }
    if let steps { run.scheduler.after(wakeUps: steps, ring) }
    run.scheduler.timeline.after(nanoseconds, ring)
    for await _ in alarm {}
    try Task.checkCancellation()
  }

  /// Returns a node that has just accepted a write; nil if none does so soon. With `isFirst`, earlier writes count too.
  private func awaitNewWrite(isFirst: Bool) async throws -> Int? {
    // Asking a suspended node would end its pause.
    func writeCounts() -> [Int] {
      cluster.indices.map { cluster.system(of: $0).isSuspended ? 0 : cluster.process($0).writeCount() }
    }
    var counts = isFirst ? cluster.indices.map { _ in 0 } : writeCounts()
    for _ in 0..<24 {
      let earlier = exchange(&counts, with: writeCounts())
      let writers = cluster.indices.filter { counts[$0] > earlier[$0] }
      if !writers.isEmpty {
        // At once, the write is lost. A little later, it runs, but its reply is lost.
        if random.oneIn(2) { try await wait(random.duration(microseconds: 300...3_000)) }
        return random.pick(writers)
      }
      try await wait(.milliseconds(50), orSteps: 1)
    }
    return nil
  }

  /// Returns the duration of a fault: too short for an election, long enough for one, or longer than a request waits.
  private func drawMilliseconds() -> Int {
    let timeout = Int(min(plan.options.requestMilliseconds, 30_000))
    return random.draw(random.pick([10...300, 700...3_000, 700...3_000, timeout + 500...timeout + 3_000]))
  }

  private func strike(_ victim: Int, in slot: Int) -> Ending {
    let name = "node \(victim)" + (victim == cluster.currentLeader ? ", the leader," : "")
    let others = cluster.indices.filter { $0 != victim }
    // The host of the clients comes after the nodes. Without a `ReplicaClient`, nothing is drawn.
    let clients = cluster.audit != nil && random.oneIn(2) ? [cluster.indices.count] : []
    let (reached, whom) = (others + clients, clients.isEmpty ? "" : ", also for clients")
    switch random.pick(choices) {
    case .crash: return crash([victim], "\(name) crashes")
    case .outage: return crash(Array(cluster.indices), "all nodes crash")
    case .isolation: return cut(between: [victim], and: reached, in: slot, "\(name) is cut off\(whom)")
    case .oneWayCut where random.oneIn(2):
      return cut(reached.map { (victim, $0) }, in: slot, "\(name) can receive, but not send\(whom)")
    case .oneWayCut:
      return cut(reached.map { ($0, victim) }, in: slot, "\(name) can send, but not receive\(whom)")
    case .split:
      let shuffled = others.shuffled(using: &random)
      let far = shuffled.prefix(random.draw(1...max(others.count - 1, 1))).sorted()
      let near = ([victim] + shuffled.dropFirst(far.count).filter { _ in random.oneIn(2) }).sorted()
      return cut(between: near, and: far, in: slot, "nodes \(near) are cut off from nodes \(far)")
    case .reset:
      run.record("\(name) loses its connections\(whom)")
      resetConnections(reached.flatMap { [(victim, $0), ($0, victim)] })
      return {}
    case .slowDisk:
      let machine = cluster.network.machines[victim]
      machine.syncMilliseconds = random.draw(10...200)
      run.record("\(name) takes \(machine.syncMilliseconds) ms for each disk write")
      return { [run] in
        machine.syncMilliseconds = 0
        run.record("the disk of node \(victim) is fast again")
      }
    case .slowNetwork:
      let milliseconds = random.draw(10...150)
      setLatency(.milliseconds(milliseconds), of: victim)
      run.record("\(name) is \(milliseconds) ms away from the others")
      return { [self] in
        setLatency(0, of: victim)
        run.record("the network of node \(victim) is fast again")
      }
    }
  }

  private func crash(_ nodes: [Int], _ text: String) -> Ending {
    let running = nodes.filter { cluster.system(of: $0).hasPower }
    if !running.isEmpty { run.record(text) }
    for index in running { cluster.crash(index) }
    return { [self] in
      for index in running {
        try await cluster.revive(index)
        run.record("node \(index) restarts")
      }
    }
  }

  private func cut(between near: [Int], and far: [Int], in slot: Int, _ text: String) -> Ending {
    cut(near.flatMap { one in far.flatMap { [(one, $0), ($0, one)] } }, in: slot, text)
  }

  private func cut(_ directions: [(from: Int, to: Int)], in slot: Int, _ text: String) -> Ending {
    run.record(text)
    let start = run.timeText
    cuts[slot] = directions
    cluster.randomCuts = Array(cuts.joined())
    return { [self] in
      cuts[slot] = []
      cluster.randomCuts = Array(cuts.joined())
      // TCP delivers what was held up, unless the connection breaks first.
      let isLossy = !random.oneIn(3)
      if isLossy { resetConnections(directions) }
      run.record("the partition of \(start) heals" + (isLossy ? ", and its connections are reset" : ""))
    }
  }

  private func resetConnections(_ directions: [(from: Int, to: Int)]) {
    for (from, to) in directions {
      let (node, other) = cluster.indices.contains(from) ? (from, to) : (to, from)
      for socket in cluster.system(of: node).sockets
      where socket.remoteHost == other && socket.isConnected && socket.error == 0 {
        socket.reset()
      }
    }
  }

  private func setLatency(_ nanoseconds: UInt64, of index: Int) {
    for other in cluster.indices {
      cluster.network.routes[index][other].latency = nanoseconds
      cluster.network.routes[other][index].latency = nanoseconds
    }
  }
}
