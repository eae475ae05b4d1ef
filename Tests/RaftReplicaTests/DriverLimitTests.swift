import RaftCore
import RaftTestSupport
import RaftTransport
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport

@Suite("Limits of a driver")
struct DriverLimitTests {
  @Test("an impossible jump of the term is ignored, and one that a long absence explains is accepted")
  func implausibleTerms() throws {
    var network = try DriverNetwork(3)
    let leader = try network.elect()
    let (target, sender) = (network.drivers[leader], network.drivers[(leader + 1) % 3])
    for (jump, isTaken) in [(DriverCore.missedTermsMax + 1, false), (DriverCore.missedTermsMax, true)] {
      let term = Term(target.node.term.rawValue + jump)
      let beat = Heartbeat(commitIndex: .zero, heldByAll: .zero, round: 1)
      var writer = ByteWriter()
      MessageCodec.writeFrame(
        Message(from: sender.id, to: target.id, term: term, body: .heartbeat(beat)), boot: sender.boot,
        into: &writer)
      var decoder = FrameDecoder(frameBytesMax: 1 << 16)
      decoder.append(writer.bytes)
      network.drivers[leader].receive(try #require(try decoder.next()), from: sender.id)
      #expect((network.drivers[leader].node.term == term) == isTaken)
      #expect(network.drivers[leader].node.isLeader == !isTaken)
    }
  }

  @Test("one large frame leaves no large buffer behind")
  func outboxesShrink() {
    var effects = DriverEffects()
    for size in [1 << 20, 10, 10] {
      effects.write(to: NodeID(2), .consensus) { $0.writeRaw(Bytes(repeating: 0, count: size)) }
      let sent = effects.takeOutboxes()
      effects.reuse(sent)
      #expect(sent.map(\.writer.count) == [size])
      #expect(effects.outboxes[0].writer.bytes.capacity < 4_096)
    }
  }

  @Test("reads and writes that timed out leave nothing behind")
  func endedRequestsAreForgotten() throws {
    var network = try DriverNetwork(3)
    for _ in 0..<500 {
      network.drivers[0].advance(to: network.moment)
      _ = network.drivers[0].submitRead(deadline: Ticks(network.now + 2))
      _ = network.add(1, at: 0)
      network.now += 1
      try network.serve(0)
      network.frames.removeAll()
    }
    network.now += 2_000
    try network.serve(0)
    network.now += 10
    try network.serve(0)
    #expect(network.drivers[0].hasRequests == false)
    let hasBatch = network.drivers[0].core.writes.prepare()
    #expect(!hasBatch)
    #expect(network.drivers[0].core.writes.bytes == 0)
    #expect(network.drivers[0].core.reads.ask(now: Ticks(network.now + 1_000)) == nil)
  }

  @Test("large commands are compacted by size, whatever their number", .long)
  func logIsBoundedByBytes() throws {
    var options = ReplicaOptions()
    options.retainedBytesMax = 10_000
    var network = try DriverNetwork(3, options: options)
    let leader = try network.elect()
    for _ in 0..<600 {
      _ = network.add(1, at: leader)
      network.now += 1
      try network.deliver()
    }
    for position in 0..<3 { #expect(network.drivers[position].node.appliedBytes < 20_000) }
    #expect(network.drivers.allSatisfy { $0.applier.machine.value == 600 })
  }

  @Test("the log is compacted even under constant writes")
  func logIsCutUnderLoad() throws {
    var options = ReplicaOptions()
    options.retainedEntries = 10
    var network = try DriverNetwork(1, options: options)
    let leader = try network.elect()
    _ = network.add(1, at: leader)
    for _ in 0..<200 {
      network.now += 1
      network.drivers[leader].advance(to: network.moment)
      while network.drivers[leader].flush() {}
      guard let task = network.drivers[leader].takeDiskTask(isDetached: false) else { continue }
      // The next command arrives while the store is busy.
      network.now += 1
      _ = network.add(1, at: leader)
      while network.drivers[leader].flush() {}
      let isWaiting = network.drivers[leader].node.hasUnsavedChanges
      #expect(isWaiting)
      network.drivers[leader].didComplete(try task.perform(on: &network.stores[leader]))
    }
    let node = network.drivers[leader].node
    #expect(node.appliedIndex > LogIndex(50))
    #expect(node.baseIndex.distance(to: node.appliedIndex) < 50)
  }

  @Test("options that leave no room for the largest command in a frame are rejected")
  func frameHoldsTheLargestCommand() {
    var options = ReplicaOptions()
    options.commandBytesMax = options.transport.frameBytesMax
    #expect(throws: ReplicaOptionsError.self) { try options.validated() }
  }
}
