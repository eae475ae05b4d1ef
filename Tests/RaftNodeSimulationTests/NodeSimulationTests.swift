import RaftNodeSimulation
import RaftSimulation
import RaftTestSupport
import Testing

@Suite("Whole nodes in the simulator", .long)
struct NodeSimulationTests {
  @Test("a seed repeats exactly, and another one differs")
  func repeating() {
    let traces = ([1, 1, 2, 2] as [UInt64]).map { seed in
      var plan = NodeSimulationPlan(seed: seed)
      plan.milliseconds = 800
      var lines: [String] = []
      let report = NodeSimulation.run(plan) { lines.append($0) }
      #expect(report.violations == [])
      return (hash: report.traceHash, lines: lines)
    }
    #expect(traces[0].hash == traces[1].hash && traces[2].hash == traces[3].hash)
    #expect(traces[0].hash != traces[2].hash)
    // A failed comparison of the lists themselves would print thousands of lines.
    for first in [0, 2] {
      let difference = zip(traces[first].lines, traces[first + 1].lines).first { $0 != $1 }
      #expect(difference == nil)
    }
  }

  @Test("runs break no rule, and every feature takes part")
  func features() {
    var missing = NodeSimulationFeature.allCases
    // A change of the nodes changes each run, so the number of seeds that this needs isn't fixed.
    for seed in 1...20 as ClosedRange<UInt64> where !missing.isEmpty {
      var plan = NodeSimulationPlan(seed: seed)
      // Few seeds choose these by themselves.
      if missing.contains(.password) { plan.hasPassword = true }
      if missing.contains(.longRead) || missing.contains(.longReply) { plan.longReads = 2 }
      if missing.contains(.largeJSON), plan.allowsLargeRequests { plan.largeRequests = 1 }
      let report = NodeSimulation.run(plan)
      #expect(report.violations == [], "\(plan)")
      missing.removeAll { report.counts[$0] != nil }
    }
    #expect(missing == [])
  }
}
