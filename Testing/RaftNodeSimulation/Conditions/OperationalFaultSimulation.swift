import RaftCore
import RaftServer

/// The result of one run under lasting conditions.
package struct OperationalFaultReport: Sendable, Equatable {
  /// The rules that were broken. The run ends soon after the first.
  package let violations: [String]
  /// The codes of the problems whose advice the operator has followed.
  package let followed: [String]
}

/// Judges whole nodes and `raftnode status` under lasting conditions. See Docs/internals/simulation.md.
package final class OperationalFaultSimulation {
  private typealias Reading = (host: Int, problems: [Problem])

  /// The number of times that the operator follows advice for one fault.
  private static let roundsMax = 8
  /// The time for which `status` may go on reporting what has ended, in milliseconds.
  private static let memory = 120_000

  private let plan: OperationalFaultPlan
  private let cluster: SimulatedCluster
  private let probe: ClientImpactProbe
  private let person: SimulatedOperator
  private var random: RandomSource
  private var followed: [String] = []

  /// Runs a plan.
  ///
  /// - Parameter log: Receives each request, fault, event of a node, and output of `status`.
  package static func run(_ plan: OperationalFaultPlan, log: ((String) -> Void)? = nil)
    -> OperationalFaultReport
  {
    log?("\(plan)")
    let simulation = OperationalFaultSimulation(plan, log: log)
    simulation.live()
    return OperationalFaultReport(violations: simulation.cluster.violations, followed: simulation.followed)
  }

  private init(_ plan: OperationalFaultPlan, log: ((String) -> Void)?) {
    (self.plan, random) = (plan, RandomSource(seed: ~plan.seed))
    cluster = SimulatedCluster(
      hosts: plan.hosts, hasDisks: plan.hasDisks,
      hasLogStore: NodeSimulationPlan.hasLogStore(seed: plan.seed), seed: plan.seed, log: log)
    (probe, person) = (ClientImpactProbe(plan, of: cluster), SimulatedOperator(plan: plan, cluster: cluster))
    for machine in cluster.machines {
      machine.syncMilliseconds = plan.sync
      // As in TCP, the window grows with the distance, here until it carries 10 Mbit/s at most.
      machine.socketBytes += min(plan.bitsPerSecond ?? .max, 10_000_000) / 16_000 * plan.longestRoundTrip
    }
    cluster.link(roundTrip: plan.roundTrip, bitsPerSecond: plan.bitsPerSecond)
    cluster.link(
      Array(0..<plan.majority), plan.farHosts, roundTrip: plan.longestRoundTrip,
      bitsPerSecond: plan.bitsPerSecond)
  }

  private var isSound: Bool { cluster.violations.isEmpty }

  private func live() {
    var stage = OperationalFaultInjector(plan: plan, cluster: cluster, probe: probe, random: random.split())
    if plan.operationalFaults.first?.isAtBoot != true {
      probe.requireProgress(at: cluster.running)
      requireSilence(within: plan.electionTime)
    }
    for operationalFault in plan.operationalFaults where isSound {
      let spared = stage.play(operationalFault)
      if isSound { probe.requireProgress(at: spared) }
      mend(hasTwoHistories: operationalFault.makesTwoHistories, probe.findHarms)
    }
    if let far = plan.farHosts.last, isSound {
      person.askLeader(#"{"type":"transfer","addr":"\#(cluster.address(of: far))"}"#, at: far)
    }
    guard isSound, !probe.slowness.isEmpty || plan.farRoundTrip != nil else { return }
    // The operator sees to disks and distance last, so that all faults happen under them.
    mend(hasTwoHistories: false) { probe.findHarms() + probe.slowness }
  }

  private func readStatus() -> [Reading] {
    cluster.running.compactMap { host in person.problems(askingAt: host).map { (host, $0) } }
  }

  /// Returns whether a problem is true of the disks or the network, even if they harm nobody yet.
  private func describesConditions(_ problem: Problem) -> Bool {
    let sync = cluster.machines.map(\.syncMilliseconds).max() ?? 0
    return switch problem.code {
    case "slow_syncs": sync >= 50
    case "slow_link": plan.longestRoundTrip >= 100 || plan.bitsPerSecond ?? .max <= 10_000_000
    case "short_timeout": sync + plan.longestRoundTrip >= 100
    case "far_leader": probe.slowness.contains(.farLeader)
    default: false
    }
  }

  // MARK: - Harm is reported, and the advice mends it

  private func mend(hasTwoHistories: Bool, _ findHarms: () -> [ClientImpact]) {
    for round in 0...Self.roundsMax {
      var (harms, readings) = ([ClientImpact](), [Reading]())
      cluster.pass(plan.replyTime * (1 + round))
      cluster.require(within: plan.reportTime) {
        harms = findHarms()
        cluster.timeline.note("HARMS: \(harms)")
        readings = harms.isEmpty ? [] : readStatus()
        return harms.compactMap { complaint(about: $0, readings) }.first
      }
      guard isSound, !harms.isEmpty else { return requireSilence(within: Self.memory) }
      guard round < Self.roundsMax else {
        return cluster.timeline.fail("the advice doesn't mend the harm: \(harms) after \(followed.suffix(3))")
      }
      let codes = harms.flatMap(\.codes)
      let fitting = readings.map { ($0.host, $0.problems.filter { codes.contains($0.code) }) }.filter {
        !$1.isEmpty
      }
      // If one node's advice doesn't help, the operator asks the next.
      let (host, problems) = fitting[(Int(plan.seed % 15) + round) % fitting.count]
      // A second history comes first, because other problems follow from it.
      let double = problems.first { ClientImpact.doubles.contains($0.code) }
      for problem in double.map({ [$0] }) ?? problems {
        person.follow(problem, askedAt: host)
        followed.append(problem.code)
      }
      if hasTwoHistories, double != nil { probe.forgetWrites() }
    }
  }

  /// Checks that `status` explains a harm at some node, that it is quiet at none, and that an alert would fire.
  private func complaint(about harm: ClientImpact, _ readings: [Reading]) -> String? {
    let codes = readings.flatMap(\.problems).map(\.code)
    guard codes.contains(where: harm.codes.contains) else {
      return "status doesn't report a harm: \(harm), but only \(Set(codes).sorted())"
    }
    func isAlarm(_ problem: Problem) -> Bool {
      harm.codes.contains(problem.code) || !describesConditions(problem)
    }
    if let quiet = readings.first(where: { !$0.problems.contains(where: isAlarm) }) {
      return "status is quiet at one node: \(harm) at node \(quiet.host)"
    }
    return signals.contains(where: isAlarm) ? nil : "no metric shows a harm: \(harm)"
  }

  /// The problems on the nodes' pages, and in their metrics.
  private var signals: [Problem] {
    cluster.running.compactMap(cluster.status).flatMap { ClusterHealthVerdict($0).problems }
  }

  // MARK: - A healthy cluster reports nothing

  /// Checks that the reports end, and that neither they nor elections return while a client writes.
  private func requireSilence(within milliseconds: Int) {
    func falseAlarm() -> String? {
      probe.write(at: random.draw(0...plan.hosts - 1))
      let problem = (readStatus().flatMap(\.problems) + signals).first { !describesConditions($0) }
      return problem.map { "a healthy cluster reports a problem: \($0.code): \($0.what)" }
    }
    cluster.require(within: milliseconds) {
      let elections = cluster.elections
      if let alarm = falseAlarm() { return alarm }
      cluster.pass(plan.replyTime)
      return falseAlarm()
        ?? (cluster.elections > elections ? "a healthy cluster keeps electing leaders" : nil)
    }
  }
}
