import RaftNodeSimulation
import Testing

@Suite("A short run of whole nodes in two sites")
struct ShortSiteRunTests {
  @Test("a standby that is cut off delays nothing, and a switch outlasts the loss of its leader")
  func shortRun() {
    var plan = SitePlan(seed: 1)
    plan.incidents = [.trouble(.cutOff), .switchover(SwitchFault(party: .oldLeader, step: .jointArrived))]
    #expect(SiteSimulation.run(plan).violations == [])
  }

  @Test("a failover outlasts the loss of its coordinator, and the former site is fenced and rejoins")
  func shortFailover() {
    var plan = FailoverPlan(seed: 7)
    (plan.prelude, plan.isPartition, plan.returnMilliseconds, plan.lagMillisecondsMax) = (
      .unevenLogs, true, nil, nil
    )
    let report = FailoverSimulation.run(plan)
    #expect(report.violations == [] && report.outcome == .lossy)
  }

  @Test(
    "a split outlasts the loss of the old cluster's leader, and its history is linearizable across both clusters"
  )
  func shortSplit() {
    var plan = SplitPlan(seed: 9)
    (plan.reaction, plan.hasThirdSite) = (.waits, false)
    let report = SplitSimulation.run(plan)
    #expect(plan.fault.party == .leader && report.violations == [] && report.outcome == .moved)
  }

  @Test("a failover right after a cut loses no more than the reported lag, and exactly the listed writes")
  func shortChain() {
    var plan = ChainPlan(seed: 7)
    (plan.steps, plan.hasThirdSite, plan.hasShortLog) = ([.failover], false, false)
    let report = ChainSimulation.run(plan)
    #expect(report.violations == [] && report.steps == [.failover])
  }
}
