import RaftNodeSimulation
import Testing

@Suite("Whole nodes with more work than they can do")
struct OverloadTests {
  @Test(
    "requests end by their deadlines, keep their order, and share the node", arguments: 0..<6 as Range<UInt64>
  )
  func eachShortage(seed: UInt64) {
    #expect(
      OverloadSimulation.run(OverloadPlan(seed: seed)) == [],
      "raftsim overload --from \(seed) --seeds 1 --trace")
  }
}
