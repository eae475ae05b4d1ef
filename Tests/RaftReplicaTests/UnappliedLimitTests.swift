import RaftCore
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport

@Suite("The limit on bytes that are committed but not applied")
struct UnappliedLimitTests {
  @Test("a leader whose machine is busy stops appending at the limit, and goes on once it has caught up")
  func busyLeader() throws {
    var options = ReplicaOptions()
    // Any entry exceeds it.
    options.raft.unappliedBytesMax = 1
    var network = try DriverNetwork(3, options: options)
    let leader = try network.elect()
    let other = (leader + 1) % 3
    try network.run(ticks: 20)

    network.drivers[leader].beginQuery()
    let first = network.add(1, at: other)
    try network.run(ticks: 5)
    #expect(network.ending(first, at: other) == "1")
    let second = network.add(1, at: other)
    try network.run(ticks: 50)
    #expect(network.ending(second, at: other) == nil)
    #expect(network.drivers[other].applier.machine.value == 1)

    network.drivers[leader].endUse()
    try network.run(ticks: 500)
    #expect(network.ending(second, at: other) == "2")
    #expect(network.drivers.allSatisfy { $0.applier.machine.value == 2 })
  }

  @Test("a leader that stays at the limit transfers leadership to the fastest voter", arguments: [1, 2])
  func laggingLeader(role: Int) throws {
    var cluster = try CheckedNetwork { $0.raft.unappliedBytesMax = 1 }
    try cluster.run(300)
    let fast = try cluster.roles[role]
    for slow in 0..<3 where slow != fast { cluster.network.drivers[slow].beginQuery() }
    _ = cluster.network.add(1, at: fast)
    try cluster.run(400)
    #expect(try cluster.leader != fast)
    // No machine counts as stalled yet.
    try cluster.run(400)
    #expect(try cluster.leader == fast)
  }

  @Test("a follower at the limit declines leadership until it has caught up")
  func laggingFollower() throws {
    var cluster = try CheckedNetwork { $0.raft.unappliedBytesMax = 1 }
    try cluster.run(300)
    let roles = try cluster.roles
    cluster.network.drivers[roles[1]].beginQuery()
    _ = cluster.network.add(1, at: roles[0])
    try cluster.run(400)
    #expect(roles.map { cluster.network.drivers[$0].node.isReluctant } == [false, true, false])
    cluster.network.drivers[roles[1]].endUse()
    try cluster.run(20)
    #expect(cluster.network.drivers.allSatisfy { !$0.node.isReluctant })
  }

  @Test("a slow leader stays if it blocks no entries, or if no voter is faster", arguments: [false, true])
  func harmlessLag(areAllSlow: Bool) throws {
    var cluster = try CheckedNetwork { $0.raft.unappliedBytesMax = areAllSlow ? 1 : 1 << 20 }
    try cluster.run(300)
    let roles = try cluster.roles
    for slow in roles.prefix(areAllSlow ? 3 : 1) { cluster.network.drivers[slow].beginQuery() }
    _ = cluster.network.add(1, at: roles[1])
    try cluster.run(800)
    #expect(try cluster.leader == roles[0])
  }

  @Test("a follower whose machine is busy stops storing entries, and gets them once it has caught up")
  func busyFollower() throws {
    var options = ReplicaOptions()
    options.raft.unappliedBytesMax = 100
    var network = try DriverNetwork(3, options: options)
    let leader = try network.elect()
    let busy = (leader + 1) % 3
    try network.run(ticks: 20)

    network.drivers[busy].beginQuery()
    let (term, start) = (network.drivers[busy].node.term, network.drivers[busy].node.lastEntry.index)
    for sum in 1...40 {
      let ticket = network.add(1, at: leader)
      try network.run(ticks: 5)
      #expect(network.ending(ticket, at: leader) == "\(sum)")
    }
    #expect((1...10).contains(start.distance(to: network.drivers[busy].node.lastEntry.index)))

    network.drivers[busy].endUse()
    try network.run(ticks: 100)
    #expect(network.drivers.allSatisfy { $0.applier.machine.value == 40 && $0.node.term == term })
  }
}
