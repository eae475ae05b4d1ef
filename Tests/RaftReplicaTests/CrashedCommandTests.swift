import Foundation
import RaftCore
import RaftStore
import RaftTestSupport
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport

@Suite("Commands that crash replicas")
struct CrashedCommandTests {
  private func cluster(voters: Int = 3, learners: Int = 0) throws -> (
    TrapSimulation, leader: TrapSimulationHost
  ) {
    let cluster = try TrapSimulation(seed: 1, voters: voters, learners: learners)
    try cluster.run(until: "the cluster starts") { cluster.isSettled }
    return (cluster, try #require(cluster.leader))
  }

  /// Waits until a number of members wait, checks that they go on waiting without a crash, and returns their command.
  private func awaitWaiting(_ count: Int, in cluster: TrapSimulation) throws -> CrashedCommand {
    try cluster.run(until: "\(count) members wait") { cluster.crashedCommand?.waiting.count == count }
    let traps = cluster.trapCount
    try cluster.run(steps: 80)
    #expect(cluster.trapCount == traps && cluster.skippedAutomatically.isEmpty)
    return try #require(cluster.crashedCommand)
  }

  private func expectItems(
    _ items: [Int], in cluster: TrapSimulation, at place: SourceLocation = #_sourceLocation
  ) throws {
    try cluster.run(until: "all members catch up") { cluster.isSettled }
    for host in cluster.members { #expect(host.applier?.machine.items == items, sourceLocation: place) }
  }

  @Test(
    "commands that trap everywhere are skipped, their batch stays, and a retry gets the error",
    arguments: [1, 3])
  func automatic(voters: Int) throws {
    let (cluster, first) = try cluster(voters: voters, learners: 1)
    for poison in [nil, .everywhere, nil, .everywhere, nil] as [TrapSimulation.Poison?] {
      cluster.propose(poison, at: first)
    }
    try cluster.run(until: "both are skipped") { cluster.skippedAutomatically == [2, 4] }
    try expectItems([1, 3, 5], in: cluster)
    let leader = try #require(cluster.leader)
    cluster.send(2, to: leader)
    try cluster.run(until: "the retry is refused") { cluster.refused == [2] }
    #expect(cluster.trapCount == 2 * (voters + 1))

    let status = try #require(leader.driver?.status)
    #expect(
      status.crashedCommands.map(\.name) == ["Int", "Int"] && status.problems.map(\.kind) == [.commandSkipped]
    )
    try cluster.decide(.dismiss, about: try #require(status.crashedCommands.last))
    try cluster.run(until: "no member shows them") {
      cluster.hosts.allSatisfy { $0.driver?.status.problems.isEmpty == true }
    }
  }

  @Test("replays, fixed builds and new members honor a skip, and so does an archived entry")
  func honored() throws {
    let (cluster, leader) = try cluster()
    for poison in [nil, .everywhere, nil] as [TrapSimulation.Poison?] { cluster.propose(poison, at: leader) }
    try cluster.run(until: "it is skipped") { cluster.skippedAutomatically == [2] && cluster.isSettled }
    let newcomer = try #require(try cluster.addLearner(with: .fixed))
    try expectItems([1, 3], in: cluster)
    for host in cluster.hosts {
      host.build = .fixed
      cluster.cutPower(of: host, for: 1)
    }
    try expectItems([1, 3], in: cluster)
    #expect(!cluster.finished.contains(2) && cluster.repairCount == 0)

    // A restore that ends before the decision.
    let skipped = try #require(newcomer.applier?.skips.records.first?.position)
    var restored = Applier(FragileList { _, _ in }, options: ReplicaOptions())
    for entry in try #require(newcomer.store.recover()).entries where entry.id.index <= skipped.index {
      try restored.begin(entry.skipping([skipped]))
      while !restored.isBetweenEntries, try restored.next() != nil {}
    }
    let copy = try Applier(FragileList { _, _ in }, options: ReplicaOptions())
      .restored(from: restored.snapshot(), last: restored.last)
    #expect(copy.machine.items == [1, 3] && copy.skips.contains(skipped))
  }

  @Test("a copy in the same session gets the error, and the session goes on")
  func session() throws {
    let (cluster, first) = try cluster(voters: 1)
    func send(_ kind: OperationKind, _ stamp: SessionStamp, _ command: Int?) {
      let ticket = first.driver?.submit(
        kind, session: stamp, operation: command?.encoded() ?? [], deadline: Ticks(1 << 40))
      if let ticket { first.requests[ticket] = command }
    }
    send(.openSession, .none, nil)
    try cluster.run(steps: 2)
    var stamp = SessionStamp(
      session: try #require(first.applier?.revision.number), sequence: 1, lowestUnacknowledged: 1)
    cluster.poisons[7] = .everywhere
    send(.command, stamp, 7)
    try cluster.run(until: "it is skipped") { cluster.skippedAutomatically == [7] && cluster.isSettled }
    send(.command, stamp, 7)
    stamp.sequence = 2
    send(.command, stamp, 8)
    try cluster.run(until: "both are answered") { cluster.refused == [7] && cluster.acknowledged == [8] }
    #expect(cluster.trapCount == 1)
  }

  @Test(
    "a silent learner leaves the decision to the operator, and is repaired if it had applied the command",
    arguments: [false, true])
  func silentLearner(isRemoved: Bool) throws {
    let (cluster, leader) = try cluster(learners: 1)
    let learner = cluster.hosts[3]
    cluster.propose(.on(hosts: [0, 1, 2]), at: leader)
    try cluster.run(until: "the learner has applied it") { cluster.finished == [1] }
    learner.isolatedUntil = .max
    if isRemoved { try cluster.run(until: "it is removed") { cluster.change(.remove(learner.member.id)) } }
    let crashed = try awaitWaiting(3, in: cluster)
    #expect(crashed.risk.contains(isRemoved ? "a former member" : learner.member.address), "\(crashed)")
    try cluster.decide(.skip, about: crashed)
    try cluster.run(steps: 10)
    learner.isolatedUntil = 0
    try expectItems([], in: cluster)
    #expect(cluster.repairCount == (isRemoved ? 0 : 1))
  }

  @Test(
    "a command that a member has applied can't be skipped, but can be run again or copied",
    arguments: [false, true])
  func onSome(isOnce: Bool) throws {
    let (cluster, leader) = try cluster()
    let number = try #require(cluster.hosts.firstIndex { $0 !== leader })
    cluster.propose(.on(hosts: [number]), at: leader)
    let crashed = try awaitWaiting(1, in: cluster)
    #expect(cluster.acknowledged == [1] && crashed.applied.contains(leader.member.address))
    #expect(throws: MembershipError.self) { try cluster.decide(.skip, about: crashed) }
    if isOnce {
      cluster.poisons[1] = nil
      try cluster.decide(.retry, about: crashed)
    } else {
      try cluster.hosts[number].driver?.beginRepair(from: leader.member.id)
    }
    try expectItems([1], in: cluster)
  }

  @Test("a bad build waits in its replay, also after a retry, and the former build goes on by itself")
  func badBuild() throws {
    let (cluster, leader) = try cluster()
    cluster.propose(.inBadBuild, at: leader)
    try cluster.run(until: "it is acknowledged") { cluster.acknowledged == [1] }
    try expectItems([1], in: cluster)
    func deploy(_ build: TrapSimulationHost.Build) {
      for host in cluster.hosts {
        host.build = build
        cluster.cutPower(of: host, for: 1)
      }
    }
    deploy(.bad)
    try cluster.decide(.retry, about: try awaitWaiting(3, in: cluster))
    try cluster.run(until: "all crash again") { cluster.trapCount == 6 }
    _ = try awaitWaiting(3, in: cluster)
    deploy(.usual)
    try expectItems([1], in: cluster)
  }

  @Test("a majority that drops entries because of its backlog still gets the decision")
  func backlog() throws {
    let cluster = try TrapSimulation(seed: 1, voters: 3)
    cluster.options.raft.unappliedBytesMax = 256
    try cluster.run(until: "the cluster starts") { cluster.isSettled }
    let leader = try #require(cluster.leader)
    cluster.propose(.on(hosts: cluster.hosts.indices.filter { cluster.hosts[$0] !== leader }), at: leader)
    for _ in 0..<20 {
      cluster.propose(at: leader)
      try cluster.step()
    }
    let crashed = try awaitWaiting(2, in: cluster)
    #expect(cluster.acknowledged.count < 20)
    cluster.poisons[1] = nil
    try cluster.decide(.retry, about: crashed)
    try cluster.run(until: "all members catch up") { cluster.isSettled }
  }

  @Test("a state machine with its own files is never skipped without an operator")
  func ownFiles() throws {
    let record = TrapRecord(
      node: NodeID(1), id: 1, position: OperationPosition(endOf: LogIndex(5)), revision: 9,
      cause: .firstAttempt, build: 0)
    let report = TrapReport(record: record, hasOtherBuild: false, wasApplied: false)
    let note = RescueNote(applied: LogIndex(4), isWaiting: true, report: report)
    #expect(try RescueNote(decoding: note.encoded()) == note)
    for count in 0..<note.encoded().count {
      #expect(throws: MalformedBytes.self) { try RescueNote(decoding: Bytes(note.encoded().prefix(count))) }
    }
    for hasOwnFiles in [false, true] {
      let evidence = CrashEvidence(
        record: record, members: [(TrapSimulationHost(number: 0).member, note)], hasAllMembers: true,
        decisions: [],
        hasOwnFiles: hasOwnFiles)
      #expect(evidence.automaticDecision?.kind == (hasOwnFiles ? nil : .skip))
    }
  }

  // MARK: - Random runs

  private func run(seeds: Range<UInt64>) -> [TrapSimulation] {
    seeds.compactMap { seed in
      do { return try TrapSimulation.run(seed: seed) } catch {
        Issue.record("seed \(seed): \(error)")
        return nil
      }
    }
  }

  @Test("no finished command is skipped without an operator")
  func someSeeds() { #expect(run(seeds: 0..<10).contains { !$0.skippedAutomatically.isEmpty }) }

  @Test("the same holds for 1,000 seeds from RAFTNODE_FIRST_SEED, which have all kinds of ends", .long)
  func manySeeds() {
    let first = ProcessInfo.processInfo.environment["RAFTNODE_FIRST_SEED"].flatMap { UInt64($0) } ?? 0
    var counts = (automatic: 0, manual: 0, repairs: 0, traps: 0)
    for seed in first..<first + 1_000 {
      guard let end = run(seeds: seed..<seed + 1).first else { continue }
      counts.automatic += end.skippedAutomatically.count
      counts.manual += end.skippedByOperator.count
      counts.repairs += end.repairCount
      counts.traps += end.trapCount
    }
    print(counts)
    #expect(counts.automatic > 100 && counts.manual > 100 && counts.repairs > 10)
  }

  @Test("the simulation finds a planted bug", .long, arguments: TrapSimulation.PlantedBug.allCases)
  func plantedBug(_ bug: TrapSimulation.PlantedBug) {
    let seed = (0..<1_000 as Range<UInt64>).first { seed in
      do { _ = try TrapSimulation.run(seed: seed, bug: bug) } catch {
        return "\(error)".hasSuffix(TrapSimulation.wrongSkip)
      }
      return false
    }
    print("\(bug): seed \(seed.map(String.init) ?? "none")")
    #expect(seed != nil)
  }
}
