import RaftCore
import RaftServer
import Testing

@testable import RaftSimulation

@Suite("The simulated operator")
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
}
