import RaftCore
import RaftKVMachine
import RaftNodeSimulation
import RaftServer
import RaftTestSupport
import Testing

@Suite("Slow disks, narrow links and distance", .long)
struct SlownessTests {
  private let ok = Reply.status("OK")

  private func settle(_ cluster: SimulatedCluster) throws -> Int {
    try #require(cluster.wait(atMost: 60_000) { cluster.isWhole })
    try #require(cluster.call("SET", "first", "1", at: 0) == ok)
    cluster.pass(3_000)
    return try #require(cluster.leader)
  }

  private func problems(_ cluster: SimulatedCluster) -> Set<ProblemKind> {
    Set(cluster.running.flatMap { cluster.status(of: $0)?.problems ?? [] }.compactMap(\.kind))
  }

  private func term(_ cluster: SimulatedCluster) -> UInt64 {
    cluster.running.compactMap { cluster.status(of: $0)?.term.rawValue }.max() ?? 0
  }

  private func value(_ bytes: Int) -> String { String(repeating: "v", count: bytes) }

  @Test(
    "a failover takes a few syncs and round trips",
    arguments: [(0, 1), (2, 100), (400, 1), (1_200, 1), (0, 700)], [3, 5])
  func failover(delays: (sync: Int, roundTrip: Int), hosts: Int) throws {
    let cluster = SimulatedCluster(hosts: hosts)
    for machine in cluster.machines { machine.syncMilliseconds = delays.sync }
    cluster.link(roundTrip: delays.roundTrip)
    let leader = try settle(cluster)
    let (before, began) = (term(cluster), cluster.now)
    cluster.crash([leader])
    #expect(cluster.call("SET", "k", "v", at: (leader + 1) % hosts) == ok)
    #expect(cluster.now - began < 150 + 8 * (delays.sync + delays.roundTrip))
    #expect(term(cluster) <= before + 2)
  }

  @Test("elections back off if the disks become slow at the moment of the crash", arguments: 1...3)
  func suddenlySlow(seed: Int) throws {
    let cluster = SimulatedCluster(seed: UInt64(seed))
    let leader = try settle(cluster)
    let before = term(cluster)
    for machine in cluster.machines { machine.syncMilliseconds = 400 }
    cluster.crash([leader])
    #expect(cluster.call("SET", "k", "v", at: (leader + 1) % 3) == ok)
    #expect(term(cluster) <= before + 6)
  }

  @Test("a leader stays while all disks are slow, and hands over once only its own is")
  func slowDisks() throws {
    let cluster = SimulatedCluster()
    for machine in cluster.machines { machine.syncMilliseconds = 1_000 }
    let leader = try settle(cluster)
    func write() {
      for _ in 0..<30 {
        cluster.call("INCR", "n", at: leader, within: 100)
        cluster.pass(200)
      }
    }
    let before = term(cluster)
    write()
    #expect(term(cluster) == before)
    #expect(problems(cluster) == [.slowSyncs])
    for host in 0..<3 where host != leader { cluster.machines[host].syncMilliseconds = 0 }
    write()
    #expect(try #require(cluster.leader) != leader)
    cluster.machines[leader].syncMilliseconds = 0
    write()
    #expect(problems(cluster) == [])
  }

  @Test("a large value crosses a narrow link once, and causes no election", arguments: [1, 10], [0, 1])
  func narrowLink(megabits: Int, hops: Int) throws {
    let cluster = SimulatedCluster()
    cluster.link(roundTrip: 50, bitsPerSecond: megabits * 1_000_000)
    let host = (try settle(cluster) + hops) % 3
    let (before, began) = (term(cluster), cluster.now)
    #expect(cluster.call("SET", "k", value(megabits * 150_000), at: host) == ok)
    #expect(cluster.call("SET", "k", "short", at: host) == ok)
    #expect(cluster.now - began < (1 + hops) * 1_500)
    #expect(term(cluster) == before)
    #expect(problems(cluster) == [.slowLink])
  }

  @Test("an entry that takes more than half a minute doesn't block the log for good")
  func veryNarrowLink() throws {
    let cluster = SimulatedCluster()
    let leader = try settle(cluster)
    let before = term(cluster)
    cluster.link(roundTrip: 50, bitsPerSecond: 100_000)
    cluster.call("SET", "k", value(420_000), at: leader)
    cluster.pass(25_000)
    #expect(cluster.call("STRLEN", "k", at: leader) == .integer(420_000))
    #expect(term(cluster) == before)
  }

  @Test("a member catches up at the speed of its link", arguments: [false, true])
  func catchingUp(bySnapshot: Bool) throws {
    let cluster = SimulatedCluster()
    for machine in cluster.machines where bySnapshot {
      machine.configure = { ($0.logEntriesMax, $0.retainedEntries, $0.snapshotEntries) = (2, 1, 2) }
    }
    let leader = try settle(cluster)
    let (late, before) = ((leader + 1) % 3, term(cluster))
    cluster.stop([late])
    for key in 0..<10 { #expect(cluster.call("SET", "\(key)", value(60_000), at: leader) == ok) }
    cluster.pass(2_000)
    cluster.link([late], roundTrip: 50, bitsPerSecond: 1_000_000)
    cluster.machines[late].syncMilliseconds = 200
    cluster.start([late])
    let index = try #require(cluster.status(of: leader)).commitIndex
    #expect(cluster.wait(atMost: 8_000) { cluster.status(of: late)?.appliedIndex ?? .zero >= index })
    #expect(cluster.call("SET", "k", "v", at: late, within: 1_000) == ok)
    #expect(
      cluster.machines[late].events.contains { if case .snapshotInstalled = $0 { true } else { false } }
        == bySnapshot)
    #expect(term(cluster) == before)
  }

  @Test("a far leader is reported, and a priority brings the leadership to the larger site")
  func twoSites() throws {
    let cluster = SimulatedCluster(hosts: 5)
    let leader = try settle(cluster)
    let near = (1...3).map { (leader + $0) % 5 }
    cluster.link([leader, (leader + 4) % 5], near, roundTrip: 100)
    #expect(cluster.wait(atMost: 12_000) { problems(cluster) == [.farLeader] })
    cluster.machines[near[0]].configure = { $0.priority = 1 }
    cluster.stop([near[0]])
    cluster.start([near[0]])
    #expect(cluster.wait(atMost: 5_000) { cluster.leader == near[0] && problems(cluster).isEmpty })
    #expect(cluster.call("SET", "k", "v", at: near[1], within: 25) == ok)
  }
}
