import RaftNodeSimulation
import RaftServer
import RaftSimulation
import RaftTestSupport
import Testing

@Suite("Whole nodes and their status under lasting conditions", .long)
struct ConditionTests {
  /// Runs a scene that must break no rule. Returns the codes of the advice that the operator has followed.
  private func play(
    _ operationalFaults: OperationalFault...,
    under conditions: (inout OperationalFaultPlan) -> Void = { _ in }
  ) -> Set<
    String
  > {
    var plan = OperationalFaultPlan(operationalFaults)
    conditions(&plan)
    let report = OperationalFaultSimulation.run(plan)
    #expect(report.violations == [], "\(plan)")
    return Set(report.followed)
  }

  @Test("with syncs of 400 ms, a new leader follows a crashed one, and the disks are reported")
  func slowDisks() { #expect(play(.leaderCrash) { $0.sync = 400 } == ["no_answer", "slow_syncs"]) }

  @Test("disks with syncs of 700 ms are reported as slow, not as hanging or as failing writes")
  func slowerDisks() {
    #expect(play(.cutOff) { ($0.sync, $0.roundTrip) = (700, 300) } == ["cut_off", "slow_syncs"])
  }

  @Test("at 10 Mbit/s and 50 ms, a value of 1.5 MB causes no election")
  func narrowLinks() {
    #expect(play(.longValue) { ($0.roundTrip, $0.bitsPerSecond) = (50, 10_000_000) } == [])
  }

  @Test("nodes that are 300 ms apart keep a leader")
  func longLinks() { #expect(play { $0.roundTrip = 300 } == []) }

  @Test(
    "the first leader stays, although nobody has measured the long links yet",
    arguments: 1...6 as ClosedRange<UInt64>)
  func firstLeader(seed: UInt64) {
    let cluster = SimulatedCluster(seed: seed)
    cluster.link(roundTrip: 320)
    cluster.pass(10_000)
    #expect(cluster.isWhole && cluster.elections == 1)
  }

  @Test("a leader at the far site is reported, and priorities bring it back")
  func farLeader() { #expect(play { ($0.hosts, $0.farRoundTrip) = (5, 100) } == ["far_leader"]) }

  @Test("the time of clocks that were two hours ahead is reported, and one command corrects it")
  func wrongClocks() { #expect(play(.wrongClocksAtBoot).contains("cluster_time")) }

  @Test("months that pass need no operator")
  func months() { #expect(play(.monthsOff, .monthsSuspended) == []) }

  @Test("machines that were each tried alone are reported, and become one cluster")
  func triedAlone() { #expect(play(.triedAlone).contains("second_cluster")) }

  @Test("advice to restart a memory node that was started alone loses no data")
  func restartWithoutPeers() {
    let report = OperationalFaultSimulation.run(OperationalFaultPlan(seed: 11_466))
    #expect(report.violations == [] && report.followed == ["second_cluster", "far_leader"])
  }

  @Test("a history that a rolled-back and a lagging member have replaced is reported")
  func secondHistory() { #expect(play(.rolledBackMajority).contains("conflicting_history")) }

  @Test("a copy that is far from its original doesn't act in its name")
  func farCopy() {
    let cluster = SimulatedCluster()
    #expect(cluster.wait(atMost: 5_000) { cluster.isWhole })
    cluster.crash([1])
    cluster.link([1], [2], roundTrip: 200)
    cluster.machines[1].disk = cluster.machines[2].disk?.copy()
    let known = cluster.machines[1].events.count
    cluster.start([1])
    #expect(cluster.wait(atMost: 5_000) { cluster.running == [0, 2] })
    #expect(cluster.machines[1].events.contains { "\($0)".hasPrefix("the node stops: a running member") })
    #expect(!cluster.machines[1].events[known...].contains(.memberReachable(address: cluster.address(of: 0))))
  }

  @Test("the advice mends wrong peers and volumes", arguments: [OperationalFault.missingPeer, .copiedVolume])
  func mistakes(_ operationalFault: OperationalFault) { #expect(play(operationalFault) != []) }

  @Test(
    "a planted blind spot of status is found",
    arguments: [
      ("cluster_time", OperationalFault.wrongClocksAtBoot), ("second_cluster", .triedAlone),
      ("conflicting_history", .rolledBackMajority), ("no_answer", .leaderCrash), ("clock", .wrongClock),
    ])
  func blindSpots(code: String, operationalFault: OperationalFault) throws {
    var plan = OperationalFaultPlan([operationalFault])
    plan.blindSpots = [code]
    let violation = try #require(OperationalFaultSimulation.run(plan).violations.first)
    #expect(violation.hasPrefix("status doesn't report a harm"))
  }

  @Test("a run repeats exactly")
  func repeating() {
    var traces: [[String]] = [[], []]
    for run in traces.indices {
      _ = OperationalFaultSimulation.run(OperationalFaultPlan([.rolledBack])) { traces[run].append($0) }
    }
    #expect(!traces[0].isEmpty && zip(traces[0], traces[1]).first { $0 != $1 } == nil)
  }
}
