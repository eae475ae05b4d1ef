import RaftServer
import RaftSimulation
import Testing

// The README quotes this file, and `DocumentTests` compares the two.

private struct Counter: CodableStateMachine {  // deterministic: no clock, no randomness
  var value = 0
  mutating func apply(_ amount: Int, at context: ApplyContext) -> Int {
    value += amount
    return value
  }
}

struct ReadmeSimulationTests {
  @Test func counterSurvivesFaults() {
    let plan = SimulationPlan(seed: 1, profile: .hostile, nodes: 3, ticks: 2_000)
    let report = Simulation(of: Counter(), plan: plan) { _, random in Int.random(in: 1...9, using: &random) }
      .invariant("the counter only grows") { before, _, after in after.value > before.value }
      .run()
    #expect(report.violations == [])
    #expect(report.acknowledged > 0)
  }
}
