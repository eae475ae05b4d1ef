import RaftNodeSimulation
import RaftTestSupport
import Testing

@Suite("The checks of simulated overload", .long)
struct OverloadCheckTests {
  /// In turn: a large write gets its turn late and then waits for a lagging majority, a light reader hardly waits, and three nodes
  /// overrate the scripts of one tenant.
  @Test("they pass in rare runs", arguments: [720_246, 720_502, 720_672] as [UInt64])
  func rareRuns(seed: UInt64) {
    #expect(
      OverloadSimulation.run(OverloadPlan(seed: seed)) == [],
      "raftsim overload --from \(seed) --seeds 1 --trace")
  }

  @Test("a seed replays exactly", arguments: [4, 5] as [UInt64])
  func replay(seed: UInt64) {
    let traces = (0..<2).map { _ in
      var lines: [String] = []
      #expect(OverloadSimulation.run(OverloadPlan(seed: seed)) { lines.append($0) } == [])
      return lines
    }
    #expect(traces[0].count > 100 && traces[0].elementsEqual(traces[1]))
  }
}
