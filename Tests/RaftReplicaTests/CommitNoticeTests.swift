import RaftCore
import RaftTransport
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport

@Suite("The messages that a leader saves")
struct CommitNoticeTests {
  private let notice = Message(
    from: NodeID(1), to: NodeID(2), term: Term(1), body: .commitNotice(LogIndex(1)))

  /// Returns the pauses between a commit and the next entry during which a notice was held, in milliseconds.
  private func held(among pauses: [UInt64]) -> [UInt64] {
    var notices = DeferredCommitNotices()
    var time: UInt64 = 0
    return pauses.filter { pause in
      let isHeld = notices.hold(
        notice, at: MonotonicAndWallTime(ticks: Ticks(time / 10), wallMilliseconds: time))
      time += pause
      notices.didReplicate(at: MonotonicAndWallTime(ticks: Ticks(time / 10), wallMilliseconds: time))
      _ = notices.takeAll()
      return isHeld
    }
  }

  @Test("a client that writes without pause soon causes no notices")
  func steady() {
    #expect(held(among: Array(repeating: 1, count: 1_000)).count == 1_000 - DeferredCommitNotices.price)
  }

  @Test("a follower learns of a commit in the next tick, and at once if its clients wait")
  func followers() throws {
    var network = try DriverNetwork(3)
    let leader = try network.elect()
    let follower = (leader + 1) % 3
    for _ in 0..<300 {
      _ = network.add(1, at: leader)
      try network.deliver()
    }
    #expect(network.drivers[follower].applier.machine.value == 299)
    let read = network.drivers[follower].submitRead(deadline: Ticks(.max))
    try network.deliver()
    let actions = network.drivers[follower].takeReadActions()
    #expect(actions.first == .answer(read) && network.drivers[follower].applier.machine.value == 300)
    let ticket = network.add(1, at: follower)
    try network.deliver()
    #expect(network.ending(ticket, at: follower) == "301")
    let deadline = network.drivers[leader].nextDeadline
    #expect(deadline == Ticks(network.now + 1))
    try network.run(ticks: 1)
    #expect(network.drivers.map(\.applier.machine.value) == [301, 301, 301])
  }

  @Test("a leader that has long been idle sends half as many heartbeats, unless a member doesn't answer")
  func idle() throws {
    var network = try DriverNetwork(3)
    let leader = try network.elect()
    network.drivers[leader].core.node.alignHeartbeats()
    func heartbeats(without absent: Int?) throws -> Int {
      var count = 0
      for tick in 0..<100 {
        network.now += 1
        try network.deliver { from, to, frame in
          if tick >= 20, from == leader, to == (leader + 1) % 3, frame.header.kind == .message { count += 1 }
          return to != absent
        }
        network.frames.removeAll()
      }
      return count
    }
    let counts = try [nil, nil, (leader + 2) % 3].map(heartbeats)
    #expect(counts == [16, 8, 16])
  }

  @Test("whatever clients do, at most one commit in a hundred is announced late", arguments: 1...8)
  func late(seed: Int) {
    var random = RandomSource(seed: UInt64(seed))
    let pauses: [UInt64] = (0..<3_000).map { _ in Int.random(in: 0..<1 << seed, using: &random) == 0 ? 7 : 0 }
    let count = held(among: pauses).count { $0 > 1 }
    #expect(count <= pauses.count / DeferredCommitNotices.price)
  }
}
