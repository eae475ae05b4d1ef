import RaftNodeSimulation
import Testing

@Suite("Locks, watches and registrations under random faults")
struct CoordinationSearchTests {
  @Test("the clients keep their promises", arguments: CoordinationSearch.allCases)
  func search(_ workload: CoordinationSearch) async {
    for seed in 1...4 as ClosedRange<UInt64> {
      await #expect(throws: Never.self) { try await workload.run(seed: seed) }
    }
  }
}
