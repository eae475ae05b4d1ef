import RaftSimulation
import RaftTestSupport
import Testing

@Suite("The key-value store in a simulation", .long)
struct KeyValueSimulationTests {
  @Test("every data type works under faults")
  func allTypes() {
    let sightings = KeyValueWorkload.Sightings()
    // A quarter of the usual faults, so that a short run has time for every command.
    var profile = SimulationProfile.hostile
    for kind in FaultKind.allCases { profile[kind] = (profile[kind] + 3) / 4 }
    var plan = SimulationPlan(seed: 1, profile: profile, nodes: 3, ticks: 2_000)
    plan.thinkTicksMax = 5
    #expect(KeyValueWorkload.simulation(plan, noting: sightings).run().violations == [])
    #expect(sightings.missing == [])
  }
}

@Suite("The key-value store in many simulations", .long)
struct KeyValueSeedTests {
  @Test("every data type survives every profile, in memory and in a stored state")
  func allProfiles() {
    let sightings = KeyValueWorkload.Sightings()
    var coverage = Coverage()
    for profile in SimulationProfile.all {
      for seed in 11...12 as ClosedRange<UInt64> {
        let plan = SimulationPlan(seed: seed, profile: profile, nodes: seed % 2 == 0 ? 3 : 5, ticks: 3_000)
        let report = KeyValueWorkload.simulation(plan, noting: sightings).run()
        #expect(report.violations == [], "seed \(seed), profile \(profile.name)")
        coverage.add(report.coverage)
      }
    }
    #expect(sightings.missing == [])
    for event in ["start from state", "start from snapshot", "snapshot installed", "state replaced"] {
      #expect(coverage.all.contains { $0.name == event && $0.count > 0 }, "\(event)")
    }
  }

  @Test(
    "commands that travel in parts survive faults in a stored state", arguments: 1...8 as ClosedRange<UInt64>)
  func parts(seed: UInt64) {
    var plan = SimulationPlan(seed: seed, profile: seed % 2 == 0 ? .rough : .hostile, nodes: 3, ticks: 2_000)
    plan.partBytes = 20
    let report = KeyValueWorkload.simulation(plan, noting: KeyValueWorkload.Sightings()).run()
    #expect(report.violations == [] && report.acknowledged > 0)
  }
}
