import RaftTestCluster
import Synchronization
import Testing

@testable import JobService

@Test func eachJobRunsOnce() async throws {
  try await TestCluster.search(Queue(), seeds: 1...50) { cluster in
    let done = Mutex<Set<EventID>>([])
    cluster.onEachNode { replica, _ in
      try await replica.deliver(\.started) { batch in done.withLock { $0.formUnion(batch.map(\.id)) } }.work()
    }
    for number in 0..<10 {
      let submit = Submit(text: "job \(number)", delay: 500)
      try await cluster.withRetries { try await $0.propose(submit, idempotencyKey: "\(number)") }
    }
    try await cluster.settle()
    try await cluster.advance(by: .seconds(2))
    try #require(done.withLock { $0.count } == 10)
  }
}
