import RaftCore
import RaftTestSupport
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport

@Suite("Large writes beside lagging followers", .long)
struct ApplyWindowTests {
  @Test("they wait only for a majority, and leave small writes their quorum", arguments: [1, 2])
  func laggingFollowers(count: Int) throws {
    var cluster = try CheckedNetwork {
      $0.raft.unappliedBytesMax = 8 << 20
      $0.commandBytesMax = 512 << 10
      $0.largeCommandBytesMax = 32 << 20
    }
    try cluster.run(300)
    let (leader, lagging) = (try cluster.leader, try cluster.roles.suffix(count))
    for follower in lagging { cluster.network.drivers[follower].beginQuery() }
    let command = Register.Add(1, padding: 1 << 20).encoded()
    for _ in 0..<20 {
      _ = cluster.network.drivers[leader].submit(
        .command, session: .none, operation: command, level: 1, deadline: Ticks(10_000))
      try cluster.run(10)
    }
    let small = cluster.network.add(100, at: leader)
    try cluster.run(10)
    let sum = cluster.network.drivers[leader].applier.machine.value
    #expect(cluster.network.ending(small, at: leader) == "\(sum)")
    #expect((sum == 124) == (count == 1))

    for follower in lagging { cluster.network.drivers[follower].endUse() }
    try cluster.run(500)
    #expect(cluster.values == [124, 124, 124])
  }
}
