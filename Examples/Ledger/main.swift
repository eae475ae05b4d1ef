// Tables: an index, a command that rolls back, a view, and rows on disk. The argument is a directory for the data.

import RaftReplica

struct Ledger: TypedStateMachine {
  static let commands: [any TypedCommand<Ledger>.Type] = [Open.self, Transfer.self]
  var accounts = Table<Int, Account>()
  var byOwner = Table<Ownership, Bool>()
}

struct Account: Codable {
  var owner: String
  var balance: Int
}

struct Ownership: Codable, Hashable {
  var owner: String
  var account: Int
}

enum LedgerError: Error, Codable {
  case exists, unknownAccount, overdrawn
}

struct Open: TypedCommand {
  static let name = "open"
  var id: Int
  var owner: String

  func apply(to ledger: inout Ledger, at context: ApplyContext) throws(LedgerError) {
    guard ledger.accounts[id] == nil else { throw .exists }
    ledger.accounts[id] = Account(owner: owner, balance: 100)
    ledger.byOwner[Ownership(owner: owner, account: id)] = true
  }
}

struct Transfer: TypedCommand {
  static let name = "transfer"
  var from: Int
  var to: Int
  var amount: UInt32

  func apply(to ledger: inout Ledger, at context: ApplyContext) throws(LedgerError) {
    for (id, change) in [(to, Int(amount)), (from, -Int(amount))] {
      guard let account = ledger.accounts[id] else { throw .unknownAccount }
      guard account.balance + change >= 0 else { throw .overdrawn }
      ledger.accounts[id]?.balance += change
    }
  }
}

let directory = CommandLine.arguments.dropFirst().first ?? "ledger"
let replica = try await Replica.start(Ledger(), at: "127.0.0.1:0", store: .database(directory))
try await replica.ready()

if try await replica.read(.linearizable, { $0.accounts.isEmpty }) {
  for (id, owner) in [(100, "ada"), (101, "bob"), (200, "ada")] {
    try await replica.propose(Open(id: id, owner: owner))
  }
}
try await replica.propose(Transfer(from: 100, to: 101, amount: 1))
do {
  try await replica.propose(Transfer(from: 100, to: 101, amount: 1_000))
} catch LedgerError.overdrawn {
  print("refused, and undone")
}

let view = try await replica.view()
for (id, account) in view.accounts[100..<200] { print(id, account.balance) }
print(view.byOwner.rows(where: \.owner, is: "ada").map(\.key.account))

await replica.stop()
