import RaftNodeSimulation
import RaftServer
import RaftTestSupport
import Testing

@Suite("Whole nodes without an operator", .long)
struct MemberAutomationTests {
  @Test("random incidents form no second cluster, and lose no write", arguments: 1...3 as ClosedRange<UInt64>)
  func seeds(_ seed: UInt64) {
    let report = MembershipSimulation.run(MembershipIncidentPlan(seed: seed))
    #expect(report.violations == [])
    #expect(report.acknowledgedWrites > 0 && report.lostVolumes > 0)
  }

  @Test(
    "an incident passes with its protection, and fails without",
    arguments: [
      (.lostVolume, .autoReplace, "the cluster doesn't recover"),
      (.twoStops, .safeStop, "a stop takes the majority"),
      (.stopBesideOutage, .safeStop, "a stop takes the majority"),
      (.lostInitialMembers, .bootstrapWait, "a second cluster"),
      (.awaitedListing, .requiredListing, "an empty cluster was bootstrapped"),
    ] as [(MembershipIncident, MembershipIncidentPlan.DisabledProtection, String)])
  func omissions(
    _ incident: MembershipIncident, _ omission: MembershipIncidentPlan.DisabledProtection, _ violation: String
  ) {
    var plan = MembershipIncidentPlan(seed: 1)
    plan.replicas = 3
    plan.incidents = [incident]
    #expect(MembershipSimulation.run(plan).violations == [])
    plan.omission = omission
    let isFound = (1...5 as ClosedRange<UInt64>).contains { seed in
      plan.seed = seed
      return MembershipSimulation.run(plan).violations.first?.hasPrefix(violation) == true
    }
    #expect(isFound)
  }

  @Test(
    "after the loss of all volumes, nodes wait, restore once, or report that they have started empty",
    arguments: [MembershipIncident.restore, .unlistedStart, .awaitedListing], 1...3 as ClosedRange<UInt64>)
  func lossOfAll(_ incident: MembershipIncident, _ seed: UInt64) {
    var plan = MembershipIncidentPlan(seed: seed)
    plan.incidents = [incident]
    #expect(MembershipSimulation.run(plan).violations == [])
  }

  @Test(
    "nodes that don't belong to a cluster stay out of it", arguments: StrangerIncident.allCases,
    1...3 as ClosedRange<UInt64>)
  func outsiders(_ incident: StrangerIncident, _ seed: UInt64) {
    #expect(StrangerSimulation.run(incident, seed: seed) == [])
  }

  @Test(
    "a member that restarts doesn't keep a new cluster from freed addresses",
    arguments: [7, 31, 5_000_001, 5_000_986] as [UInt64])
  func freedAddresses(_ seed: UInt64) {
    #expect(StrangerSimulation.run(StrangerIncident(seed: seed), seed: seed) == [])
  }

  @Test("strangers get in if the admission is open")
  func openAdmission() {
    let violations = StrangerSimulation.run(.strangers, seed: 1, admission: .open)
    #expect(violations.first?.hasPrefix("an outsider has joined") == true)
  }

  @Test("one initial member that a survivor reaches keeps the others from bootstrapping")
  func partlyReached() {
    let cluster = SimulatedCluster(hosts: 4)
    for machine in cluster.machines { machine.peers = [0, 1, 2] }
    #expect(cluster.wait(atMost: 30_000) { cluster.isWhole })
    cluster.crash([0, 1, 2])
    [0, 1, 2].forEach(cluster.emptyVolume)
    cluster.start([1, 2])
    cluster.pass(2_000)
    cluster.crash([3])
    cluster.start([0])
    cluster.pass(5_000)
    #expect(cluster.running.map { cluster.status(of: $0)?.members.count } == [0, 0, 0])
  }
}
