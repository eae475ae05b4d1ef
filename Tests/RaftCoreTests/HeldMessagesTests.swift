import RaftCore
import RaftTestSupport
import Testing

@Suite("Replies that wait for a disk")
struct HeldMessagesTests {
  @Test("a follower with a hanging disk does not accumulate replies without limit", .long)
  func hangingDisk() throws {
    var network = try Network(3)
    network.elect(0)
    network.run(ticks: 12)
    network.stalled = [1]
    try network.propose("a", at: 0)
    network.run(ticks: 10_000)
    #expect(network.nodes[0].isLeader)
    network.stalled = []
    network.completeWrites(1)
    let answers = network.packets.filter { $0.message.from == NodeID(2) }
    #expect((1...3).contains(answers.count), "\(answers.count)")
    network.run(ticks: 10)
    #expect(network.nodes[1].commitIndex == network.nodes[0].lastEntry.index)
  }

  @Test(
    "of the replies that wait for one write, only the furthest is sent, whatever their order")
  func furthest() throws {
    var network = try Network(3)
    network.elect(0)
    network.run(ticks: 12)
    network.stalled = [1]
    try network.propose("a", at: 0)
    let packets = network.packets.filter { $0.message.to == NodeID(2) }
    network.deliver()
    let last = network.nodes[0].lastEntry.index
    // An earlier, empty append arrives late.
    network.say(
      .appendEntries(
        AppendEntries(
          previous: EntryID(term: Term(2), index: LogIndex(2)), entriesTerm: Term(2), count: 0,
          commitIndex: LogIndex(2))),
      from: 1, to: 2, term: 2)
    for packet in packets { network.deliver(packet) }
    network.packets = []
    network.completeWrites(1)
    let matches = network.packets.compactMap { packet -> LogIndex? in
      guard case .appendEntriesReply(.accepted(let match)) = packet.message.body else { return nil }
      return match
    }
    #expect(matches.contains(last))
    #expect(matches.count <= 2)
  }

  @Test("replies that cannot replace an earlier one are limited in number", .long)
  func limit() throws {
    var network = try Network(3)
    network.elect(0)
    network.run(ticks: 12)
    network.stalled = [1]
    // Its new term isn't durable yet. Node 3 is still in the old term and sends it reads, and it rejects each
    // of them separately.
    network.say(.timeoutNow, from: 1, to: 2, term: 2)
    #expect(network.nodes[1].term == Term(3))
    for number in 0..<5_500 as Range<UInt64> {
      network.say(.readIndex(ReadID(boot: 1, number: number)), from: 3, to: 2, term: 2)
    }
    network.packets = []
    network.completeWrites(1)
    #expect((1...5000).contains(network.packets.count), "\(network.packets.count)")
    network.stalled = []
    network.run(ticks: 10)
    #expect(network.nodes[1].isLeader, "its own vote and its requests are not among what is lost")
  }
}

@Suite("A leader's messages to a possibly restarted node")
struct NewConnectionTests {
  @Test("contain no commit index until the node has replied")
  func unconfirmed() throws {
    var network = try Network(3)
    network.elect(0)
    try network.propose("a", at: 0)
    network.run(ticks: 20)
    let commit = network.nodes[0].commitIndex
    #expect(commit > .zero)
    network.nodes[0].connected(to: NodeID(2))
    var told: [LogIndex] = []
    network.run(ticks: 40) { message in
      if case .heartbeat(let heartbeat) = message.body, message.to == NodeID(2) {
        told.append(heartbeat.commitIndex)
      }
      return true
    }
    #expect(told.first == .zero)
    #expect(told.count > 1 && told.dropFirst().allSatisfy { $0 == commit })
  }
}
