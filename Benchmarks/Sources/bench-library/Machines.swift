import RaftReplica

/// The counter as the guides teach it.
struct Counter: TypedStateMachine {
  static let commands: [any TypedCommand<Counter>.Type] = [Add.self, AddWithPayload.self, CodedAdd.self]
  var total = 0
}

/// A command with 16 bytes of data.
struct Add: TypedCommand {
  static let name = "add"
  static let hasPlainFields = true
  var amount: Int
  var caller: Int

  func apply(to counter: inout Counter, at context: ApplyContext) -> Int {
    counter.total += amount
    return counter.total
  }
}

/// The same command, coded by its `Codable` methods.
struct CodedAdd: TypedCommand {
  static let name = "sum"
  var amount: Int
  var caller: Int

  func apply(to counter: inout Counter, at context: ApplyContext) -> Int {
    counter.total += amount
    return counter.total
  }
}

/// A longer command.
struct AddWithPayload: TypedCommand {
  static let name = "addWithPayload"
  static let hasPlainFields = true
  var amount: Int
  var caller: Int
  var payload: [UInt8]

  func apply(to counter: inout Counter, at context: ApplyContext) -> Int {
    counter.total += amount
    return counter.total
  }
}

/// The machine of the README.
struct Ledger: TypedStateMachine {
  static let commands: [any TypedCommand<Ledger>.Type] = [Deposit.self]
  var balances = Table<String, Int>()
}

struct Deposit: TypedCommand {
  static let name = "deposit"
  static let hasPlainFields = true
  var account: String
  var amount: Int

  func apply(to ledger: inout Ledger, at context: ApplyContext) -> Int {
    ledger.balances[account, default: 0] += amount
    return ledger.balances[account, default: 0]
  }
}

/// A table of 100,000 rows.
struct Bank: TypedStateMachine {
  static let commands: [any TypedCommand<Bank>.Type] = [OpenAccounts.self, Transfer.self]
  static let size = 100_000
  var accounts = Table<Int, Account>()
  var transfers = 0
}

struct Account: Codable {
  var owner: String
  var balance = 1_000_000
  var isFrozen = false
}

struct OpenAccounts: TypedCommand {
  static let name = "open"

  func apply(to bank: inout Bank, at context: ApplyContext) {
    for id in 0..<Bank.size { bank.accounts[id] = Account(owner: "the customer with the ID \(id)") }
  }
}

/// Moves money between two accounts that are far apart.
struct Transfer: TypedCommand {
  struct Refused: Error, Codable {}

  struct Receipt: Codable {
    var number: Int
    var balance: Int
  }

  static let name = "transfer"
  static let hasPlainFields = true
  var from: Int
  var to: Int
  var amount: Int

  init(mixing caller: Int, _ number: Int) {
    let mixed = UInt64(caller << 32 + number + 1) &* 0x9E37_79B9_7F4A_7C15
    (from, to, amount) = (Int(mixed >> 40) % Bank.size, Int(mixed >> 16 & 0xFF_FFFF) % Bank.size, 1)
  }

  func apply(to bank: inout Bank, at context: ApplyContext) throws(Refused) -> Receipt {
    guard let payer = bank.accounts[from], let payee = bank.accounts[to], payer.balance >= amount,
      !payee.isFrozen
    else { throw Refused() }
    bank.accounts[from]?.balance -= amount
    bank.accounts[to]?.balance += amount
    bank.transfers += 1
    return Receipt(number: bank.transfers, balance: payer.balance - amount)
  }
}

/// The counter without `Codable`, which shows what the typed commands add.
struct ByteCounter: StateMachine {
  private var total: UInt64 = 0

  mutating func apply(_ command: Bytes, at context: ApplyContext) -> UInt64 {
    total += UInt64(command[0])
    return total
  }

  func read(_ query: Void) -> UInt64 { total }
  func snapshot(into writer: inout SnapshotWriter) { writer.write(total) }
  mutating func restore(from reader: inout SnapshotReader) throws(MalformedBytes) {
    total = try reader.read()
  }
}
