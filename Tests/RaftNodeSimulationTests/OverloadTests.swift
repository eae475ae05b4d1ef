import RaftNodeSimulation
import Testing

@Suite("Whole nodes with more work than they can do")
struct OverloadTests {
  /// These seeds have a busy neighbor and a full cache. The other shortages move too much data for a debug build.
  @Test(
    "requests end by their deadlines, keep their order, and share the node", arguments: [4, 5] as [UInt64]
  )
  func quickShortages(seed: UInt64) {
    #expect(
      OverloadSimulation.run(OverloadPlan(seed: seed)) == [],
      "raftsim overload --from \(seed) --seeds 1 --trace")
  }
}
