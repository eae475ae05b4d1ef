import RaftReplica
import RaftSimulation
import Testing

@Suite("Simulations with extreme numbers")
struct ExtremeNumberTests {
  private struct Bank: TypedStateMachine {
    static let commands: [any TypedCommand<Bank>.Type] = [Deposit.self]
    var balance = 0
  }

  private struct Deposit: TypedCommand {
    struct OutOfRange: Error {}
    static let name = "deposit"
    var amount: Int

    func validate() throws { if !(1...1_000_000).contains(amount) { throw OutOfRange() } }
    func apply(to bank: inout Bank, at context: ApplyContext) { bank.balance += amount }
  }

  @Test("the clients drop the commands that would overflow, and go on with the others")
  func dropped() {
    let plan = SimulationPlan(seed: 1, profile: .hostile, nodes: 3, ticks: 500)
    let amounts = [Int.min, -1, 0, 1, 1_000_000, Int.max - 1, Int.max]
    let simulation = Simulation(of: Bank(), plan: plan) { client, random in
      AnyTypedCommand(Deposit(amount: amounts[Int.random(in: amounts.indices, using: &random)]))
    }
    let rising = simulation.invariant("it rises") { before, _, after in after.balance > before.balance }
    #expect(rising.run().violations == [])
    let idle = simulation.invariant("it stays") { before, _, after in after.balance == before.balance }
    #expect(idle.run().brokenInvariant != nil)
  }
}
