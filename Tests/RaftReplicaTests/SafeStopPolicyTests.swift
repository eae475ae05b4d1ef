import RaftCore
import Testing

@testable import RaftReplica

@Suite("The decision to stop")
struct SafeStopPolicyTests {
  private var stop = SafeStopPolicy()
  private var status = NodeStatus()
  private var options = ReplicaOptions()

  /// Tells the last of some healthy voters to stop. The first one leads, and the first three are permanent.
  private mutating func begin(voters: UInt64) {
    status.members = (1...voters).map { number in
      var member = NodeStatus.MemberStatus()
      member.id = NodeID(number)
      member.address = "n:\(number)"
      member.isVoter = true
      member.isReachable = true
      member.isCaughtUp = true
      return member
    }
    status.id = NodeID(voters)
    status.address = "n:\(voters)"
    status.leaderAddress = "n:1"
    options.automation.safeStopMilliseconds = 60_000
    options.automation.permanentMembers = ["n:1", "n:2", "n:3"]
    stop.begin(at: 0)
  }

  private mutating func expect(_ phase: SafeStopPhase, at now: UInt64) {
    stop.advance(to: now, status, options: options)
    #expect(stop.phase == phase, "at \(now)")
  }

  @Test("fewer than three voters don't wait", arguments: [1, 2] as [UInt64])
  mutating func small(_ voters: UInt64) {
    begin(voters: voters)
    expect(.going, at: 0)
  }

  @Test("a voter that has stopped counts again once it has restarted, and the leader calls it caught up")
  mutating func restart() {
    begin(voters: 3)
    expect(.waiting, at: 900)
    stop.note(.going, of: NodeID(2), boot: 1)
    stop.noteProcess(of: NodeID(2), boot: 1)
    expect(.waiting, at: 1_000)
    #expect(stop.obstacle == "n:2 is stopping")
    stop.noteProcess(of: NodeID(2), boot: 2)
    for progress in [nil, false, true] {
      status.members[1].isCaughtUp = progress
      expect(progress == true ? .going : .waiting, at: 2_000)
    }
  }

  @Test("an extra member whose leader never takes its vote stops only if the larger quorum remains")
  mutating func olderLeader() {
    begin(voters: 4)
    status.members[1].isReachable = false
    expect(.resigning, at: 1_000)
    expect(.resigning, at: 20_000)
    status.members[1].isReachable = true
    expect(.going, at: 20_100)
  }

  @Test("a lost majority ends the wait only if it lasts")
  mutating func outage() {
    begin(voters: 3)
    status.members[1].isReachable = false
    expect(.waiting, at: 20_000)
    status.members[0].isReachable = false
    status.leaderAddress = nil
    expect(.waiting, at: 29_000)
    expect(.going, at: 30_000)
  }

  @Test("a phase is one known byte")
  func codec() throws {
    for phase in [SafeStopPhase.waiting, .resigning, .going] {
      #expect(try SafeStopPhase(decoding: phase.encoded()) == phase)
    }
    for bytes: Bytes in [[], [0], [4], [1, 1]] {
      #expect(throws: MalformedBytes.self) { try SafeStopPhase(decoding: bytes) }
    }
  }
}
