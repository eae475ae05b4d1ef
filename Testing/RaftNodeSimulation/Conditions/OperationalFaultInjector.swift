import RaftCore
import RaftKVMachine
import RaftSimulation

/// Lets faults happen to a cluster, and leaves it as an operator would find it.
struct OperationalFaultInjector {
  let plan: OperationalFaultPlan
  let cluster: SimulatedCluster
  let probe: ClientImpactProbe
  var random: RandomSource

  private var all: [Int] { Array(0..<plan.hosts) }

  /// Returns the hosts that the fault has left running, connected, and with their own data.
  mutating func play(_ operationalFault: OperationalFault) -> [Int] {
    cluster.timeline.note("MISHAP: \(operationalFault.rawValue)")
    let host =
      (operationalFault == .leaderCrash || random.oneIn(3) ? cluster.leader : nil) ?? random.pick(all)
    let others = all.filter { $0 != host }.shuffled(using: &random)
    switch operationalFault {
    case .triedAlone: tryEachAlone()
    case .mistypedPeer: cluster.machines[host].peers[others[0]] = 98
    case .missingPeer: cluster.machines[host].peers.remove(at: others[0])
    case .wrongClocksAtBoot: runWithWrongClocks()
    case .leaderCrash: cluster.crash([host], isSilent: random.oneIn(2))
    case .cutOff: cluster.isolate([host])
    case .longValue: writeLongValue(at: host)
    case .wrongClock:
      restart([host]) { [plan] in $0.machines[host].calendarErrorMilliseconds = plan.clockError }
    case .monthsSuspended: cluster.skip(days: random.draw(30...400))
    case .monthsOff: restart(all) { [days = random.draw(30...400)] in $0.skip(days: days) }
    case .wrongClocksAtReboot:
      cluster.crash(all)
      setClocks(to: plan.clockError)
      cluster.start(all)
      runWithWrongClocks()
    case .majorityCrash: cluster.crash(Array(others.prefix(plan.majority)), isSilent: random.oneIn(2))
    case .lostVolume: restart([host]) { $0.emptyVolume(of: host) }
    case .emptyWithoutPeers:
      cluster.machines[host].peers = []
      restart([host]) { $0.emptyVolume(of: host) }
    case .copiedVolume: restart([host]) { $0.machines[host].disk = $0.machines[others[0]].disk?.copy() }
    case .rolledBack:
      let old = cluster.machines[host].disk?.copy()
      write(at: host)
      restart([host]) { $0.machines[host].disk = old }
    case .rolledBackMajority: fork(rollingBack: host, others)
    }
    return switch operationalFault {
    case .triedAlone, .mistypedPeer, .missingPeer, .majorityCrash, .rolledBackMajority: []
    case .leaderCrash, .cutOff, .wrongClock, .lostVolume, .emptyWithoutPeers, .copiedVolume, .rolledBack:
      others
    case .wrongClocksAtBoot, .longValue, .monthsSuspended, .monthsOff, .wrongClocksAtReboot: all
    }
  }

  private mutating func restart(_ hosts: [Int], meanwhile change: (SimulatedCluster) -> Void) {
    if random.oneIn(3) { cluster.stop(hosts) } else { cluster.crash(hosts, isSilent: random.oneIn(2)) }
    cluster.pass(random.draw(50...1_500))
    change(cluster)
    cluster.start(hosts)
  }

  /// Writes several entries. After a crash, a node doesn't know that its last one was committed.
  private mutating func write(at host: Int) {
    for _ in 1...random.draw(3...12) where cluster.violations.isEmpty { probe.requireProgress(at: [host]) }
  }

  private mutating func tryEachAlone() {
    for host in all { cluster.machines[host].peers = [] }
    probe.requireProgress(at: all)
    restart(all) { [all] in for machine in $0.machines { machine.peers = all } }
  }

  private func setClocks(to error: Int) {
    for machine in cluster.machines { machine.calendarErrorMilliseconds = error }
  }

  /// Lets the cluster work with wrong clocks, which a time server then corrects one by one.
  private mutating func runWithWrongClocks() {
    setClocks(to: plan.clockError)
    probe.requireProgress(at: all)
    for machine in cluster.machines {
      cluster.pass(random.draw(0...1_500))
      machine.calendarErrorMilliseconds = 0
    }
  }

  /// Writes a value that occupies a narrow link for longer than an election timeout.
  private func writeLongValue(at host: Int) {
    let elections = cluster.elections
    let bytes = min(plan.bitsPerSecond ?? .max, 10_000_000) / 100 * 15
    let reply = cluster.call("SET", "long", String(repeating: "x", count: bytes), at: host)
    cluster.pass(2_000)
    if cluster.elections > elections {
      cluster.timeline.fail("a long value causes elections: \(cluster.elections - elections)")
    }
    if reply != .ok { cluster.timeline.fail("a connected majority makes no progress: a long value fails") }
    cluster.call("DEL", "long", at: host)
  }

  /// Lets a bare majority commit writes, of which one member then loses all. That member and the lagging ones elect a leader,
  /// before the intact ones return.
  private mutating func fork(rollingBack host: Int, _ others: [Int]) {
    let (lagging, intact) = (Array(others.prefix(others.count / 2)), Array(others.suffix(others.count / 2)))
    let old = cluster.machines[host].disk?.copy()
    cluster.crash(lagging)
    write(at: intact[0])
    if random.oneIn(2) { cluster.stop(intact + [host]) } else { cluster.crash(intact + [host]) }
    cluster.machines[host].disk = old
    cluster.start(lagging + [host])
    write(at: host)
    cluster.start(intact)
  }
}
