import RaftSimulation
import RaftTestSupport
import Testing

@Suite("Simulated clusters", .long)
struct SimulationTests {
  @Test("no seed breaks a guarantee", arguments: SimulationProfile.all.map(\.name))
  func profiles(name: String) throws {
    let profile = try #require(SimulationProfile.all.first { $0.name == name })
    for seed in 1...2 as ClosedRange<UInt64> {
      for nodes in [3, 5] {
        let plan = SimulationPlan(seed: seed, profile: profile, nodes: nodes, ticks: 1_500)
        #expect(RegisterSimulation(plan).run().violations == [], "seed \(seed), \(nodes) nodes")
      }
    }
  }

  @Test("logs move into segments, which fill, tear and are removed, and moves are cut short")
  func segments() {
    var coverage = Coverage()
    for seed in 1...16 as ClosedRange<UInt64> {
      let report = RegisterSimulation(SimulationPlan(seed: seed, profile: .disk, nodes: 5, ticks: 2_000))
        .run()
      #expect(report.violations == [], "seed \(seed)")
      coverage.add(report.coverage)
    }
    let events = [
      "segment begun", "segment removed", "segment frame torn", "start from segments", "start interrupted",
      "log moved", "log move interrupted", "log move postponed",
    ]
    for event in events { #expect(coverage.all.contains { $0.name == event && $0.count > 0 }, "\(event)") }
  }

  @Test("an overloaded cluster breaks no rule")
  func overloaded() {
    var plan = SimulationPlan(seed: 1, profile: .rough, nodes: 3, ticks: 1_000)
    plan.isOverloaded = true
    #expect(RegisterSimulation(plan).run().violations == [])
  }

  @Test("commands that travel in parts run exactly once", arguments: 1...6 as ClosedRange<UInt64>)
  func parts(seed: UInt64) {
    var plan = SimulationPlan(seed: seed, profile: seed % 2 == 0 ? .rough : .hostile, nodes: 3, ticks: 1_500)
    plan.partBytes = 3
    let report = RegisterSimulation(plan).run()
    #expect(report.violations == [])
    #expect(report.acknowledged > 0)
  }

  @Test("slow applying breaks no guarantee", arguments: 1...6 as ClosedRange<UInt64>)
  func slowApplying(seed: UInt64) {
    var plan = SimulationPlan(seed: seed, profile: seed % 2 == 0 ? .rough : .hostile, nodes: 3, ticks: 1_500)
    plan.applyTicksMax = seed <= 3 ? 10 : 120
    if seed % 3 == 0 { plan.partBytes = 5 }
    let report = RegisterSimulation(plan).run()
    #expect(report.violations == [])
    #expect(report.acknowledged > 0)
  }

  @Test("reads move to frozen views, and meet a busy machine")
  func slowReads() {
    var coverage = Coverage()
    for seed in 1...12 as ClosedRange<UInt64> {
      let report = RegisterSimulation(SimulationPlan(seed: seed, nodes: 3, ticks: 1_500)).run()
      #expect(report.violations == [], "seed \(seed)")
      coverage.add(report.coverage)
    }
    #expect(!coverage.missing.contains("read on view") && !coverage.missing.contains("read met busy machine"))
  }

  @Test("equal seeds give equal runs, and different seeds different ones")
  func sameSeedSameRun() {
    let first = RegisterSimulation(SimulationPlan(seed: 42, nodes: 3, ticks: 1_000)).run()
    let second = RegisterSimulation(SimulationPlan(seed: 42, nodes: 3, ticks: 1_000)).run()
    #expect(first == second)
    #expect(
      first.traceHash != RegisterSimulation(SimulationPlan(seed: 43, nodes: 3, ticks: 1_000)).run().traceHash)
  }

  @Test("clusters of one to nine nodes survive all faults", arguments: [1, 2, 4, 7, 9])
  func sizes(nodes: Int) {
    let report = RegisterSimulation(SimulationPlan(seed: 7, nodes: nodes, ticks: 1_000)).run()
    #expect(report.violations == [])
    #expect(report.acknowledged > 0)
  }
}
