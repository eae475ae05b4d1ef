import RaftCore
import RaftServer
import RaftSimulation

/// The nodes of a cluster, and the faults that strike them.
final class SimulatedHosts {
  let network: SocketNetwork
  private(set) var processes: [SimulatedProcess] = []
  /// The interval at which each node is asked for its status.
  var statusMilliseconds = 100
  /// Whether nodes may close any connection, as they do after a switch of sites.
  var mayCloseConnections = false
  /// Adds parts to a node at each start.
  var equip: SimulatedProcess.Equip?
  private let timeline: SimulationTimeline
  private let plan: NodeSimulationPlan
  private let audit: NodeActionChecker?
  private var random: RandomSource
  private var hasFaults = false
  private var isOver = false

  init(_ plan: NodeSimulationPlan, on timeline: SimulationTimeline, random: RandomSource) {
    (self.plan, self.timeline, self.random) = (plan, timeline, random)
    (network, audit) = (
      SocketNetwork(plan, on: timeline), plan.hasOneHistory ? NodeActionChecker(on: timeline) : nil
    )
    for host in 0..<plan.hosts {
      network.machines[host].disk = makeDisk()
      processes.append(start(host))
    }
    watch()
  }

  /// Returns an empty disk; nil if nodes keep their data in memory.
  func makeDisk() -> SimulatedDisk? {
    plan.hasDisks ? SimulatedDisk(seed: random.next(), keepsState: !plan.hasLogStore) : nil
  }

  private func start(_ host: Int) -> SimulatedProcess {
    let system = SimulatedSystem(host: host, in: network, random: random.split())
    system.whenWritingInline = { [weak self] in self?.noteInlineWrite(on: host, until: $0) }
    return SimulatedProcess(system, plan: plan, audit: audit) { [weak self] in self?.equip?($0, $1) }
  }

  private func watch() {
    guard !isOver else { return }
    for process in processes where !process.isEnding { process.askForStatus() }
    timeline.after(.milliseconds(statusMilliseconds)) { self.watch() }
  }

  /// Whether all nodes run, know a leader, and know each other as the only voters.
  var isWhole: Bool {
    processes.allSatisfy { process in
      guard !process.isEnding, let status = process.status else { return false }
      return status.leaderAddress != nil && status.changeIndex == nil
        && status.members.count == processes.count
        && status.members.allSatisfy { member in
          member.isVoter && processes.contains { $0.status?.id == member.id }
        }
    }
  }

  // MARK: - Faults

  func beginFaults() {
    hasFaults = true
    strikeLater()
  }

  func endFaults() { (hasFaults, network.cuts) = (false, []) }

  /// Kills all nodes for good.
  func end() {
    isOver = true
    for process in processes { process.kill(isSilent: false) }
    network.listeners = network.listeners.map { _ in nil }
  }

  private func strikeLater() {
    timeline.after(random.duration(milliseconds: 50...700)) { [self] in
      guard hasFaults else { return }
      let leader = processes.firstIndex { $0.status?.role == .leader }
      let host = (random.oneIn(2) ? leader : nil) ?? random.draw(0...plan.hosts - 1)
      switch random.draw(1...9) {
      case 1, 2: partition(host)
      case 3, 4: restart(host)
      case 5: beginOutage(sparing: host)
      default: resetConnection(of: host)
      }
      strikeLater()
    }
  }

  /// Ends a node during a few of its inline writes, which are too short for a fault at a random time to hit.
  private func noteInlineWrite(on host: Int, until end: UInt64) {
    if processes[host].hasPostponedEntries { timeline.count(.postponedApplying) }
    guard hasFaults, random.oneIn(100) else { return }
    timeline.at(.random(in: timeline.now...end, using: &random)) { [self] in
      if hasFaults { restart(host) }
    }
  }

  /// Begins an outage of a cluster that has no other faults. From now on, a sync takes longer than a round trip, so a new
  /// leader can answer reads before its first tick is committed.
  func beginLastOutage() {
    for machine in network.machines { machine.syncMilliseconds = 10 }
    beginOutage(sparing: random.draw(0...plan.hosts - 1))
  }

  /// Leaves no majority for a while, so that the log's last timestamp grows old. Only nodes with disks crash for that.
  private func beginOutage(sparing survivor: Int) {
    guard network.cuts.isEmpty, isWhole else { return }
    timeline.count(.outage)
    let hosts = processes.indices
    guard plan.hasDisks, random.oneIn(2) else {
      let pairs = hosts.flatMap { one in hosts.filter { $0 != one }.map { (from: one, to: $0) } }
      return cut(pairs, forMilliseconds: 400...1_200)
    }
    for host in hosts where host != survivor || random.oneIn(4) {
      timeline.note("node \(host) crashes")
      processes[host].kill(isSilent: random.oneIn(2))
      timeline.after(.milliseconds(300)) { self.startAgain(host) }
    }
  }

  private func resetConnection(of host: Int) {
    let open = processes[host].system.sockets.filter { $0.isConnected && $0.error == 0 }
    guard !open.isEmpty else { return }
    let socket = random.pick(open)
    timeline.count(.reset)
    timeline.note("the connection between hosts \(host) and \(socket.remoteHost) is reset")
    socket.reset()
  }

  /// Cuts a node off from one or both others, in one or both directions. Its clients still reach it.
  private func partition(_ host: Int) {
    guard network.cuts.isEmpty else { return }
    let others = (0..<plan.hosts).filter { $0 != host }.prefix(random.oneIn(4) ? 1 : 2)
    let (outward, inward) = (others.map { (from: host, to: $0) }, others.map { (from: $0, to: host) })
    timeline.count(.partition)
    cut(random.pick([outward, inward, outward + inward, outward + inward]), forMilliseconds: 100...2_000)
  }

  private func cut(_ directions: [(from: Int, to: Int)], forMilliseconds range: ClosedRange<Int>) {
    network.cuts = directions
    timeline.note("partition \(network.cuts)")
    timeline.after(random.duration(milliseconds: range)) { [self] in
      timeline.note("the partition ends")
      network.cuts = []
    }
  }

  /// Ends a node, and starts it again. A second memory node would take the majority's data with it.
  private func restart(_ host: Int) {
    let process = processes[host]
    guard plan.hasDisks ? processes.allSatisfy({ !$0.isEnding }) : isWhole else { return }
    let isOrderly = random.oneIn(3)
    timeline.count(isOrderly ? .stop : .crash)
    timeline.note("node \(host) \(isOrderly ? "is told to stop" : "crashes")")
    if isOrderly { process.stop() } else { process.kill(isSilent: random.oneIn(2)) }
    startAgain(host)
  }

  private func startAgain(_ host: Int) {
    timeline.after(random.duration(milliseconds: 100...700)) { [self] in
      guard !isOver else { return }
      guard processes[host].hasStopped else { return startAgain(host) }
      boot(host)
    }
  }

  /// Starts a node whose last process has stopped.
  func boot(_ host: Int) {
    network.machines[host].disk?.recover(&random)
    timeline.note("node \(host) starts")
    processes[host] = start(host)
  }
}
