import RaftCore
import Testing

@Suite("Changes that would leave too few live voters")
struct MajorityAfterChangeTests {
  private func member(_ id: UInt64) -> Member {
    Member(id: NodeID(id), address: "n\(id)", store: .durable)
  }

  /// Voters with leader 1. The last one has been silent for a while.
  private func cluster(_ count: Int, joiningNodes: Int = 0) throws -> Network {
    var network = try Network(count)
    for offset in 0..<joiningNodes { try network.addNewcomer(UInt64(count + offset + 1)) }
    network.elect(0)
    network.run(ticks: 12)
    let silent = NodeID(UInt64(count))
    network.crash(count - 1)
    let alive = network.nodes.indices.filter { $0 != count - 1 }
    network.run(ticks: 50, only: alive) { $0.from != silent && $0.to != silent }
    return network
  }

  private func isWithoutThree(_ message: Message) -> Bool {
    message.from != NodeID(3) && message.to != NodeID(3)
  }

  @Test("a live voter is not removed or demoted if the rest would then need a silent one")
  func oneStep() throws {
    for change in [ConfigurationChange.remove(NodeID(2)), .demote(NodeID(2)), .remove(NodeID(1))] {
      var network = try cluster(3)
      #expect(throws: ConfigurationChangeError.wouldLoseQuorum(silent: [NodeID(3)])) {
        try network.change([change], at: 0)
      }
      try network.propose("a", at: 0)
      network.run(ticks: 200, only: [0, 1], isWithoutThree)
      #expect(network.nodes[0].isLeader)
      #expect(network.nodes[0].commitIndex == network.nodes[0].lastEntry.index)
    }
  }

  @Test("the silent voter itself can be removed, and then the live one")
  func theDead() throws {
    var network = try cluster(3)
    try network.change([.remove(NodeID(3))], at: 0)
    network.run(ticks: 12, only: [0, 1], isWithoutThree)
    try network.change([.remove(NodeID(2))], at: 0)
    network.run(ticks: 12, only: [0, 1], isWithoutThree)
    #expect(network.nodes[0].configuration.voters == [NodeID(1)])
    #expect(network.nodes[0].commitIndex == network.nodes[0].lastEntry.index)
  }

  @Test("the configuration after a joint phase also needs a live majority")
  func afterTheJointPhase() throws {
    var network = try cluster(5)
    #expect(throws: ConfigurationChangeError.wouldLoseQuorum(silent: [NodeID(5)])) {
      try network.change([.remove(NodeID(1)), .remove(NodeID(2)), .remove(NodeID(3))], at: 0)
    }
    try network.change([.remove(NodeID(5)), .remove(NodeID(4))], at: 0)
    network.run(ticks: 12, only: [0, 1, 2, 3]) { $0.from != NodeID(5) && $0.to != NodeID(5) }
    #expect(network.nodes[0].configuration.voters == [NodeID(1), NodeID(2), NodeID(3)])
  }

  @Test("changes that keep the voters do not depend on which nodes are heard")
  func sameVoters() throws {
    var network = try cluster(3)
    try network.change([.addLearner(member(4)), .useLeaseReads(true)], at: 0)
    network.run(ticks: 12, only: [0, 1], isWithoutThree)
    #expect(network.nodes[0].configuration.learners == [NodeID(4)])
    #expect(network.nodes[0].commitIndex == network.nodes[0].lastEntry.index)
  }

  @Test("a voter that was never heard in this term counts as silent, however young the term is")
  func youngLeadership() throws {
    var network = try Network(3)
    network.crash(2)
    network.elect(0, isWithoutThree)
    #expect(throws: ConfigurationChangeError.wouldLoseQuorum(silent: [NodeID(3)])) {
      try network.change([.remove(NodeID(2))], at: 0)
    }
  }

  @Test("a single node can make any change that leaves a voter")
  func alone() throws {
    var network = try Network(1)
    try network.addNewcomer(2)
    network.elect(0)
    try network.change([.addLearner(member(2))], at: 0)
    network.run(ticks: 12)
    try network.change([.promote(NodeID(2))], at: 0)
    network.run(ticks: 12)
    try network.change([.remove(NodeID(1))], at: 0)
    network.run(ticks: 100)
    #expect(network.nodes[1].isLeader)
    try network.change([.useLeaseReads(true)], at: 1)
    #expect(network.nodes[1].commitIndex == network.nodes[1].lastEntry.index)
  }

  @Test("the error names the missing nodes")
  func words() {
    let error = ConfigurationChangeError.wouldLoseQuorum(silent: [NodeID(3), NodeID(5)])
    #expect(
      "\(error)"
        == "the voters after the change would have no majority without \(NodeID(3)), \(NodeID(5)), not heard from lately"
    )
  }
}
