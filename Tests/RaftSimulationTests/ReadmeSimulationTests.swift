import RaftServer
import RaftSimulation
import Testing

// The README quotes this file, and `DocumentTests` compares the two.

private struct Ledger: TypedStateMachine {
  static let commands: [any TypedCommand<Ledger>.Type] = [Deposit.self]
  var balances = Table<String, Int>()
}

private struct Deposit: TypedCommand {  // deterministic: no clock, no randomness
  static let name = "deposit"
  static let hasPlainFields = true  // optional, and faster: no CodingKeys or custom coding
  var account: String
  var amount: Int

  func apply(to ledger: inout Ledger, at context: ApplyContext) -> Int {
    ledger.balances[account, default: 0] += amount
    return ledger.balances[account, default: 0]
  }
}

struct ReadmeSimulationTests {
  @Test func ledgerSurvivesFaults() {
    let plan = SimulationPlan(seed: 1, profile: .hostile, nodes: 3, ticks: 2_000)
    let report = Simulation(of: Ledger(), plan: plan) { client, random in
      AnyTypedCommand(Deposit(account: "client \(client)", amount: .random(in: 1...9, using: &random)))
    }
    .invariant("the total only grows") { before, _, after in
      after.balances.values.reduce(0, +) > before.balances.values.reduce(0, +)
    }
    .run()
    #expect(report.violations == [])
    #expect(report.acknowledged > 0)
  }
}
