import RaftCore
import RaftStore
import RaftTestSupport
import Synchronization
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport

@Suite("Outvoted replicas that repair themselves")
struct SelfRepairTests {
  private func cluster(of count: Int = 3) throws -> CheckedNetwork {
    try CheckedNetwork(count) { options in
      options.checks?.repairsOutvotedReplica = true
      options.build = 1
    }
  }

  /// Starts a check, and returns the nodes that were withdrawn in any tick, and the most that were repairing at once.
  private func watchCheck(in cluster: inout CheckedNetwork, ticks: Int = 400) throws -> (
    withdrawn: [Int], repairsMax: Int
  ) {
    let leader = try cluster.leader
    #expect(cluster.network.drivers[leader].requestCheck() != nil)
    var (withdrawn, repairsMax) = (Set<Int>(), 0)
    for _ in 0..<ticks {
      try cluster.run(1)
      withdrawn.formUnion(cluster.withdrawn)
      repairsMax = max(repairsMax, cluster.network.drivers.count { $0.core.repair.isRunning })
    }
    return (withdrawn.sorted(), repairsMax)
  }

  private func asides(in cluster: CheckedNetwork) -> [Int] {
    cluster.shelves.flatMap { $0.aside.withLock { $0 } }
  }

  @Test(
    "a leader or a follower stops serving, copies the majority's state, and keeps its own", arguments: [0, 1])
  func repair(role: Int) throws {
    var cluster = try cluster()
    let wrong = try cluster.roles[role]
    for amount in [100, 200] {
      try cluster.plant(amount, at: wrong)
      #expect(try watchCheck(in: &cluster).withdrawn == [wrong])
      #expect(cluster.values == [4, 4, 4] && cluster.withdrawn == [])
      #expect(try cluster.status(wrong).difference == nil)
    }
    #expect(asides(in: cluster) == [104, 204])
  }

  @Test("two of five are repaired one after the other")
  func oneAtATime() throws {
    var cluster = try cluster(of: 5)
    let wrong = try cluster.roles.suffix(2)
    for position in wrong { try cluster.plant(at: position) }
    let (withdrawn, repairsMax) = try watchCheck(in: &cluster)
    #expect(withdrawn == wrong.sorted() && repairsMax <= 1)
    #expect(cluster.values == [4, 4, 4, 4, 4] && asides(in: cluster) == [104, 104])
  }

  @Test("the second of two waits for as long as the first is withdrawn")
  func waiting() throws {
    var cluster = try cluster(of: 5)
    let wrong = try cluster.roles.suffix(2).sorted()
    for position in wrong { try cluster.plant(at: position) }
    // The first one has just tried in vain.
    let inputs = cluster.network.drivers[wrong[0]].core.situation
    cluster.network.drivers[wrong[0]].core.checks.selfRepair?.willAttempt(in: inputs)
    _ = try watchCheck(in: &cluster, ticks: 200)
    #expect(cluster.withdrawn == wrong && asides(in: cluster) == [])
    try cluster.run(1_200)
    #expect(cluster.withdrawn == [] && cluster.values == [4, 4, 4, 4, 4])
  }

  @Test("another build, or the lack of a majority, only causes a report", arguments: [true, false])
  func reportOnly(isOtherBuild: Bool) throws {
    var cluster = try cluster()
    let roles = try cluster.roles
    if isOtherBuild {
      cluster.network.options[roles[2]].build = 2
      try cluster.restart(roles[2])
      try cluster.run(200)
    } else {
      try cluster.plant(200, at: roles[2])
    }
    try cluster.plant(at: roles[1])
    #expect(try watchCheck(in: &cluster).withdrawn == [])
    #expect(try cluster.status(roles[0]).difference != nil && cluster.values[roles[1]] == 104)
  }

  @Test("a difference among mixed builds is repaired once all members run the same", .tags(.slow))
  func afterDeployment() throws {
    var cluster = try cluster()
    let roles = try cluster.roles
    for position in roles.reversed() {
      cluster.network.options[position].build = 2
      try cluster.restart(position)
      try cluster.run(300)
      guard position == roles[2] else { continue }
      try cluster.plant(at: position)
      #expect(try watchCheck(in: &cluster, ticks: 50).withdrawn == [])
    }
    try cluster.run(3_500)
    #expect(cluster.values == [4, 4, 4] && asides(in: cluster) == [104])
  }

  @Test("of the states from automatic repairs, the first and the latest stay, and so does an operator's")
  func files() throws {
    let folder = try TemporaryDirectory()
    defer { folder.remove() }
    let shelf = ConsistencyCheckFileStorage(
      path: folder.path, node: NodeID(1), cluster: ClusterID(1), isDurable: true)
    var (cluster, names) = (try cluster(), [String]())
    for place in [shelf.forSelfRepair, shelf, shelf.forSelfRepair, shelf.forSelfRepair] {
      let leader = try cluster.leader
      _ = cluster.network.add(1, at: leader)
      try cluster.run(10)
      let path = try place.setAside(#require(cluster.network.drivers[leader].frozenState()))
      names.append(String(path.split(separator: "/").last ?? ""))
    }
    names.remove(at: 2)
    #expect(try VolumeDirectory.names(in: folder.path).sorted() == names.sorted())
  }

  @Test("a node that differs again right after its repair reports that, and serves")
  func again() throws {
    var cluster = try cluster()
    let (leader, wrong) = (try cluster.roles[0], try cluster.roles[1])
    try cluster.plant(at: wrong)
    #expect(cluster.network.drivers[leader].requestCheck() != nil)
    for _ in 0..<400 where asides(in: cluster).isEmpty { try cluster.run(1) }
    try cluster.plant(at: wrong)
    for _ in 0..<2 { #expect(try watchCheck(in: &cluster, ticks: 200).withdrawn == []) }
    #expect(try cluster.status(leader).difference != nil && asides(in: cluster) == [104])
  }

  @Test("only a real replica of a Codable machine does so by default, if it has a place for a durable state")
  func defaults() throws {
    let machine = CodableMachine(Ledger())
    let options = try ReplicaOptions().completed(for: machine)
    #expect(options.checks?.repairsOutvotedReplica == true && options.build != nil)
    let custom = try options.placingChecks(in: .custom(.durable) { throw CancellationError() })
    let simulated = try ReplicaOptions().completed(for: machine, isSimulated: true)
    #expect([custom, simulated].map(\.checks?.repairsOutvotedReplica) == [false, false])
  }
}
