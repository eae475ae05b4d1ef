// A client with a certificate uses three replicas, and goes on when their leader stops. Here, all share one process.

import RaftReplica
import RaftTransport

struct Ledger: TypedStateMachine {
  static let commands: [any TypedCommand<Ledger>.Type] = [Deposit.self, Transfer.self]
  static let queries: [any TypedQuery<Ledger>.Type] = [Balance.self]
  var accounts = Table<Int, Int>()
}

enum LedgerError: Error, Codable {
  case noAccount, overdrawn
}

struct Deposit: TypedCommand {
  static let name = "deposit"
  var to: Int
  var amount: UInt16

  func apply(to ledger: inout Ledger, at context: ApplyContext) {
    ledger.accounts[to] = (ledger.accounts[to] ?? 0) + Int(amount)
  }
}

struct Transfer: TypedCommand {
  static let name = "transfer"
  var from: Int
  var to: Int
  var amount: UInt16

  func apply(to ledger: inout Ledger, at context: ApplyContext) throws(LedgerError) {
    guard let balance = ledger.accounts[from], balance >= amount else { throw .overdrawn }
    ledger.accounts[from] = balance - Int(amount)
    Deposit(to: to, amount: amount).apply(to: &ledger, at: context)
  }
}

struct Balance: TypedQuery {
  static let name = "balance"
  var of: Int

  func read(from ledger: Ledger) throws(LedgerError) -> Int {
    guard let balance = ledger.accounts[of] else { throw .noAccount }
    return balance
  }
}

// A real program reads the files that `raftnode key` has made, and only its replicas get the key.
let key = try ClusterKey()
let (certificate, authority) = (try key.issue(client: "web", days: 30), try key.authorities)
let addresses = ["127.0.0.1:5001", "127.0.0.1:5002", "127.0.0.1:5003"]

var options = ReplicaOptions()
options.servesClients = true
options.clientNames = ["web"]
var replicas: [CodableReplica<Ledger>] = []
for address in addresses {
  let own = TransportSecurity(try key.context(hosts: ["127.0.0.1"]))
  replicas.append(
    try await Replica.start(
      Ledger(), at: address, peers: addresses, store: .memory(), options: options, security: own))
}
for replica in replicas { try await replica.ready() }
try await replicas[0].propose(Deposit(to: 1, amount: 20))

let security = TransportSecurity(try TLSContext(certificate: certificate, authority: authority))
let ledger = try await ReplicaClient<Ledger>(addresses, security: security)
try await ledger.propose(Transfer(from: 1, to: 2, amount: 5))
let balance = try await ledger.read(Balance(of: 1))
print("the balance is \(balance)")

await replicas.first { $0.isLeader }?.stop()
try await ledger.propose(Transfer(from: 1, to: 2, amount: 5))
print("after the leader has stopped, it is \(try await ledger.read(Balance(of: 1)))")

await ledger.close()
for replica in replicas { await replica.stop() }
