import RaftCore
import RaftJSON
import RaftKVMachine
import RaftNodeSimulation
import RaftServer
import RaftSimulation
import Testing

@Suite("Second histories and identities on simulated nodes")
struct SecondHistoryTests {
  /// The ways in which nodes 1 and 2 go on without the writes that node 0 holds.
  enum Fork: CaseIterable {
    case shorter, longer, compacted, sameTermUnwritten, sameTermLonger, lowerTerm, removed

    /// The number of terms that node 0 has seen since node 1 was copied.
    var lostTerms: Int {
      self == .lowerTerm ? 3 : [.sameTermUnwritten, .sameTermLonger].contains(self) ? 1 : 0
    }
    var writes: Int {
      self == .sameTermUnwritten ? 0 : [.longer, .compacted, .sameTermLonger].contains(self) ? 30 : 1
    }
  }

  private func write(_ count: Int, at host: Int, in cluster: SimulatedCluster) {
    for number in 0..<count { #expect(cluster.call("SET", "k", "\(host)-\(number)", at: host) == .ok) }
    cluster.pass(300)
  }

  private func reports(_ kind: ProblemKind, on hosts: [Int], at culprit: Int?, in cluster: SimulatedCluster)
    -> Bool
  {
    cluster.wait(atMost: 8_000) {
      hosts.allSatisfy { host in
        cluster.status(of: host)?.problems.contains {
          $0.kind == kind && $0.node == culprit.map(cluster.address)
        } == true
      }
    }
  }

  private func isHealthy(_ cluster: SimulatedCluster) -> Bool {
    cluster.wait(atMost: 20_000) {
      cluster.isWhole && cluster.running.allSatisfy { cluster.status(of: $0)?.problems.isEmpty == true }
    }
  }

  /// Returns a cluster whose node 0 is down, with that node's last status.
  private func forked(_ fork: Fork) throws -> (SimulatedCluster, NodeStatus) {
    let cluster = SimulatedCluster()
    for machine in cluster.machines where fork == .compacted {
      machine.configure = { ($0.retainedEntries, $0.logEntriesMax, $0.stateBytes) = (2, 8, 1 << 10) }
    }
    try #require(isHealthy(cluster))
    write(1, at: 0, in: cluster)
    cluster.crash(fork.lostTerms > 0 ? [0, 1, 2] : [2])
    if fork.lostTerms == 0 { write(1, at: 0, in: cluster) }
    let old = cluster.machines[1].disk?.copy()
    for _ in 0..<fork.lostTerms {
      cluster.crash([0, 1])
      cluster.start([0, 1])
      write(1, at: 0, in: cluster)
    }
    write(10, at: 0, in: cluster)
    let intact = try #require(cluster.status(of: 0))
    cluster.crash([0, 1])
    cluster.machines[1].disk = old
    for machine in cluster.machines where fork == .removed {
      machine.configure = { ($0.removeAbsentMilliseconds, $0.votersMin) = (3_000, 2) }
    }
    cluster.start([1, 2])
    try #require(cluster.wait(atMost: 10_000) { cluster.leader != nil })
    write(fork.writes, at: 1, in: cluster)
    let term = try #require(cluster.status(of: 1)?.term)
    #expect((term == intact.term) == (fork.lostTerms == 1) && (term < intact.term) == (fork == .lowerTerm))
    return (cluster, intact)
  }

  @Test(
    "a node whose committed entries conflict stops serving, keeps them, and is reported everywhere",
    arguments: Fork.allCases)
  func conflict(fork: Fork) throws {
    let (cluster, intact) = try forked(fork)
    if fork == .removed {
      try #require(cluster.wait(atMost: 10_000) { cluster.status(of: 1)?.members.count == 2 })
    }
    let elections = cluster.elections
    cluster.start([0])
    try #require(reports(.conflictingHistory, on: [0, 1, 2], at: 0, in: cluster))
    write(3, at: 2, in: cluster)
    #expect(cluster.ask(#"{"type":"get","key":"k"}"#, at: 0)?["error"]?["code"]?.string == "not_ready")
    #expect(cluster.status(of: 0)?.lastIndex == intact.lastIndex && cluster.elections == elections)
    #expect(cluster.status(of: 1).map { ClusterHealthVerdict($0).stoppable } == [])
    let copy = cluster.ask(#"{"type":"snapshot","consistency":"stale"}"#, at: 0)
    #expect(copy?["data"]?["term"]?.integer() == intact.term.rawValue)
    #expect(cluster.violations == [])
  }

  @Test("a member in conflict isn't removed as absent")
  func keptAsMember() throws {
    let (cluster, _) = try forked(.removed)
    cluster.start([0])
    cluster.pass(5_000)
    #expect(cluster.status(of: 1)?.members.count == 3 && cluster.status(of: 0)?.isStoppedForConflict == true)
  }

  @Test("a member that has lost entries which the others hold only catches up")
  func harmlessLoss() throws {
    let cluster = SimulatedCluster()
    try #require(isHealthy(cluster))
    let follower = cluster.leader == 0 ? 1 : 0
    let old = cluster.machines[follower].disk?.copy()
    write(5, at: 2, in: cluster)
    cluster.crash([follower])
    cluster.machines[follower].disk = old
    cluster.start([follower])
    #expect(cluster.call("GET", "k", at: follower) == .bulk("2-4"))
    #expect(isHealthy(cluster))
  }

  @Test("a node that replays the members of long ago names its leader by address")
  func leaderOfLaterDays() throws {
    let cluster = SimulatedCluster(hosts: 4)
    for machine in cluster.machines { machine.peers = [0] }
    cluster.isolate([3])
    try #require(cluster.wait(atMost: 20_000) { cluster.status(of: 1)?.members.filter(\.isVoter).count == 3 })
    write(1, at: 1, in: cluster)
    cluster.crash([0, 3])
    write(1, at: 1, in: cluster)
    cluster.machines[3].peers = [1, 2]
    cluster.isolate([])
    cluster.link([3], roundTrip: 200)
    cluster.start([3])
    try #require(cluster.wait(atMost: 20_000) { cluster.status(of: 3)?.members.count == 1 })
    #expect(cluster.status(of: 3)?.leaderAddress == cluster.leader.map(cluster.address))
  }

  @Test("machines that were tried alone all report it, and the advice leads to one cluster")
  func triedAlone() throws {
    let cluster = SimulatedCluster()
    for machine in cluster.machines { machine.peers = [] }
    cluster.pass(500)
    write(1, at: 0, in: cluster)
    cluster.stop([0, 1, 2])
    for machine in cluster.machines { machine.peers = [0, 1, 2] }
    cluster.start([0, 1, 2])
    cluster.pass(8_000)
    try #require(reports(.secondCluster, on: [0, 1, 2], at: nil, in: cluster))
    #expect(cluster.machines[0].events.count { "\($0)".contains("don't connect. Choose") } == 2)
    cluster.stop([1, 2])
    for host in [1, 2] { cluster.emptyVolume(of: host) }
    cluster.start([1, 2])
    #expect(isHealthy(cluster) && cluster.call("GET", "k", at: 2) == .bulk("0-0"))
  }

  @Test(
    "a copy of a running member ends, and a member that returns after its copy has moved in is reported",
    arguments: [true, false])
  func copy(isOriginalFirst: Bool) throws {
    let cluster = SimulatedCluster(hosts: 4)
    for (host, machine) in cluster.machines.enumerated() { machine.peers = host < 3 ? [0, 1, 2] : [] }
    cluster.pass(2_000)
    write(1, at: 0, in: cluster)
    cluster.crash(isOriginalFirst ? [3] : [0, 3])
    cluster.machines[3].disk = cluster.machines[0].disk?.copy()
    // The others meet the copy before its original does.
    cluster.link([0], [3], roundTrip: 200)
    cluster.start([3])
    if isOriginalFirst {
      #expect(reports(.duplicateIdentity, on: [0], at: 3, in: cluster))
      cluster.pass(3_000)
      #expect(cluster.running == [0, 1, 2])
      #expect(cluster.status(of: 1)?.members.map(\.isReachable) == [true, true, true])
    } else {
      try #require(
        cluster.wait(atMost: 10_000) {
          cluster.status(of: 1)?.members.contains { $0.address == cluster.address(of: 3) } == true
        })
      cluster.start([0])
      #expect(
        cluster.wait(atMost: 8_000) {
          cluster.running.flatMap { cluster.status(of: $0)?.problems ?? [] }
            .contains { $0.kind == .duplicateIdentity && $0.node == cluster.address(of: 0) }
        })
    }
    write(1, at: 1, in: cluster)
  }
}
