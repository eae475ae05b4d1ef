import RaftCore
import RaftTransport
import Testing

@testable import RaftReplica

@Suite("Signs of life: reachable peers")
struct PeerLinkTableTests {
  private let peer = NodeID(2)
  private var links = PeerLinkTable(ReplicaOptions())

  private mutating func connect(_ isUp: Bool = true, at tick: UInt64) -> Bool {
    links.set(isUp, peer, .consensus, now: Ticks(tick))
  }
  private mutating func beat(at tick: UInt64) -> Bool { links.beat(from: peer, now: Ticks(tick)) }
  private mutating func silent(at tick: UInt64) -> [NodeID] { links.takeSilent(now: Ticks(tick)) }

  @Test("a silent but connected peer is reported once, and found when it resumes")
  mutating func hangs() {
    #expect(connect(at: 10))
    #expect(!beat(at: 20))
    #expect(links.isReachable(peer, now: Ticks(119)))
    #expect(silent(at: 119) == [])
    #expect(!links.isReachable(peer, now: Ticks(120)))
    #expect(silent(at: 120) == [peer])
    #expect(silent(at: 500) == [])
    #expect(beat(at: 600))
    #expect(links.isReachable(peer, now: Ticks(600)))
    #expect(!beat(at: 620))
  }

  @Test("a peer that hangs, disconnects and returns is reported once each way")
  mutating func reconnects() {
    _ = connect(at: 10)
    _ = beat(at: 20)
    #expect(silent(at: 200) == [peer])
    _ = connect(false, at: 300)
    #expect(silent(at: 900) == [])
    #expect(!beat(at: 1_000), "it cannot be answered yet")
    #expect(connect(at: 1_001))
    #expect(links.isReachable(peer, now: Ticks(1_001)))
  }

  @Test("a peer of an earlier version, which sends no signs of life, is judged by its connection")
  mutating func earlierVersion() {
    _ = connect(at: 10)
    #expect(links.isReachable(peer, now: Ticks(100_000)))
    #expect(silent(at: 100_000) == [])
    _ = connect(false, at: 100_000)
    #expect(!links.isReachable(peer, now: Ticks(100_000)))
    #expect(silent(at: 100_099) == [])
    #expect(silent(at: 100_100) == [peer])
  }

  @Test("a node that was frozen itself does not report its peers as silent")
  mutating func ownPause() {
    _ = connect(at: 10)
    _ = beat(at: 20)
    links.excuseSilence(since: Ticks(25), now: Ticks(9_000))
    #expect(silent(at: 9_000) == [])
    #expect(silent(at: 9_100) == [peer])
  }
}
