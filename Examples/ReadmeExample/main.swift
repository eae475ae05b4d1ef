import RaftReplica

struct Ledger: TypedStateMachine {
  static let commands: [any TypedCommand<Ledger>.Type] = [Deposit.self]
  var balances = Table<String, Int>()
}

struct Deposit: TypedCommand {  // deterministic: no clock, no randomness
  static let name = "deposit"
  static let hasPlainFields = true  // optional, and faster: no CodingKeys or custom coding
  var account: String
  var amount: Int

  func apply(to ledger: inout Ledger, at context: ApplyContext) -> Int {
    ledger.balances[account, default: 0] += amount
    return ledger.balances[account, default: 0]
  }
}

let replica = try await Replica.start(Ledger(), at: "127.0.0.1:5000", store: .folder("ledger"))
try await replica.ready()
print(try await replica.propose(Deposit(account: "ada", amount: 1)))  // 1 on the first run, 2 on the second
print(try await replica.view().balances["ada"] ?? 0)  // the same number
await replica.stop()
