import RaftCore
import RaftTransport
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport

@Suite("Time in the log when clocks differ")
struct MemberClockTests {
  private static let hour: Int64 = 3_600_000

  /// Writes through the leader, and returns the timestamp of the write.
  private func stamp(_ network: inout DriverNetwork, at leader: Int) throws -> Int64 {
    _ = network.add(1, at: leader)
    try network.deliver()
    return Int64(network.drivers[leader].applier.time)
  }

  private func pass(_ network: inout DriverNetwork, ticks: Int) throws {
    for _ in 0..<ticks {
      network.now += 1
      try network.deliver()
    }
  }

  @Test("one wrong clock of three has no effect, even if its node leads", arguments: [hour, -hour])
  func outvoted(_ error: Int64) throws {
    var network = try DriverNetwork(3, clockError: error)
    let leader = try network.elect()
    for position in 0..<3 where position != leader { network.clockErrors[position] = 0 }
    try pass(&network, ticks: 500)
    // The time still has the error from the bootstrap, and approaches the other nodes' time.
    let first = try stamp(&network, at: leader)
    try pass(&network, ticks: 1_000)
    let second = try stamp(&network, at: leader)
    let expected: ClosedRange<Int64> = error > 0 ? 8_900...9_100 : 10_900...11_100
    #expect(expected.contains(second - first))
  }

  @Test("the next leader continues from a leader with a wrong clock, without a pause or a jump")
  func nextLeader() throws {
    var network = try DriverNetwork(3, clockError: Self.hour)
    let former = try network.elect()
    _ = try stamp(&network, at: former)
    network.clockErrors = [0, 0, 0]
    let hasTarget = network.drivers[former].handOver()
    #expect(hasTarget)
    try pass(&network, ticks: 10)
    let leader = try #require(network.drivers.firstIndex { $0.node.isLeader })
    #expect(leader != former)
    var last = try stamp(&network, at: leader)
    #expect(abs(last - Int64(network.wallMilliseconds) - Self.hour) < 300)
    for _ in 0..<20 {
      try pass(&network, ticks: 100)
      let next = try stamp(&network, at: leader)
      #expect((890...1_110).contains(next - last))
      last = next
    }
  }

  @Test("a restarted node with a wrong clock adopts the time in the log from the others")
  func startedAgain() throws {
    var network = try DriverNetwork(3)
    let leader = try network.elect()
    let other = (leader + 1) % 3
    network.clockErrors[other] = 24 * Self.hour
    network.drivers[other].core.time.clock = LogClock(
      startingAt: network.moment(at: other), tickMilliseconds: 10)
    try pass(&network, ticks: 150)
    let time = Int64(network.drivers[other].proposalTime)
    #expect(abs(time - Int64(network.wallMilliseconds)) < 300)
  }

  @Test("the time that a reading has travelled doesn't set a node back", arguments: [1, 6, 240] as [UInt64])
  func travelled(_ milliseconds: UInt64) throws {
    var network = try DriverNetwork(3)
    let leader = try network.elect()
    let follower = network.drivers[(leader + 1) % 3]
    var time = ClusterTimeTracker(startingAt: network.moment, tickMilliseconds: 10)
    let sent = network.wallMilliseconds - milliseconds
    let reading = PeerClockReport(wallMilliseconds: sent, logTime: sent)
    _ = time.receive(reading, from: network.drivers[leader].id, on: follower.node)
    #expect(time.clock.isSet)
    for passed: UInt64 in 0..<30 {
      let ticks = network.moment.ticks + Int(passed + 9) / 10
      time.advance(
        to: MonotonicAndWallTime(ticks: ticks, wallMilliseconds: network.wallMilliseconds + passed))
      #expect(time.proposalTime == network.wallMilliseconds + passed)
    }
  }

  @Test("a differing clock is logged once, and appears in the status")
  func told() throws {
    var network = try DriverNetwork(3)
    let leader = try network.elect()
    let (other, third) = ((leader + 1) % 3, (leader + 2) % 3)
    network.clockErrors[other] = -5_000
    try pass(&network, ticks: 1_500)
    let address = network.drivers[other].core.address
    #expect(
      network.events[leader].filter { if case .clockDiffers = $0 { true } else { false } }
        == [.clockDiffers(address: address, milliseconds: -5_000)])
    let members = network.drivers[leader].status.members
    let expected = network.drivers.indices.map { $0 == leader ? nil : $0 == third ? 0 : -5_000 as Int64 }
    #expect(members.map(\.clockMilliseconds) == expected)
  }

  @Test("readings that have waited cause no warning, and don't move the time")
  func waited() throws {
    var network = try DriverNetwork(3)
    let leader = try network.elect()
    let other = (leader + 1) % 3
    try pass(&network, ticks: 300)
    for _ in 0..<100 {
      network.now += 10
      try network.deliver { _, to, frame in to != other || frame.header.kind != .clock }
    }
    let (waiting, time) = (network.frames, network.drivers[other].proposalTime)
    #expect(waiting.count >= 18)
    network.frames = []
    for item in waiting {
      let sender = network.drivers[item.from].id
      network.drivers[other].receive(item.frame, from: sender)
      let correction = network.drivers[other].core.time.clocks.correction
      let shown = network.drivers[other].core.time.clock.time(at: network.moment)
      #expect(correction == 0)
      #expect(abs(Int64(shown) - Int64(time)) < 300)
    }
    try pass(&network, ticks: 300)
    let warnings = network.events[other].filter { if case .clockDiffers = $0 { true } else { false } }
    #expect(warnings.isEmpty)
  }
}
