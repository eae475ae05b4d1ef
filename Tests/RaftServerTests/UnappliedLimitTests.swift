import RaftCore
import Testing

@testable import RaftServer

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
