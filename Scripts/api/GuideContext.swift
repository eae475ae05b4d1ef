// What the fragments in the guides leave to the reader's program. The check against the previous release puts this
// before each of them.

import RaftServer
import RaftSimulation
import RaftTestCluster
import Testing

struct Add: ByteCodable {
  var amount: UInt64

  init(amount: UInt64) { self.amount = amount }
  init(from reader: inout ByteReader) throws(MalformedBytes) { amount = try reader.readUInt64() }
  func encode(into writer: inout ByteWriter) { writer.write(amount) }
}

struct Counter: StateMachine {
  var value: UInt64 = 0

  mutating func apply(_ command: Add, at context: ApplyContext) -> UInt64 {
    value += command.amount
    return value
  }

  func read(_ query: Void) -> UInt64 { value }
  func snapshot(into writer: inout SnapshotWriter) { writer.write(value) }
  mutating func restore(from reader: inout SnapshotReader) throws(MalformedBytes) {
    value = try reader.read()
  }
}

struct Scheduler: CodableStateMachine {
  enum Command: Codable {
    case submit
    case claim(worker: Int)
  }

  var count = 0
  var workers: [Int: Int] = [:]

  func apply(_ command: Command, at context: ApplyContext) -> Int? { nil }
}

struct OldShop: TypedStateMachine {
  static let commands: [any TypedCommand<Self>.Type] = []
}

struct Shop: TypedStateMachine {
  static let commands: [any TypedCommand<Self>.Type] = [Place.self, Restock.self]
}

struct Place: TypedCommand {
  static let name = "place"
  var item: String

  func apply(to shop: inout Shop, at context: ApplyContext) {}
}

struct Restock: TypedCommand {
  static let name = "restock"

  func apply(to shop: inout Shop, at context: ApplyContext) {}
}

struct Bank: TypedStateMachine {
  static let commands: [any TypedCommand<Self>.Type] = [Deposit.self]
}

struct Deposit: TypedCommand {
  static let name = "deposit"
  var amount: Int

  func apply(to bank: inout Bank, at context: ApplyContext) {}
}

let plan = SimulationPlan(seed: 1)
let report = simulation(plan).run()

func simulation(_ plan: SimulationPlan) -> Simulation<Counter> {
  Simulation(of: Counter(), plan: plan) { _, _ in .read(()) }
}
