import RaftCore
import RaftStore
import RaftTransport
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport

@Suite("A node that has lost the end of its log")
struct LostEntriesTests {
  /// A cluster of three. The first two nodes have a write that the third lacks, and then the second loses it.
  private func clusterWithLoss(
    noticed: Bool
  ) throws -> (network: DriverNetwork, leader: Int, loser: Int, other: Int) {
    var network = try DriverNetwork(3)
    let leader = try network.elect()
    let (loser, other) = ((leader + 1) % 3, (leader + 2) % 3)
    _ = network.add(1, at: leader)
    try network.run(ticks: 20)
    let copy = network.stores[loser]
    let ticket = network.add(10, at: leader)
    try network.run(ticks: 5) { from, to in from != other && to != other }
    #expect(network.ending(ticket, at: leader) == "11")
    try network.restart(loser, from: copy, mayLackEntries: noticed)
    return (network, leader, loser, other)
  }

  @Test("its leader notices, and the node catches up without a storm of messages")
  func caughtUp() throws {
    var (network, leader, loser, _) = try clusterWithLoss(noticed: false)
    let before = network.delivered
    try network.run(ticks: 200)
    #expect(network.drivers[leader].node.isLeader)
    #expect(network.drivers[loser].applier.machine.value == 11)
    #expect(network.delivered - before < 2_000)
    #expect(network.events[loser].contains(.entriesRegained))
    #expect(!network.drivers[loser].status.isRegaining)
  }

  @Test("entries that only it and the leader had are not overwritten, though it and the third are a majority")
  func nobodyElected() throws {
    var (network, leader, loser, other) = try clusterWithLoss(noticed: true)
    try network.run(ticks: 1_000) { from, to in from != leader && to != leader }
    #expect(!network.drivers[loser].node.isLeader && !network.drivers[other].node.isLeader)
    #expect(network.drivers[loser].status.isRegaining)
    try network.run(ticks: 500)
    #expect(network.drivers.allSatisfy { $0.applier.machine.value == 11 })
    #expect(!network.drivers[loser].status.isRegaining)
  }

  @Test("its leader does not count it for the lost entries")
  func notCounted() throws {
    var network = try DriverNetwork(5)
    let leader = try network.elect()
    let others = (1..<5).map { (leader + $0) % 5 }
    try network.run(ticks: 20)
    let copy = network.stores[others[0]]
    let ticket = network.add(10, at: leader)
    try network.run(ticks: 5) { from, to in [from, to].allSatisfy { $0 == leader || $0 == others[0] } }
    #expect(network.ending(ticket, at: leader) == nil)
    try network.restart(others[0], from: copy)
    // It answers a heartbeat, but gets no entries. The third node gets them.
    let lossy = network.drivers[leader].node.lastEntry.index
    for _ in 0..<30 {
      network.now += 1
      try network.deliver { from, to, frame in
        guard [from, to].allSatisfy({ $0 == leader || others[..<2].contains($0) }) else { return false }
        return to != others[0] || frame.bodyRange.count < 60
      }
      network.frames.removeAll()
    }
    #expect(network.drivers[others[1]].node.lastEntry.index == lossy)
    #expect(network.drivers[leader].node.commitIndex < lossy)
  }

  @Test(
    "a cluster whose machines have all crashed returns with the longest log once all of them are back")
  func allFailed() throws {
    var (network, leader, loser, other) = try clusterWithLoss(noticed: true)
    for position in [leader, other] { try network.restart(position, mayLackEntries: true) }
    try network.run(ticks: 1_000) { from, to in from != leader && to != leader }
    #expect(network.drivers.allSatisfy { !$0.node.isLeader })
    try network.run(ticks: 1_000)
    #expect(network.drivers.allSatisfy { $0.applier.machine.value == 11 })
    #expect(!network.drivers[loser].status.isRegaining)
  }
}
