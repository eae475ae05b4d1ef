import RaftCore
import RaftServer
import RaftTestSupport
import Testing

@testable import RaftSimulation

@Suite("The simulated operator", .long)
struct OperatorTests {
  @Test("no series of commands makes the operator want a cluster without voters", arguments: [2, 3, 5])
  func wantsVoter(nodes: Int) {
    let kinds: [FaultKind] = [.removeMember, .addMember, .replaceMember, .demote, .demote, .exchange]
    let plan = SimulationPlan(seed: 1, profile: .calm, nodes: nodes)
    let world = SimulatedWorld(RegisterSimulation.program, plan: plan)
    var random = RandomSource(seed: UInt64(nodes))
    var replacements = 0
    for _ in 0..<2_000 where world.wantsVoter {
      let kind = kinds[Int.random(in: kinds.indices, using: &random)]
      _ = world.operate(kind, Int.random(in: 0..<nodes, using: &random), &random)
      guard world.wantsVoter, let pair = world.replacement, Int.random(in: 0..<4, using: &random) == 0 else {
        continue
      }
      world.endReplacement(pair)
      replacements += 1
    }
    #expect(world.wantsVoter)
    #expect(replacements > 20)
  }

  @Test("a memory node that founded its cluster alone rejoins it after its member file is damaged")
  func damagedFileOfLoneInitialMember() throws {
    let worlds = (1...50 as ClosedRange<UInt64>).lazy.map { seed in
      var plan = SimulationPlan(seed: seed, profile: .memory, nodes: 3, ticks: 600)
      plan.schedule = []
      return SimulatedWorld(RegisterSimulation.program, plan: plan)
    }
    let world = try #require(worlds.first { $0.nodes[0].peers == [$0.nodes[0].address] })
    while world.now < 500 { world.step() }
    try #require(world.newest?.voters.count == 3)
    world.crash(0)
    world.nodes[0].file = ClusterMembership.MemberFileState(note: nil, isDamaged: true)
    #expect(world.run().violations == [])
    #expect(world.clusters.count == 1)
  }

  @Test("members with and without disks serve together, and hosts change their store")
  func mixedStores() {
    var (mixedCommits, changes) = (0, 0)
    for seed in 1...3 as ClosedRange<UInt64> {
      let plan = SimulationPlan(seed: seed, profile: .mixed, nodes: 5, ticks: 2_000)
      let world = SimulatedWorld(RegisterSimulation.program, plan: plan)
      while world.now < plan.ticks {
        let (kinds, committed) = (world.nodes.map(\.kind), world.safety.committed.count)
        world.step()
        if world.nodes.map(\.kind) != kinds { changes += 1 }
        guard let members = world.newest, world.safety.committed.count > committed else { continue }
        let stores = members.voters.compactMap { members.member($0)?.store }
        if stores.contains(.memory), stores.contains(.durable) { mixedCommits += 1 }
      }
      #expect(world.run().violations == [], "seed \(seed)")
    }
    #expect(mixedCommits > 100 && changes > 0)
  }
}
