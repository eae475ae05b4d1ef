import RaftTesting
import Testing

@testable import JobService

@Test(arguments: 1...5 as ClosedRange<UInt64>)
func eachJobIsFinishedOnce(seed: UInt64) async throws {
  try await TestCluster.run(Queue(), seed: seed) { cluster in
    cluster.onEachNode { replica, _ in try await makeWorker(on: replica).work() }
    let leader = try await cluster.leader()
    let follower = cluster[(leader + 1) % 3]
    let changes = follower.changes()
    for number in 0..<10 {
      if number == 5 { cluster.partition([leader]) }
      try await follower.propose(.submit(text: "job \(number)"))
    }
    cluster.heal()
    try await cluster.advance(by: .seconds(5))
    await follower.stop()

    var finished: [Int] = []
    for try await change in changes {
      if case .finish = change.command, let number = change.outcome { finished.append(number) }
    }
    #expect(finished == Array(0..<10))
  }
}
