import RaftServer

struct Account: Codable {
  var owner: String
  var balance = 1_000
  var isFrozen = false
}

/// The same ledger with a table and with a dictionary.
protocol Ledger: TypedStateMachine {
  init()
  func account(_ id: Int) -> Account?
  mutating func open(_ id: Int, _ account: Account)
  mutating func add(_ amount: Int, to id: Int)
  /// The sum of all balances.
  var total: Int { get }
}

struct TableLedger: Ledger {
  static let commands: [any TypedCommand<Self>.Type] = [Open<Self>.self, Transfer<Self>.self]
  var accounts = Table<Int, Account>()

  func account(_ id: Int) -> Account? { accounts[id] }
  mutating func open(_ id: Int, _ account: Account) { accounts[id] = account }
  mutating func add(_ amount: Int, to id: Int) { accounts[id]?.balance += amount }
  var total: Int { accounts.reduce(0) { $0 + $1.value.balance } }
}

struct DictionaryLedger: Ledger {
  static let commands: [any TypedCommand<Self>.Type] = [Open<Self>.self, Transfer<Self>.self]
  var accounts: [Int: Account] = [:]

  func account(_ id: Int) -> Account? { accounts[id] }
  mutating func open(_ id: Int, _ account: Account) { accounts[id] = account }
  mutating func add(_ amount: Int, to id: Int) { accounts[id]?.balance += amount }
  var total: Int { accounts.reduce(0) { $0 + $1.value.balance } }
}

struct Open<State: Ledger>: TypedCommand {
  static var name: String { "open" }
  var ids: Range<Int>

  func apply(to ledger: inout State, at context: ApplyContext) {
    for id in ids { ledger.open(id, Account(owner: "customer number \(id)")) }
  }
}

struct Refused: Error, Codable {}

struct Transfer<State: Ledger>: TypedCommand {
  static var name: String { "transfer" }
  var from: Int
  var to: Int
  var amount: Int

  func apply(to ledger: inout State, at context: ApplyContext) throws(Refused) {
    guard let source = ledger.account(from), source.balance >= amount, ledger.account(to)?.isFrozen == false
    else { throw Refused() }
    ledger.add(-amount, to: from)
    ledger.add(amount, to: to)
  }
}
