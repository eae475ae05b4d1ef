import RaftCore
import RaftJSON
import RaftServer

/// The result of one chain.
package struct ChainReport: Sendable {
  /// The rules that were broken. The run ends soon after the first.
  package var violations: [String] = []
  /// The steps that have ended.
  package var steps: [ChainPlan.Step] = []
  package var operations = 0
}

/// Takes one cluster through drills, switches, failovers and splits, and compares what it reports with what then happens. See
/// Docs/internals/simulation.md.
package final class ChainSimulation {
  private let world: ChainWorld
  private var handicap: ChainPlan.Handicap
  /// The site that has split off last.
  private var splitSite: String?

  private var cluster: SimulatedCluster { world.cluster }

  private init(_ world: ChainWorld) { (self.world, handicap) = (world, world.plan.handicap) }

  /// Runs a plan.
  ///
  /// - Parameter log: Receives each request, incident, and event of a node.
  package static func run(_ plan: ChainPlan, log: ((String) -> Void)? = nil) -> ChainReport {
    let world = ChainWorld(plan, log: log)
    let run = ChainSimulation(world)
    var report = ChainReport()
    world.cluster.timeline.note("\(plan)")
    world.regroup()
    world.workload.begin(in: world.clusterID)
    for step in plan.steps where world.isSound {
      world.cluster.timeline.note("STEP: \(step)")
      world.pass(world.random.draw(100...700))
      run.take(step)
      if world.isSound { report.steps.append(step) }
    }
    world.workload.isWorking = false
    (report.violations, report.operations) = (world.cluster.violations, world.workload.successes.count)
    return report
  }

  /// Each step begins and ends with one cluster of all nodes.
  private func take(_ step: ChainPlan.Step) {
    switch step {
    case .drill: drill()
    case .switchover: switchOver(to: world.random.pick(world.standbys))
    case .failover:
      ChainDisaster(world: world, handicap: handicap).run()
      handicap = world.random.pick(ChainPlan.Handicap.allCases)
    case .split: split()
    }
  }

  private func drill() {
    guard let site = world.awaitReadySite() else { return }
    let (hosts, real) = (world.hosts(of: site), world.clusterID)
    world.cut(hosts, from: world.hosts(besides: site))
    if let reason = world.failOver(to: site) {
      return world.fail("a standby that is said to be ready can't take over: \(reason)")
    }
    world.pass(world.random.draw(200...1_500))
    world.rebuild(site)
    if world.clusterID != real { world.fail("a drill replaces the cluster") }
    world.judge { hosts.contains($0.host) && $0.cluster != real }
  }

  private func switchOver(to site: String) {
    if world.random.oneIn(3) { expectRefusalWithoutMesh("switch", site) }
    world.insist("switch", site)
    world.wait(atMost: 5_000) { world.leader(among: world.hosts(of: site)) != nil }
    world.regroup()
    if world.active != site { world.fail("a switch is reported, but doesn't happen") }
    world.judge()
  }

  private func expectRefusalWithoutMesh(_ action: String, _ site: String, _ fields: String = "") {
    world.breakMesh(of: site)
    let reply = world.activeLeader.flatMap { world.ask(action, site, fields, at: $0) }
    if reply?["error"]?["code"]?.string != "waiting" {
      world.fail("a site whose nodes don't reach each other is taken for ready: \(action)")
    }
    world.regroup()
  }

  private func split() {
    // The request then equals the one that has made this cluster.
    if splitSite == world.active { switchOver(to: world.random.pick(world.standbys)) }
    let (site, fields) = (splitSite ?? world.random.pick(world.standbys), #","namespaces":["default"]"#)
    guard world.isSound else { return }
    if let other = world.standbys.first(where: { $0 != site }) { world.insist("designate", other) }
    if splitSite == nil, world.random.oneIn(3) { expectRefusalWithoutMesh("split", site, fields) }
    world.insist("split", site, fields)
    let hosts = world.hosts(of: site)
    let hasLeft = world.wait(atMost: 15_000) {
      hosts.allSatisfy { host in
        guard let status = cluster.status(of: host) else { return false }
        return status.clusterID != world.clusterID && status.split?.state == .taken
          && status.activeSite == site
          && !status.isStranded
      }
    }
    guard hasLeft else { return world.fail("a split is reported, but doesn't happen") }
    splitSite = site
    world.pass(world.random.draw(0...1_000))
    cluster.crash(world.hosts(besides: site))
    for other in [world.active] + world.standbys where other != site { world.add(other, joining: hosts) }
    world.regroup()
    world.judge()
  }
}
