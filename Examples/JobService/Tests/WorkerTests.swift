import RaftTestCluster
import Testing

@testable import JobService

@Test func eachJobIsFinishedOnce() async throws {
  try await TestCluster.search(Queue(), seeds: 1...50) { cluster in
    cluster.onEachNode { replica, _ in try await makeWorker(on: replica).work() }
    for number in 0..<10 {
      let submit = Submit(text: "job \(number)")
      try await cluster.withRetries { try await $0.propose(submit, idempotencyKey: "\(number)") }
    }
    try await cluster.settle()
    try await cluster.advance(by: .seconds(1))
    let results = try await cluster[0].read { $0.results }
    try #require(results == (0..<10).map { "JOB \($0)" })
  }
}
