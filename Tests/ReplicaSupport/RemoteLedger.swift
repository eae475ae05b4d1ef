import RaftReplica

/// The state machine of the tests of `ReplicaClient`.
enum Remote {
  struct Ledger: TypedStateMachine {
    static let commands: [any TypedCommand<Ledger>.Type] = [Deposit.self, Transfer.self, Note.self]
    static let queries: [any TypedQuery<Ledger>.Type] = [Balance.self, Notes.self, LastNote.self]
    var accounts = Table<Int, Int>()
    var notes: [String] = []
  }

  enum LedgerError: Error, Codable { case noAccount, overdrawn }

  struct Balance: TypedQuery {
    static let name = "balance"
    var of: Int

    func read(from ledger: Ledger) throws(LedgerError) -> Int {
      guard let balance = ledger.accounts[of] else { throw .noAccount }
      return balance
    }
  }

  struct NegativeAmount: Error, Equatable {}

  struct Deposit: TypedCommand {
    static let name = "deposit"
    var to: Int
    var amount: Int

    func validate() throws { if amount < 0 { throw NegativeAmount() } }

    func apply(to ledger: inout Ledger, at context: ApplyContext) -> Int {
      let balance = (ledger.accounts[to] ?? 0) + amount
      ledger.accounts[to] = balance
      return balance
    }
  }

  struct Transfer: TypedCommand {
    static let name = "transfer"
    var from: Int
    var to: Int
    var amount: Int

    func apply(to ledger: inout Ledger, at context: ApplyContext) throws(LedgerError) {
      guard let balance = ledger.accounts[from], balance >= amount else { throw .overdrawn }
      ledger.accounts[from] = balance - amount
      ledger.accounts[to] = (ledger.accounts[to] ?? 0) + amount
    }
  }

  /// Appends a text, and returns its position.
  struct Note: TypedCommand {
    static let name = "note"
    var text: String

    func apply(to ledger: inout Ledger, at context: ApplyContext) -> Int {
      ledger.notes.append(text)
      return ledger.notes.count - 1
    }
  }

  struct Notes: TypedQuery {
    static let name = "notes"
    var from = 0

    func validate() throws { if from < 0 { throw NegativeAmount() } }

    func read(from ledger: Ledger) -> [String] { Array(ledger.notes.dropFirst(from)) }
  }

  struct LastNote: TypedQuery {
    static let name = "last"

    func read(from ledger: Ledger) -> String? { ledger.notes.last }
  }
}
