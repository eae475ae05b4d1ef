import RaftStore
import RaftTestCluster
import RaftTestSupport
import RaftTransport
import Testing

@testable import RaftReplica
@testable import RaftTyped

/// A machine with one field of any type.
private struct One<Field: Codable & Sendable>: CodableStateMachine {
  var rows: Field
  func apply(_ command: Int, at context: ApplyContext) {}
}

private protocol Bank: TypedStateMachine {
  subscript(account: Int) -> Int? { get set }
}

private struct Overdrawn: Error, Codable { var balance: Int }

/// Changes the balance before it throws.
private struct Withdraw<State: Bank>: TypedCommand {
  static var name: String { "withdraw" }
  var account = 1

  func apply(to bank: inout State, at context: ApplyContext) throws(Overdrawn) -> Int {
    let balance = (bank[account] ?? 1) - 1
    bank[account] = balance
    guard balance >= 0 else { throw Overdrawn(balance: balance) }
    return balance
  }
}

private struct OldBank: Bank {
  static var commands: [any TypedCommand<Self>.Type] { [Withdraw<Self>.self] }
  var accounts: [Int: Int] = [:]

  subscript(account: Int) -> Int? {
    get { accounts[account] }
    set { accounts[account] = newValue }
  }
}

private struct NewBank<Declared: Number>: Bank {
  static var version: Int { 2 }
  static var convertedTables: [String: Int] { Declared.value == 1 ? [:] : ["accounts": Declared.value] }
  static var commands: [any TypedCommand<Self>.Type] { [Withdraw<Self>.self] }
  var accounts = Table<Int, Int>()

  subscript(account: Int) -> Int? {
    get { accounts[account] }
    set { accounts[account] = newValue }
  }
}

private protocol Number: SendableMetatype { static var value: Int { get } }
private enum First: Number { static let value = 1 }
private enum Second: Number { static let value = 2 }
private enum Third: Number { static let value = 3 }

@Suite("Tables whose code changes")
struct TableUpgradeTests {
  private func expectRefusal(saying words: String, _ start: () async throws -> Void) async {
    let error = await #expect(throws: (any Error).self) { try await start() }
    #expect("\(error.map { "\($0)" } ?? "")".contains(words), "\(String(describing: error))")
  }

  private struct Plain: Codable, Equatable { var name = "a", note: String? = "old" }
  private struct Short: Codable, Equatable { var name: String }
  private struct Numbered: Codable { var name: Int }
  private struct Flagged: Codable { var name: String, note: String?, isActive = true }
  private struct Rich: Codable, Equatable, CodableDefaults {
    static let codableDefaults = Rich(name: "", isActive: true)
    var name: String
    var isActive: Bool
    var note: String?
  }

  @Test(
    "rows follow the rules for fields, in the same way in each store", arguments: TablePlace.Kind.allCases)
  func fields(kind: TablePlace.Kind) async throws {
    let place = try TablePlace(kind)
    try place.store(One(rows: [-4: Plain()] as Table))
    await expectRefusal(saying: "can't read the row -4 of the table 'rows'") {
      _ = try place.start(One(rows: Table<Int, Numbered>()))
    }
    await expectRefusal(saying: "of the table 'rows': old data lacks Flagged.isActive, and") {
      _ = try place.start(One(rows: Table<Int, Flagged>()))
    }
    await expectRefusal(saying: "stored with keys of (int64), and now has (string)") {
      _ = try place.start(One(rows: Table<String, Plain>()))
    }
    await expectRefusal(saying: "can't be decoded") { _ = try place.start(One(rows: [Int: Plain]())) }
    #expect(try place.start(One(rows: Table<Int, Plain>())).state.rows == [-4: Plain()])
    try place.store(One(rows: Table<Int, Short>()))
    #expect(
      try place.start(One(rows: Table<Int, Rich>())).state.rows == [-4: Rich(name: "a", isActive: true)])
  }

  @Test("a start reads no row unless their type has changed")
  func noScan() throws {
    struct Unread: Codable {
      init() {}
      init(from decoder: any Decoder) throws { throw CancellationError() }
    }
    let place = try TablePlace(.device)
    try place.store(One(rows: [1: Unread()] as Table))
    let machine = try place.start(One(rows: Table<Int, Unread>()))
    #expect(machine.state.rows.count == 1)
    // The replica withholds the answer, and stops.
    _ = machine.read { $0.rows[1] == nil }
    #expect(machine.database?.state.failure?.description.contains("can't read the row 1") == true)
  }

  @Test("a table can be added, renamed and removed like any field", arguments: TablePlace.Kind.allCases)
  func addedAndRemoved(kind: TablePlace.Kind) throws {
    struct Two: CodableStateMachine {
      enum CodingKeys: String, CodingKey {
        case rows
        case renamed = "more"
      }
      var rows = 0, renamed: Table<Int, Int> = [1: 1]
      func apply(_ command: Int, at context: ApplyContext) {}
    }
    struct Same: CodableStateMachine {
      var rows = 0, more = Table<Int, Int>()
      func apply(_ command: Int, at context: ApplyContext) {}
    }
    let place = try TablePlace(kind)
    try place.store(One(rows: 5))
    try place.store(Two())
    #expect(try place.start(Same()).state.more == [1: 1])
    try place.store(One(rows: 0))
    let state = try place.start(Same()).state
    #expect(state.more.isEmpty && state.rows == 5)
  }

  @Test("a table that no replica could store or roll back is refused, with its name")
  func mistakes() {
    final class Object: Codable, Sendable {}
    struct Holder: Codable { var objects: [Object?] }
    struct Hidden: CodableStateMachine {
      enum CodingKeys: CodingKey { case count }
      var count = 0, rows = Table<Int, Int>()
      func apply(_ command: Int, at context: ApplyContext) {}
    }
    let faults = [
      (CodableMachine(One(rows: Table<Double, Int>())).fault, "Double is none"),
      (CodableMachine(One(rows: Table<[Int], Int>())).fault, "Array<Int> is none"),
      (CodableMachine(One(rows: Table<Int, Holder>())).fault, "its rows hold the class Object"),
      (CodableMachine(One(rows: Table<Int, Table<Int, Int>>())).fault, "its rows hold tables"),
      (CodableMachine(One(rows: [String: Table<Int, Int>]())).fault, ".rows holds a table inside Dictionary"),
      (CodableMachine(One(rows: Table<Int, Int>?.none)).fault, ".rows holds a table inside Optional"),
      (CodableMachine(Hidden()).fault, "Hidden.rows is a table, so Hidden must encode it"),
      (CodableMachine(NewBank<Third>()).fault, "has version 3 for 'accounts'"),
    ]
    for (fault, words) in faults { #expect(fault?.contains(words) == true, "\(fault ?? "no fault")") }
  }

  @Test("a difference names the row")
  func difference() {
    let snapshots = ["a", "b"].map {
      CodableMachine(One(rows: [-1: Short(name: $0)] as Table)).snapshotBytes()
    }
    #expect(
      CodableStateDiff(expected: snapshots[0], actual: snapshots[1])?.description.contains("'rows.-1.name'")
        == true)
  }

  @Test(
    "a converted field is a dictionary below its version, byte for byte", arguments: TablePlace.Kind.allCases)
  func conversion(kind: TablePlace.Kind) async throws {
    let place = try TablePlace(kind)
    try place.store(OldBank(accounts: [1: 0, 10: 5, 2: 5]))
    for _ in 0..<2 {
      await expectRefusal(saying: "declare the new number in convertedTables") {
        _ = try place.start(NewBank<First>())
      }
      var machine = try place.start(NewBank<Second>())
      try place.beginSave(&machine)()
    }
    var machine = try place.start(NewBank<Second>())
    _ = machine.run(Withdraw(), version: 1)
    #expect(
      machine.snapshotBytes() == CodableMachine(OldBank(accounts: [1: -1, 10: 5, 2: 5])).snapshotBytes())
    _ = machine.run(Withdraw(), version: 2)
    #expect(machine.state.accounts == [1: -1, 10: 5, 2: 5])
    var old = CodableMachine(OldBank())
    #expect(throws: MalformedBytes.self) { try old.restore(from: machine.snapshotBytes()) }
  }

  private func upgrade<Declared: Number>(declaring _: Declared.Type) async throws {
    typealias New = NewBank<Declared>
    try await TestCluster.search(New(), upgradingFrom: OldBank(), seeds: 1...4) { cluster in
      func withdraw(_ key: Int) async throws -> Int {
        do {
          return try await cluster.withRetries {
            try await $0.propose(Withdraw<New>(), idempotencyKey: "\(key)")
          }
        } catch let refusal as Overdrawn {
          return refusal.balance
        }
      }
      for key in 0..<8 {
        _ = try await withdraw(key)
        try await cluster.advance(by: .milliseconds(500))
      }
      try await cluster.settle()
      let balances = [try await withdraw(8), try await withdraw(9)]
      try #require(balances[0] == balances[1])
    }
  }

  @Test("a rolling upgrade converts a dictionary, and one without the declaration is refused", .tags(.slow))
  func rollingUpgrade() async throws {
    try await upgrade(declaring: Second.self)
    await expectRefusal(saying: "convertedTables") { try await upgrade(declaring: First.self) }
  }

  @Test("peers refuse a conversion whose version isn't new, and a nested one that is undeclared")
  func peers() throws {
    let old = try #require(CodableMachine(OldBank()).outline)
    let new = try #require(CodableMachine(NewBank<Second>()).outline)
    #expect(new.tableConflict(with: old, versions: (2, 1), isStrict: true) == nil)
    #expect(new.tableConflict(with: old, versions: (2, 2)) != nil)
    #expect(old.tableConflict(with: new, versions: (2, 2)) != nil)
    let outer = try #require(CodableMachine(One(rows: OldBank())).outline)
    let nested = try #require(CodableMachine(One(rows: NewBank<First>())).outline)
    #expect(nested.tableConflict(with: outer) == nil)
    #expect(nested.tableConflict(with: outer, isStrict: true)?.contains("'rows.accounts'") == true)
  }

  @Test("a directory with only a log refuses a conversion that is undeclared, late or moved")
  func directory() throws {
    let folder = try TemporaryDirectory()
    defer { folder.remove() }
    var isFirst = true
    func start(_ state: some CodableStateMachine, in path: String, clusterVersion: UInt32 = 1) throws {
      let members = try Configuration(voters: [Member(id: NodeID(1), address: "a:1", store: .durable)])
      let recovered = RecoveredState<Bytes>(
        hardState: HardState(term: .zero, votedFor: nil), base: .zero,
        baseConfiguration: IndexedConfiguration(
          index: .zero, configuration: members.raisingMachineVersion(to: clusterVersion)),
        entries: [], commitIndex: .zero, appliedIndex: .zero)
      let file = try MachineSchemaFile(
        in: .folder(path), for: CodableMachine(state).outline, keepsState: false)
      // The first start finds no log.
      try file?.claim(holding: isFirst ? nil : recovered)
      isFirst = false
    }
    func refusal(_ state: some CodableStateMachine, clusterVersion: UInt32 = 1) -> String {
      "\(Result { try start(state, in: folder.path, clusterVersion: clusterVersion) })"
    }
    try start(OldBank(), in: folder.path)
    #expect(refusal(NewBank<First>()).contains("is a Table in one build"))
    #expect(refusal(NewBank<Second>(), clusterVersion: 2).contains("the cluster has run version 2"))
    try start(NewBank<Second>(), in: folder.path)
    #expect(refusal(NewBank<First>()).contains("must never change"))
    try start(OldBank(), in: folder.path)
  }
}
