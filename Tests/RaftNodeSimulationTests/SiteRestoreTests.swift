import RaftNodeSimulation
import RaftTestSupport
import Testing

@Suite("Restores beside drills and failovers", .long)
struct SiteRestoreTests {
  private func violations(_ episodes: [RestorePlan.Episode], by rule: RestorePlan.Rule = .product) -> [String]
  {
    var plan = RestorePlan(seed: 1)
    (plan.episodes, plan.rule) = (episodes, rule)
    return RestoreSimulation.run(plan)
  }

  @Test(
    "each restore yields one whole history",
    arguments: [[.drill, .crash], [.partition, .switchover, .crash], [.idleDrill]] as [[RestorePlan.Episode]])
  func wholeHistories(_ episodes: [RestorePlan.Episode]) {
    #expect(violations(episodes) == [])
  }

  @Test("a member that has checked the backups before a failover finds a drill beside the new cluster")
  func checksAfterFailover() {
    var plan = RestorePlan(seed: 200_452)
    plan.episodes = [.switchover, .crash, .idleDrill]
    #expect(RestoreSimulation.run(plan) == [])
  }

  @Test(
    "a restore that always takes a failover's child is caught",
    arguments: [RestorePlan.Episode.drill, .partition])
  func plantedRule(_ episode: RestorePlan.Episode) {
    #expect(violations([episode], by: .newestChild).first?.contains("a restore guesses") == true)
  }
}
