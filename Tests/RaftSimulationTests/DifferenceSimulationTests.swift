import RaftSimulation
import RaftTestSupport
import Testing

@Suite("Planted differences in a simulation", .long)
struct DifferenceSimulationTests {
  @Test("checks find them and repairs remove them, while clients get right answers")
  func planted() {
    var plan = SimulationPlan(seed: 3, profile: .rough, nodes: 3, ticks: 2_500)
    plan.checksStates = true
    let report = RegisterSimulation(plan).run()
    #expect(report.violations == [])
    #expect(report.outvoted > 0 && report.repaired > 0)
  }
}

@Suite("Checks of states in many simulations", .long)
struct DifferenceSeedTests {
  @Test("planted differences are repaired under every kind of fault")
  func planted() {
    var repaired = 0
    for profile in SimulationProfile.all {
      var plan = SimulationPlan(seed: 2, profile: profile, nodes: 3, ticks: 3_000)
      plan.checksStates = true
      let report = RegisterSimulation(plan).run()
      #expect(report.violations == [], "profile \(profile.name)")
      repaired += report.repaired
    }
    #expect(repaired > 0)
  }

  @Test(
    "no sound key-value node is outvoted, wherever it keeps its state",
    arguments: ["hostile", "disk", "memory"])
  func sound(_ name: String) throws {
    let profile = try #require(SimulationProfile.all.first { $0.name == name })
    var plan = SimulationPlan(seed: 5, profile: profile, nodes: 3, ticks: 2_500)
    plan.checksStates = true
    let report = KeyValueWorkload.simulation(plan, noting: .init()).run()
    #expect(report.violations == [] && report.outvoted == 0)
  }
}
