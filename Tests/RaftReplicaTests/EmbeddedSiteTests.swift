import RaftCore
import RaftTestCluster
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport

@Suite("Embedded replicas in several sites")
struct EmbeddedSiteTests {
  @Test("a switch keeps every command, and the former site can be removed")
  func switching() async throws {
    try await TestCluster.run(Ledger(), sites: TestSites(["east": 3, "west": 3])) { cluster in
      let session = try await cluster[4].openSession()
      #expect(try await session.propose(.add("before")) == 1)
      #expect(await cluster[0].status().sites.map(\.name) == ["east", "west"])
      try await cluster.switchSite(to: "west")
      let leader = try await cluster.leader()
      #expect(leader >= 3)
      try await cluster[leader].switchSite(to: "west")
      #expect(try await session.propose(.add("after")) == 2)
      await #expect(throws: MembershipError.self) { try await cluster[leader].removeSite("west") }
      try await cluster[leader].removeSite("east")
      #expect(await cluster[leader].status().sites.map(\.addresses.count) == [3])
    }
  }

  @Test("a standby that is cut off can't take over, and can't be promoted one by one")
  func refusals() async throws {
    try await TestCluster.run(Ledger(), sites: TestSites(["main": 1, "west": 1])) { cluster in
      let id = await cluster[1].status().id
      await #expect(throws: MembershipError.self) { try await cluster[0].changeMembers([.promote(id)]) }
      cluster.partition([1])
      await #expect(throws: MembershipError.self) { try await cluster.switchSite(to: "west") }
      let count = try await cluster[0].propose(.add("still"))
      #expect(count == 1)
    }
  }

  @Test("a failover keeps what has reached the standby, and fences the former site on contact")
  func failingOver() async throws {
    try await TestCluster.run(Ledger(), sites: TestSites(["main": 3, "west": 3])) { cluster in
      let session = try await cluster[4].openSession()
      try await session.propose(.add("kept"))
      await #expect(throws: MembershipError.self) { try await cluster[3].failOver() }
      let former = try await cluster.leader()
      cluster.partition([0, 1, 2], [3, 4, 5])
      try await cluster[former].propose(.add("lost"))
      try await cluster[3].failOver()
      try await cluster[5].failOver()
      #expect(try await cluster.leader() >= 3)
      try await session.propose(.add("new"))
      #expect(try await cluster[5].read { $0.words } == ["kept", "new"])
      cluster.heal()
      try await cluster.advance(by: .seconds(3))
      for node in 0..<3 { #expect(await cluster[node].status().isFenced) }
      await #expect(throws: ReplicaError.self) { try await cluster[former].propose(.add("late")) }
    }
  }

  @Test("with a limit on the lag, a lost standby stops the cluster until the limit is lifted")
  func limitedLag() async throws {
    try await TestCluster.run(Ledger(), sites: TestSites(["main": 1, "west": 1])) { cluster in
      try await cluster[0].limitLag(ofSite: "west", to: .seconds(2))
      try await cluster[0].propose(.add("first"))
      cluster.crash(1)
      try await cluster.advance(by: .seconds(2))
      await #expect(throws: ReplicaError.self) { try await cluster[0].propose(.add("refused")) }
      await #expect(throws: ReplicaError.self) { try await cluster[0].read { $0.words } }
      try await cluster[0].limitLag(ofSite: "west", to: nil)
      try await cluster[0].propose(.add("second"))
      #expect(try await cluster[0].read { $0.words } == ["first", "second"])
    }
  }

  @Test("only the designated standby fails over")
  func designation() async throws {
    try await TestCluster.run(Ledger(), sites: TestSites(["main": 1, "east": 1, "west": 1])) { cluster in
      for site in ["east", "west"] { try await cluster[0].designateSite(site) }
      try await cluster.advance(by: .seconds(1))
      #expect(await cluster[1].status().sites.filter(\.mayFailOver).map(\.name) == ["west"])
      cluster.crash(0)
      await #expect(throws: MembershipError.self) { try await cluster[1].failOver() }
      try await cluster[2].failOver()
      try await cluster[1].propose(.add("through the other standby"))
    }
  }

  @Test(
    "a disk-backed cluster whose designated standby is in memory has a problem, and is told to choose another"
  )
  func inMemoryStandby() {
    var status = NodeStatus()
    status.members = ["main", "west", "east"].map { site in
      var member = NodeStatus.MemberStatus()
      (member.site, member.address, member.isReachable) = (site, "\(site):1", true)
      (member.isVoter, member.store) = (site == "main", site == "west" ? .memory : .durable)
      return member
    }
    status.designatedSite = "west"
    let problem = ClusterHealthVerdict(status).problems.first { $0.kind == .noFailover }
    #expect(problem?.commands == ["raftnode site designate east"])
  }

  @Test("a member's site survives its encoding and an update, and the default one costs no byte")
  func members() throws {
    let first = Member(id: NodeID(1), address: "a:1", store: .durable)
    var second = Member(id: NodeID(2), address: "b:1", store: .durable)
    let plain = second
    #expect(plain.encoded().count == 17)
    second.site = "west"
    let configuration = try Configuration(
      members: [first, second], voters: [first.id], learners: [second.id])
    #expect(try Configuration(decoding: configuration.encoded()) == configuration)
    #expect(try configuration.applying([.update(plain)]).standbys == [second.id])
  }

  @Test(
    "a lag is never less than the age of the oldest entry that a member lacks",
    arguments: 1...5 as ClosedRange<UInt64>)
  func lags(seed: UInt64) throws {
    var (tracker, random) = (StandbyLagTracker(), RandomSource(seed: seed))
    let member = NodeID(1)
    tracker.follow([member], designated: nil, at: 0)
    var match = 0
    for index in 1...2_000 {
      // Entry `index` is committed just before this beat.
      let now = UInt64(index) * 200
      if random.oneIn(400) { match = random.draw(match...index) }
      tracker.note(commit: LogIndex(UInt64(index)), at: now)
      tracker.note(member, holds: LogIndex(UInt64(match)), heardAt: now, at: now)
      let (lag, age) = (tracker.lag(of: member, at: now), UInt64(index - match) * 200)
      #expect(lag.map { (age...now).contains($0) } ?? (match == 0))
    }
  }

  @Test("a figure ages from the time at which it was sent, and gives no lag if that time is unknown")
  func agingLags() {
    var tracker = StandbyLagTracker()
    let member = NodeID(1)
    tracker.follow([member], designated: "west", at: 1_000)
    tracker.take(0, of: member, sentAfter: nil, at: 1_200)
    #expect(tracker.lag(of: member, at: 1_200) == nil)
    tracker.take(5_000, of: member, sentAfter: 1_300, at: 1_400)
    #expect(
      tracker.lag(of: member, at: 1_400) == 5_100 && !tracker.knowsOfDesignation("west", members: [member]))
    tracker.take(100, of: member, sentAfter: 1_500, at: 3_000)
    #expect(tracker.lag(of: member, at: 3_200) == 1_800 && tracker.overdue(member, at: 3_200) == 100)
    #expect(tracker.knowsOfDesignation("west", members: [member]))
  }
}
