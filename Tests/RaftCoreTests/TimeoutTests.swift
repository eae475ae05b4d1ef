import RaftCore
import Testing

@Suite("Slow is not dead")
struct TimeoutTests {
  @Test("elections back off until slow disks have stored the votes", arguments: [40, 100])
  func backsOff(syncTicks: Int) throws {
    var network = try Network(3)
    network.stalled = [0, 1, 2]
    var waited = [0, 0, 0]
    for _ in 0..<20 * syncTicks {
      network.run(ticks: 1)
      for node in 0..<3 where network.writesInFlight(node) > 0 {
        waited[node] += 1
        if waited[node] % syncTicks == 0 { network.completeWrites(node, count: 1) }
      }
    }
    #expect(network.nodes.contains { $0.commitIndex > LogIndex(1) })
  }

  @Test("signs of life keep a leader, but neither confirm a read nor extend a lease")
  func signsProveNothing() throws {
    var network = try Network(3)
    network.elect(0)
    network.input(0) { _ = try? $0.changeConfiguration([.useLeaseReads(true)], into: &$1) }
    network.run(ticks: 20)
    try #require(network.nodes[1].configuration.usesLeaseReads)
    for tick in 0..<200 {
      if tick == 30 { network.input(0) { $0.readIndex(ReadID(boot: 1, number: 1), into: &$1) } }
      network.input(0) { $0.noteSignOfLife(of: NodeID(2), into: &$1) }
      network.input(1) { $0.noteSignOfLife(of: NodeID(1), into: &$1) }
      network.input(2) { $0.noteSignOfLife(of: NodeID(2), into: &$1) }
      network.run(ticks: 1) { _ in false }
    }
    #expect(network.nodes.map(\.leader) == [NodeID(1), NodeID(1), nil])
    #expect(network.reads[0].isEmpty)
  }
}
