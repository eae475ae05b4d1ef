import RaftCore
import Testing

@testable import RaftReplica

@Suite("The vital signs that nodes exchange")
struct MemberHealthMessageTests {
  private static let health = MemberHealthMessage(
    time: 7, echo: 5, heldNanoseconds: 1,
    traffic: ClientTraffic(writes: 1, reads: 2, writeMicroseconds: 3, readMicroseconds: nil),
    space: VolumeSpace(freeBytes: 4, bytes: 9), lags: [.init(member: NodeID(2), entries: 8)])

  @Test("a leader appends the members that have caught up")
  func caughtUp() throws {
    var health = Self.health
    health.caughtUp = [NodeID(2)]
    #expect(health.encoded().starts(with: Self.health.encoded()))
    #expect(try MemberHealthMessage(decoding: health.encoded()) == health)
  }

  @Test("survive encoding, and truncated ones are rejected")
  func coding() throws {
    let bytes = Self.health.encoded()
    #expect(try MemberHealthMessage(decoding: bytes) == Self.health)
    for count in bytes.indices {
      #expect(throws: MalformedBytes.self, "\(count)") {
        try MemberHealthMessage(decoding: Bytes(bytes[..<count]))
      }
    }
  }

  @Test("contain no more members than a cluster has")
  func lengths() {
    var health = Self.health
    health.lags = Array(repeating: .init(member: NodeID(2), entries: 8), count: 65)
    #expect(throws: MalformedBytes.self) { try MemberHealthMessage(decoding: health.encoded()) }
  }

  @Test(
    "measure the round trip without the other node's delay, and are forgotten when old")
  func roundTrips() {
    var table = MemberHealthTable()
    var health = Self.health
    (health.echo, health.heldNanoseconds) = (1_000, 5_000)
    table.take(health, from: NodeID(2), now: 8_000)
    #expect(table.peer(NodeID(2))?.roundTrip == 2_000)
    #expect(table.latest(of: NodeID(2), now: 9_000) == health)
    #expect(table.latest(of: NodeID(2), now: 9_000 + MemberHealthTable.ageMax) == nil)
    // Times in the future and invalid numbers aren't counted.
    health.heldNanoseconds = .max
    table.take(health, from: NodeID(2), now: 9_000)
    health.heldNanoseconds = 10_000
    table.take(health, from: NodeID(2), now: 9_000)
    #expect(table.peer(NodeID(2))?.roundTrips.count == 1)
    table.keep { _ in false }
    #expect(table.peers.isEmpty)
  }

  @Test("cover one second of requests")
  func traffic() {
    var earlier = RequestDurations()
    earlier.writes.record(9_000_000)
    var now = earlier
    now.writes.record(400_000, times: 10)
    let traffic = ClientTraffic(from: earlier, to: now, nanoseconds: 2_000_000_000)
    #expect(traffic.writes == 5 && traffic.reads == 0)
    #expect(traffic.writeMicroseconds.map { (250...500).contains($0) } == true)
    #expect(traffic.readMicroseconds == nil)
  }
}
