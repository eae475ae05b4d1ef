import RaftCore
import RaftTransport
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport

/// Each test is a counter-example: a run of events that one of the rules for writes prevents.
@Suite("Writes through any node, despite leader changes and broken connections")
struct BatchTests {
  private func isBatch(_ frame: Frame) -> Bool { frame.header.kind == .batch }

  private func expectOnce(_ amount: Int, _ network: DriverNetwork) {
    #expect(network.drivers.map(\.applier.machine.value) == Array(repeating: amount, count: 3))
  }

  @Test("a write through a follower runs once and is acknowledged there")
  func throughFollower() throws {
    var network = try DriverNetwork(3)
    let leader = try network.elect()
    let follower = (leader + 1) % 3
    let ticket = network.add(5, at: follower)
    try network.deliver()
    #expect(network.ending(ticket, at: follower) == "5")
    #expect(network.drivers[leader].applier.machine.value == 5)
    #expect(network.drivers[follower].hasRequests == false)
  }

  @Test("writes that arrive in one turn of the loop form one entry")
  func oneEntry() throws {
    var network = try DriverNetwork(3)
    let leader = try network.elect()
    let follower = (leader + 1) % 3
    let last = network.drivers[leader].node.lastEntry.index
    let tickets = (1...50).map { network.add($0, at: follower) }
    try network.deliver()
    #expect(network.drivers[leader].node.lastEntry.index == last.next)
    #expect(network.ending(tickets[49], at: follower) == "1275")
  }

  @Test("a command that cannot be decoded is rejected alone, by any node", arguments: 0..<3)
  func undecodable(at node: Int) throws {
    var network = try DriverNetwork(3)
    _ = try network.elect()
    let before = network.add(2, at: node)
    let bad = network.drivers[node].submit(.command, session: .none, operation: [1], deadline: Ticks(.max))
    let after = network.add(3, at: node)
    try network.run(ticks: 10)
    let endings = [before, bad, after].map { network.ending($0, at: node) }
    #expect(endings == ["2", ReplicaError.notExecuted(.unreadable).description, "5"])
    expectOnce(5, network)
  }

  @Test("a batch for another term is dropped")
  func otherTerm() throws {
    var network = try DriverNetwork(3)
    let leader = try network.elect()
    let follower = (leader + 1) % 3
    let ticket = network.add(5, at: follower)
    try network.deliver { _, _, frame in !isBatch(frame) }
    let batch = try #require(network.frames.last { isBatch($0.frame) })
    // Meanwhile, the leader loses its leadership and wins it back.
    network.drivers[leader].stepDown()
    let next = try network.elect(among: [leader, 3 - leader - follower])
    if next != leader {
      let hasTarget = network.drivers[next].handOver()
      #expect(hasTarget)
      try network.run(ticks: 5)
    }
    try network.run(ticks: 100)
    #expect(network.ending(ticket, at: follower) == "5")
    network.drivers[leader].receive(batch.frame, from: network.drivers[follower].id)
    try network.run(ticks: 20)
    expectOnce(5, network)
  }

  @Test(
    "a write runs once, whether or not it had arrived when the connection broke", arguments: [true, false])
  func brokenConnection(_ hasArrived: Bool) throws {
    var network = try DriverNetwork(3)
    let leader = try network.elect()
    let follower = (leader + 1) % 3
    let ticket = network.add(5, at: follower)
    try network.deliver { _, _, frame in hasArrived && isBatch(frame) }
    network.frames.removeAll { isBatch($0.frame) }
    network.reconnect(follower, to: leader)
    let next = network.add(1, at: follower)
    try network.run(ticks: 30)
    #expect(network.ending(ticket, at: follower) == "5")
    #expect(network.ending(next, at: follower) == "6")
    expectOnce(6, network)
  }

  @Test("a frame that found no space is sent again")
  func droppedFrame() throws {
    var network = try DriverNetwork(3)
    let leader = try network.elect()
    let follower = (leader + 1) % 3
    let ticket = network.add(5, at: follower)
    try network.deliver { _, _, frame in !isBatch(frame) }
    network.frames.removeAll { isBatch($0.frame) }
    network.drivers[follower].didLoseFrames()
    try network.run(ticks: 30)
    #expect(network.ending(ticket, at: follower) == "5")
    expectOnce(5, network)
  }

  @Test("a batch that is lost without an error is sent again")
  func silentLoss() throws {
    var network = try DriverNetwork(3)
    let leader = try network.elect()
    let follower = (leader + 1) % 3
    let term = network.drivers[leader].node.term
    let ticket = network.add(5, at: follower)
    try network.deliver { _, _, frame in !isBatch(frame) }
    network.frames.removeAll { isBatch($0.frame) }
    try network.run(ticks: 40)
    #expect(network.ending(ticket, at: follower) == "5")
    #expect(network.drivers[leader].node.term == term)
    expectOnce(5, network)
  }

  @Test("a batch after a gap waits for the missing one")
  func gap() throws {
    var network = try DriverNetwork(3)
    let leader = try network.elect()
    let follower = (leader + 1) % 3
    let first = network.add(5, at: follower)
    try network.serve(follower)
    network.frames.removeAll { isBatch($0.frame) }
    let second = network.add(1, at: follower)
    try network.deliver()
    #expect(network.ending(second, at: follower) == nil)
    network.reconnect(follower, to: leader)
    try network.run(ticks: 30)
    #expect([first, second].map { network.ending($0, at: follower) } == ["5", "6"])
    expectOnce(6, network)
  }

  @Test("if a leader hangs, the nodes send their clients' writes to the next one")
  func hangingLeader() throws {
    var network = try DriverNetwork(3)
    let leader = try network.elect()
    let others = network.drivers.indices.filter { $0 != leader }
    let ticket = network.add(5, at: others[0])
    try network.deliver { _, _, frame in isBatch(frame) }
    network.frames.removeAll()
    _ = try network.elect(among: others)
    try network.run(ticks: 30) { $0 != leader && $1 != leader }
    #expect(network.ending(ticket, at: others[0]) == "5")
    try network.run(ticks: 100)
    expectOnce(5, network)
  }

  @Test("writes that are in the next leader's log are not sent again")
  func uncommittedCopy() throws {
    var network = try DriverNetwork(3)
    let leader = try network.elect()
    let (asked, other) = ((leader + 1) % 3, (leader + 2) % 3)
    let ticket = network.add(5, at: asked)
    // The entry reaches only `other`. The reply, and the append to `asked`, are lost with the leader.
    try network.deliver { _, to, frame in isBatch(frame) || to == other }
    network.frames.removeAll()
    #expect(network.drivers[other].node.lastEntry == network.drivers[leader].node.lastEntry)
    #expect(try network.elect(among: [asked, other]) == other)
    try network.run(ticks: 50) { $0 != leader && $1 != leader }
    #expect(network.ending(ticket, at: asked) == "5")
    try network.run(ticks: 100)
    expectOnce(5, network)
  }

  @Test("a leader that is elected again appends nothing twice")
  func leaderAgain() throws {
    var network = try DriverNetwork(3)
    let leader = try network.elect()
    let ticket = network.add(5, at: leader)
    try network.serve(leader)
    network.frames.removeAll()
    network.drivers[leader].stepDown()
    try network.run(ticks: 1) { $0 != leader && $1 != leader }
    // Only the former leader has the entry, so no other node can be elected once its vote is needed.
    for _ in 0..<500 where network.ending(ticket, at: leader) == nil { try network.run(ticks: 1) }
    #expect(network.ending(ticket, at: leader) == "5")
    try network.run(ticks: 50)
    expectOnce(5, network)
  }

  @Test("a write that was reported as not executed never runs")
  func deadlineWithoutLeader() throws {
    var network = try DriverNetwork(3)
    let leader = try network.elect()
    let others = network.drivers.indices.filter { $0 != leader }
    let expiring = network.add(5, at: others[0], within: 200)
    try network.deliver { _, _, frame in isBatch(frame) }
    network.frames.removeAll()
    _ = try network.elect(among: others)
    try network.run(ticks: 120) { $0 != leader && $1 != leader }
    #expect(network.ending(expiring, at: others[0]) == "5")
    let late = network.add(2, at: leader, within: 100)
    try network.run(ticks: 120) { $0 != leader && $1 != leader }
    #expect(network.ending(late, at: leader)?.hasPrefix("not executed") == true)
    try network.run(ticks: 200)
    expectOnce(5, network)
  }

  @Test("writes are sent to the next leader in their original order")
  func orderIsKept() throws {
    var network = try DriverNetwork(3)
    let leader = try network.elect()
    let follower = (leader + 1) % 3
    var tickets: [UInt64] = []
    for amount in 1...5 {
      tickets.append(network.add(amount, at: follower))
      try network.serve(follower)
    }
    try network.deliver { _, _, frame in !isBatch(frame) }
    let hasTarget = network.drivers[leader].handOver()
    #expect(hasTarget)
    try network.deliver { _, _, frame in !isBatch(frame) }
    #expect(!network.drivers[leader].node.isLeader)
    tickets.append(network.add(6, at: follower))
    try network.run(ticks: 100)
    #expect(tickets.map { network.ending($0, at: follower) } == ["1", "3", "6", "10", "15", "21"])
  }

  @Test("a write that another leader's entry has replaced still runs, once")
  func displaced() throws {
    var network = try DriverNetwork(3)
    let leader = try network.elect()
    let others = network.drivers.indices.filter { $0 != leader }
    let ticket = network.add(5, at: leader)
    try network.serve(leader)
    network.frames.removeAll()
    _ = try network.elect(among: others)
    #expect(network.ending(ticket, at: leader) == nil)
    try network.run(ticks: 200)
    #expect(network.ending(ticket, at: leader) == "5")
    expectOnce(5, network)
  }

  @Test("writes continue after a snapshot, which leaves the outcome of earlier ones unknown")
  func snapshot() throws {
    var options = ReplicaOptions()
    options.retainedEntries = 4
    options.logBytesMax = 2_000
    var network = try DriverNetwork(3, options: options)
    let leader = try network.elect()
    let asked = (leader + 1) % 3
    let lost = network.add(7, at: asked)
    try network.deliver { _, _, frame in isBatch(frame) }
    for _ in 0..<220 {
      _ = network.add(1, at: leader)
      try network.run(ticks: 1) { from, to in from != asked && to != asked }
    }
    for _ in 0..<300 where network.ending(lost, at: asked) == nil { try network.run(ticks: 1) }
    #expect(network.ending(lost, at: asked)?.hasPrefix("outcome unknown") == true)
    let next = network.add(1, at: asked)
    try network.run(ticks: 50)
    #expect(network.ending(next, at: asked) == "228")
    expectOnce(228, network)
  }

  @Test("writes that a removed node has not seen applied never run, even if the node returns")
  func removedAndBack() throws {
    var network = try DriverNetwork(3)
    let leader = try network.elect()
    let gone = (leader + 1) % 3
    let member = try #require(network.drivers[leader].node.configuration.member(network.drivers[gone].id))
    let ticket = network.add(5, at: gone)
    try network.serve(gone)
    let late = try #require(network.frames.first { isBatch($0.frame) })
    network.frames.removeAll { isBatch($0.frame) }
    _ = try network.drivers[leader].changeConfiguration([.remove(member.id)], deadline: Ticks(.max))
    try network.run(ticks: 100)
    #expect(network.ending(ticket, at: gone)?.hasPrefix("not executed") == true)
    _ = try network.drivers[leader].changeConfiguration([.addLearner(member)], deadline: Ticks(.max))
    try network.run(ticks: 5)
    // The first copy was in transit the whole time.
    network.drivers[leader].receive(late.frame, from: member.id)
    let next = network.add(1, at: gone)
    try network.run(ticks: 100)
    #expect(network.ending(next, at: gone) == "1")
    expectOnce(1, network)
  }

  @Test(
    "a removed node abandons reads at once, and waits for writes that the leader may have"
  )
  func noMember() throws {
    var network = try DriverNetwork(3)
    let leader = try network.elect()
    let follower = (leader + 1) % 3
    let write = network.add(5, at: follower)
    let read = network.drivers[follower].submitRead(deadline: Ticks(network.now + 1_000))
    try network.deliver { from, to, _ in from == follower && to == leader }
    network.drivers[follower].endAsNoMember()
    try network.serve(follower)
    #expect(network.drivers[follower].takeReadActions() == [.fail(read, .notExecuted(.stopping))])
    #expect(network.ending(write, at: follower) == nil)
    try network.deliver()
    #expect(network.ending(write, at: follower) == "5")
    #expect(network.drivers[follower].hasRequests == false)
  }

  @Test("a long entry is applied in parts, each operation once")
  func inParts() throws {
    var network = try DriverNetwork(1)
    _ = try network.elect()
    let tickets = (1...3).map { network.add($0, at: 0) }
    network.drivers[0].advance(to: network.moment)
    _ = network.drivers[0].flush()
    guard let written = network.drivers[0].takeDiskTask(isDetached: false) else {
      Issue.record("the entry is to be written")
      return
    }
    network.drivers[0].didComplete(try written.perform(on: &network.stores[0]))
    for count in 1...3 {
      let hasMore = network.drivers[0].flush { true }
      #expect(hasMore)
      #expect(network.drivers[0].applier.machine.value == (1...count).reduce(0, +))
      #expect(network.drivers[0].applier.isBetweenEntries == false)
    }
    try network.serve(0)
    #expect(tickets.map { network.ending($0, at: 0) } == ["1", "3", "6"])
    #expect(network.drivers[0].applier.isBetweenEntries)
  }
}
