import RaftCore
import RaftTestSupport
import RaftTransport
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport

@Suite("Upgrading a cluster node by node")
struct UpgradeTests {
  private static let orders = [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]]

  private func old() -> ReplicaOptions {
    var options = ReplicaOptions()
    options.featureLevel = 12
    return options
  }

  @Test(
    "a new operation is rejected until every node can read it, in any order of upgrades", .long,
    arguments: orders)
  func everyOrder(_ order: [Int]) throws {
    var network = try DriverNetwork(3, options: old())
    _ = try network.elect()
    var sum = 0
    for (done, position) in order.enumerated() {
      for other in 0..<3 where other != position {
        sum += 1
        _ = network.add(1, at: other)
      }
      try network.run(ticks: 10)
      try network.restart(position, reading: 13)
      try network.run(ticks: 400)
      let leader = try #require(network.drivers.firstIndex { $0.node.isLeader })
      let ticket = network.add(10, at: position, level: 13)
      try network.run(ticks: 20)
      let isReady = done == 2
      let ending = try #require(network.ending(ticket, at: position))
      #expect(ending.hasPrefix("not executed: some members run a version") != isReady, "\(ending)")
      if isReady { sum += 10 }
      let status = network.drivers[position].status
      #expect(status.level == (isReady ? 13 : 12))
      #expect(status.levelHeldBackBy.count == (isReady ? 0 : 2 - done))
      #expect(network.drivers[leader].node.isLeader)
    }
    for position in 0..<3 {
      #expect(network.drivers[position].applier.machine.value == sum)
      #expect(network.drivers[position].failure == nil)
    }
  }

  @Test(
    "a node downgraded to a version that cannot read the log stops, and continues once upgraded"
  )
  func downgrade() throws {
    var network = try DriverNetwork(3, options: old())
    _ = try network.elect()
    for position in 0..<3 {
      try network.restart(position, reading: 13)
      try network.run(ticks: 300)
    }
    let leader = try #require(network.drivers.firstIndex { $0.node.isLeader })
    let other = (leader + 1) % 3
    #expect(network.drivers[leader].status.level == 13)
    let applied = network.drivers[other].applier.machine.value
    _ = network.add(7, at: leader, level: 13)
    try network.run(ticks: 20)
    try network.restart(other, reading: 12)
    try network.run(ticks: 100)
    let found = network.drivers[other].failure
    let failure = try #require(found)
    #expect("\(failure)".contains("the cluster is at feature level 13, and this version reads level 12"))
    #expect(network.drivers[other].applier.machine.value == applied)
    #expect(network.drivers[leader].status.levelHeldBackBy == [])
    try network.restart(other, reading: 13)
    try network.run(ticks: 300)
    #expect(network.drivers[other].failure == nil)
    #expect(network.drivers[other].applier.machine.value == applied + 7)
  }

  @Test("no node continues past a committed entry that it cannot read")
  func unreadableEntry() throws {
    var network = try DriverNetwork(3)
    let leader = try network.elect()
    _ = network.add(1, at: leader)
    try network.run(ticks: 10)
    let last = network.drivers[leader].applier.last
    _ = try network.drivers[leader].core.node.append([99], bytes: 1)
    _ = network.add(1, at: leader)
    try network.run(ticks: 10)
    for position in 0..<3 {
      #expect(network.drivers[position].applier.last == last)
      #expect(network.drivers[position].applier.machine.value == 1)
      let found = network.drivers[position].failure
      let failure = try #require(found)
      #expect("\(failure)".hasPrefix("entry \(last.index.next) of the log cannot be read"))
    }
  }

  @Test("a write that the leader cannot read is not appended to the log")
  func unreadableBatch() throws {
    var network = try DriverNetwork(3)
    let leader = try network.elect()
    let follower = (leader + 1) % 3
    // The follower runs a version that can read it.
    let ticket = network.drivers[follower].core.takeTicket()
    _ = network.drivers[follower].core.writes.add(
      .command, .none, ticket: ticket, deadline: Deadline(ticks: Ticks(.max)), bytesMax: 1,
      isReadable: { _ in true },
      { $0.write(UInt8(1)) })
    try network.serve(follower)
    let next = network.add(1, at: follower)
    try network.run(ticks: 10)
    #expect(network.ending(ticket, at: follower)?.hasPrefix("not executed") == true)
    #expect(network.ending(next, at: follower) == "1")
    #expect(network.drivers[leader].failure == nil)
  }
}

@Suite("Installing a snapshot")
struct InstallationTests {
  @Test("a complete snapshot is installed before a chunk of the next one is stored")
  func beforeOtherChunks() throws {
    var options = ReplicaOptions()
    options.retainedEntries = 4
    options.logBytesMax = 2_000
    var network = try DriverNetwork(3, options: options)
    let leader = try network.elect()
    let absent = (leader + 1) % 3
    for _ in 0..<220 {
      _ = network.add(1, at: leader)
      try network.run(ticks: 1) { from, to in from != absent && to != absent }
    }
    network.stopsAtInstall = true
    for _ in 0..<500 where !network.drivers[absent].node.isInstallDue { try network.run(ticks: 1) }
    #expect(network.drivers[absent].node.isInstallDue)
    // The store has been busy with a write for long, and another leader sends the first chunk of its
    // snapshot.
    network.drivers[absent].core.disk.isWorksTurn = true
    let node = network.drivers[absent].node
    let next = Snapshot(
      last: EntryID(term: node.term, index: LogIndex(5_000)),
      configuration: IndexedConfiguration(index: LogIndex(1), configuration: node.configuration), bytes: 100,
      fingerprint: 77)
    let sender = network.drivers[(leader + 2) % 3].id
    let message = Message(
      from: sender, to: node.id, term: node.term.next,
      body: .installSnapshot(InstallSnapshot(of: next, offset: 0, count: 10)))
    var writer = ByteWriter()
    MessageCodec.writeFrame(
      message, configuration: next.configuration, chunk: Bytes(repeating: 0, count: 10), boot: 1,
      into: &writer)
    var decoder = FrameDecoder(frameBytesMax: 1 << 20)
    decoder.append(writer.bytes)
    network.drivers[absent].receive(try #require(try decoder.next()), from: sender)
    network.stopsAtInstall = false
    try network.serve(absent)
    #expect(network.drivers[absent].applier.machine.value >= 200)
  }
}
