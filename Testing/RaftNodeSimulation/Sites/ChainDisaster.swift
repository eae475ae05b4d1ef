import RaftCore
import RaftJSON
import RaftServer

/// A failover within a chain. The operator believes the status, and each of its claims is then put to the test.
struct ChainDisaster {
  let world: ChainWorld
  let handicap: ChainPlan.Handicap

  private var cluster: SimulatedCluster { world.cluster }

  func run() {
    cluster.timeline.note("HANDICAP: \(handicap)")
    guard let first = world.awaitReadySite(), let site = readySite(afterHandicapOf: first), world.isSound
    else { return }
    let (old, parent) = (world.activeHosts, world.clusterID)
    loseLink(of: old, to: site)
    if world.random.oneIn(2) { cluster.crash(old, isSilent: world.random.oneIn(2)) }
    if let reason = world.failOver(to: site) {
      return world.fail("a standby that is said to be ready can't take over: \(reason)")
    }
    world.pass(world.random.draw(0...1_000))
    if let host = world.leader(among: world.hosts(of: site)),
      cluster.status(of: host)?.sites.contains(where: { $0.name == world.active && $0.mayFailOver }) == true
    {
      world.fail("a site that a failover has replaced is said to be ready")
    }
    let report = world.lagReports[site]
    let listed = rejoin(old)
    let lost = world.judge { $0.cluster == parent }
    if let report, let first = lost.map(\.ended).min(), first < report.currentAt {
      world.fail("a lag is understated: by \(report.currentAt - first) ms, at node \(report.host)")
    }
    guard let listed else { return }
    if let write = lost.first(where: { $0.write.map(listed.contains) == false }) {
      world.fail("a lost write isn't listed: \(write)")
    }
    if let write = world.list.first(where: listed.contains) {
      world.fail("a kept write is listed as lost: \(write)")
    }
  }

  /// Returns the standby that is said to be ready. Only if there is none does the operator repair the damage.
  private func readySite(afterHandicapOf site: String) -> String? {
    switch handicap {
    case .brokenMesh: world.breakMesh(of: site)
    case .interruptedSwitch: interruptSwitch(from: site)
    case .nothing, .restart, .flickeringLink, .deposedLeader: break
    }
    if let ready = world.readySite { return ready }
    if handicap == .brokenMesh { world.expectProblem() }
    world.regroup()
    return world.awaitReadySite()
  }

  private func interruptSwitch(from former: String) {
    guard let target = world.standbys.first(where: { $0 != former }), let leader = world.activeLeader else {
      return
    }
    world.ask("switch", target, at: leader, within: 1)
    world.pass(world.random.draw(0...4 * world.plan.roundTrip))
    if world.random.oneIn(4) {
      cluster.crash([leader])
      world.start([leader])
    } else {
      world.cut(
        world.activeHosts,
        from: world.random.pick([[target], [former], [target, former]]).flatMap(world.hosts(of:)))
    }
    world.pass(2_500)
    let hasBegun = world.members.contains { cluster.status(of: $0)?.activeSite == target }
    if hasBegun || world.random.oneIn(2) { world.regroup() }
  }

  /// Cuts the active site off, while its clients go on.
  private func loseLink(of old: [Int], to site: String) {
    let others = world.hosts(besides: world.active)
    if handicap == .deposedLeader, let leader = world.activeLeader {
      world.cut(old.filter { $0 != leader }, from: others + [leader])
      world.pass(world.random.draw(500...2_000))
    }
    world.cut(old, from: others)
    world.pass(world.random.pick([0, 100, 500, 1_500]))
    if handicap == .flickeringLink {
      world.join(old, to: others)
      world.pass(world.random.draw(1...3 * world.plan.roundTrip))
      world.cut(old, from: others)
    }
    guard handicap == .restart else { return }
    cluster.crash(world.hosts(of: site))
    world.start(world.hosts(of: site))
    world.pass(300)
  }

  /// Brings the former site back as a standby, and returns the list of its lost writes.
  private func rejoin(_ old: [Int]) -> Set<Int>? {
    cluster.isolate([])
    world.start(old)
    let isKnown = world.wait(atMost: 15_000) {
      old.allSatisfy { cluster.status(of: $0)?.isFenced == true }
        && world.members.allSatisfy {
          cluster.status(of: $0).map { $0.isFenced || $0.clusterID != world.clusterID } == true
        }
    }
    if !isKnown { world.fail("a node doesn't learn of a failover") }
    let listed = world.readLostWrites()
    for host in world.members where cluster.status(of: host)?.isFenced == true { world.renew(host) }
    world.regroup()
    return listed
  }
}
