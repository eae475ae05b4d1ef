import Testing

@testable import RaftOperator

@Suite("The destination of a running cluster")
struct ClusterBackupDestinationTests {
  @Test("--patience lets a command wait for a log archive whose lag is above a minute")
  func longestWait() {
    #expect(ClusterBackupDestination.longestWait(lag: 600_000, patienceSeconds: 15) == 65_000)
    #expect(ClusterBackupDestination.longestWait(lag: 600_000, patienceSeconds: 3_600) == 605_000)
    #expect(ClusterBackupDestination.longestWait(lag: 1_000, patienceSeconds: 3_600) == 6_000)
  }
}
