import RaftCore
import RaftJSON
import RaftKVMachine
import RaftNodeSimulation
import RaftServer
import RaftTestSupport
import Testing

@Suite("Whole nodes in two sites", .long)
struct SiteTests {
  @Test(
    "troubles of a standby and failures during a switch break no rule", arguments: [9, 20, 39] as [UInt64])
  func seeds(_ seed: UInt64) {
    let report = SiteSimulation.run(SitePlan(seed: seed))
    #expect(report.violations == [])
    #expect(report.operations > 100)
  }

  @Test(
    "a standby that is said to be ready takes over, whatever has happened to it",
    arguments: ChainPlan.Handicap.allCases)
  func handicaps(_ handicap: ChainPlan.Handicap) {
    var plan = ChainPlan(seed: 3)
    (plan.steps, plan.handicap, plan.hasThirdSite) = ([.failover], handicap, handicap == .interruptedSwitch)
    #expect(ChainSimulation.run(plan).violations == [])
  }

  @Test("a site that has been through a drill splits off twice with the same namespace")
  func chain() {
    var plan = ChainPlan(seed: 1)
    (plan.steps, plan.hasThirdSite) = ([.drill, .split, .split], false)
    let report = ChainSimulation.run(plan)
    #expect(report.violations == [] && report.steps == plan.steps)
  }

  @Test("a cluster in memory switches, and claims no standby that may fail over")
  func chainInMemory() {
    let plan = ChainPlan(seed: 24)
    #expect(plan.isInMemory && ChainSimulation.run(plan).violations == [])
  }

  private func cluster(hasDisks: Bool, standby: [Int]) -> SimulatedCluster {
    let cluster = SimulatedCluster(hosts: 4, hasDisks: hasDisks)
    let active = (0..<4).filter { !standby.contains($0) }
    let addresses = active.map(cluster.address)
    for (host, machine) in cluster.machines.enumerated() {
      machine.peers = standby.contains(host) ? [] : active
      machine.configure = { options in
        (options.site, options.joinAddresses) = standby.contains(host) ? ("west", addresses) : ("east", [])
      }
    }
    return cluster
  }

  private func isComplete(_ cluster: SimulatedCluster) -> Bool {
    let statuses = cluster.running.compactMap(cluster.status)
    return statuses.count == 4
      && statuses.allSatisfy {
        $0.members.map(\.id) == statuses.map(\.id).sorted() && $0.leaderAddress != nil
      }
  }

  @Test("an in-memory node of a standby returns as one")
  func inMemory() {
    let cluster = cluster(hasDisks: false, standby: [0])
    #expect(cluster.wait(atMost: 10_000) { isComplete(cluster) })
    cluster.crash([0])
    cluster.start([0])
    #expect(
      cluster.wait(atMost: 10_000) { isComplete(cluster) && cluster.call("SET", "k", "v", at: 0) == .ok })
    cluster.pass(12_000)
    #expect(cluster.status(of: 1)?.sites.map(\.name) == ["east", "west"])
    #expect(cluster.status(of: 1)?.members.count(where: \.isVoter) == 3)
  }

  @Test("a switch waits for a replacement, whose predecessor would otherwise get its vote back")
  func pendingReplacement() {
    let cluster = cluster(hasDisks: false, standby: [3])
    #expect(cluster.wait(atMost: 10_000) { isComplete(cluster) })
    guard let leader = cluster.leader else { return }
    let victim = (leader + 1) % 3
    cluster.crash([victim])
    // It can't catch up over such a link.
    cluster.link([leader], [victim], roundTrip: 700)
    cluster.start([victim])
    #expect(cluster.wait(atMost: 20_000) { cluster.status(of: leader)?.members.count == 5 })
    let reply = cluster.ask(#"{"type":"site","action":"switch","site":"west"}"#, at: leader)
    #expect(reply?["error"]?["message"]?.string?.contains("is being replaced") == true)
  }

  @Test("a standby that has restarted without a leader knows no lag, but the age of its data")
  func lagAfterRestart() {
    let cluster = cluster(hasDisks: true, standby: [3])
    #expect(
      cluster.wait(atMost: 10_000) { isComplete(cluster) && cluster.call("SET", "k", "v", at: 3) == .ok })
    cluster.stop([3])
    cluster.crash([0, 1, 2])
    cluster.skip(days: 1)
    cluster.start([3])
    cluster.pass(4_000)
    let site = cluster.status(of: 3)?.sites.last
    #expect(site?.lagMilliseconds == .max && site?.overdueMilliseconds ?? 0 >= 86_400_000)
  }

  @Test("an elastic standby can shrink by more than half, and keeps its nodes through a broken link")
  func scaling() {
    let cluster = SimulatedCluster(hosts: 6)
    let (first, permanent) = (cluster.address(of: 0), cluster.address(of: 1))
    cluster.machines[0].peers = [0]
    cluster.machines[0].configure = { ($0.removeAbsentMilliseconds, $0.votersMin) = (3_000, 1) }
    for machine in cluster.machines.dropFirst() {
      machine.peers = [1]
      machine.configure = { options in
        (options.site, options.joinAddresses) = ("west", [first])
        (options.automation.permanentMembers, options.automation.safeStopMilliseconds) = ([permanent], 60_000)
      }
    }
    #expect(cluster.wait(atMost: 10_000) { cluster.status(of: 0)?.members.count == 6 })
    cluster.isolate([0])
    cluster.pass(6_000)
    cluster.isolate([5])
    cluster.pass(2_000)
    #expect(cluster.status(of: 0)?.members.count == 6)
    cluster.isolate([])
    cluster.pass(2_000)
    cluster.stopSafely([2, 3, 4, 5])
    #expect(cluster.wait(atMost: 1_000) { cluster.status(of: 0)?.sites.last?.addresses == [permanent] })
  }

  @Test("initial members with different sites bootstrap nothing, and say why")
  func mixedPeers() {
    let cluster = SimulatedCluster()
    cluster.machines[2].configure = { $0.site = "west" }
    cluster.pass(3_000)
    #expect(cluster.running.map { cluster.status(of: $0)?.clusterID } == [nil, nil, nil])
    #expect(cluster.status(of: 0)?.joinObstacle?.contains("has the site 'west'") == true)
  }

  @Test("a node that has lost its disk and its site gets no vote")
  func forgottenSite() {
    let cluster = cluster(hasDisks: true, standby: [3])
    #expect(cluster.wait(atMost: 10_000) { isComplete(cluster) })
    cluster.crash([3])
    cluster.emptyVolume(of: 3)
    cluster.machines[3].configure = { [first = cluster.address(of: 0)] in
      ($0.site, $0.joinAddresses) = ("east", [first])
    }
    cluster.start([3])
    #expect(
      cluster.wait(atMost: 5_000) { cluster.status(of: 3)?.joinObstacle?.contains("--site west") == true })
  }
}
