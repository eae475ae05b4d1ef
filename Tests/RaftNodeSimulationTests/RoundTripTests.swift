import RaftNodeSimulation
import RaftTestSupport
import Testing

@Suite("Pipelines at nodes that are far apart", .long)
struct RoundTripTests {
  /// The four seeds are those for memory and disks, with and without leases.
  @Test("a pipeline of 100 takes at most four round trips, and reads write no entry", arguments: 0..<4)
  func eachKind(seed: Int) { check(PipelineKind.allCases, seed: seed) }

  @Test("the same holds for random mixes of short commands", arguments: 4..<20)
  func mixes(seed: Int) { check([.mixed, .mixed, .mixed, .mixed, .mixedReads, .mixedJSON], seed: seed) }

  @Test("the judge sees the distance and the entries")
  func writesTravel() throws {
    let reports = PipelineSimulation.run([.transactions], seed: 0)
    try #require(reports.map(\.isAtLeader) == [true, false])
    #expect(reports.allSatisfy { $0.roundTrips >= 1 && $0.entries > 0 })
  }

  private func check(_ kinds: [PipelineKind], seed: Int) {
    for report in PipelineSimulation.run(kinds, seed: UInt64(seed)) {
      #expect(
        report.violations.first == nil, "\(report.kind), at the \(report.isAtLeader ? "leader" : "follower")")
    }
  }
}
