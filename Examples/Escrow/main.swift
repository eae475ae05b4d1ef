// Timers and an outbox: a hold lapses unless it is settled in time, and a broker learns of both.

import RaftReplica

struct Ledger: TypedStateMachine {
  static let commands: [any TypedCommand<Ledger>.Type] = [Hold.self, Settle.self, Lapse.self, SetLimit.self]
  var holds = Table<Int, TimerID>()
  var timers = Timers<Ledger>()
  var events = Outbox<Event>()
}

enum Event: Codable, Equatable {
  case settled(Int)
  case lapsed(Int)
}

enum HoldError: Error, Codable {
  case exists, unknown
}

struct Hold: TypedCommand {
  static let name = "hold"
  var id: Int

  func apply(to ledger: inout Ledger, at context: ApplyContext) throws(HoldError) {
    guard ledger.holds[id] == nil else { throw .exists }
    ledger.holds[id] = ledger.timers.schedule(Lapse(hold: id), at: context.time + 1_000)
  }
}

struct Settle: TypedCommand {
  static let name = "settle"
  var id: Int

  func apply(to ledger: inout Ledger, at context: ApplyContext) throws(HoldError) {
    guard let timer = ledger.holds.removeValue(forKey: id) else { throw .unknown }
    ledger.timers.cancel(timer)
    ledger.events.append(.settled(id))
  }
}

struct Lapse: TypedCommand {
  static let name = "lapse"
  var hold: Int

  func apply(to ledger: inout Ledger, at context: ApplyContext) {
    ledger.holds[hold] = nil
    ledger.events.append(.lapsed(hold))
  }
}

struct SetLimit: TypedCommand {
  static let name = "setLimit"
  var events: Int

  func apply(to ledger: inout Ledger, at context: ApplyContext) { ledger.events.limit = events }
}

/// Stands for a message broker. It drops the events that it has seen.
actor Broker {
  private var seen: Set<EventID> = []
  var count: Int { seen.count }

  func send(_ batch: [Outbox<Event>.Entry]) throws {
    for entry in batch where seen.insert(entry.id).inserted { print(entry.event) }
  }
}

// Outside a replica, both are plain values.
var ledger = Ledger()
try Hold(id: 1).apply(to: &ledger, at: ApplyContext(revision: 1, time: 0))
while let command = ledger.timers.removeFirst(dueAt: 1_000) {
  _ = try command.apply(to: &ledger, at: ApplyContext(revision: 2, time: 1_000))
}
precondition(Array(ledger.events) == [.lapsed(1)], "the hold has lapsed")

let (replica, broker) = (try await Replica.start(Ledger(), at: "127.0.0.1:0", store: .memory()), Broker())
let delivery = replica.deliver(\.events) { batch in try await broker.send(batch) }
let reporter = replica.whileLeader { fencingToken in
  let (count, changes) = try await replica.follow { $0.holds.count }
  print("leading with token \(fencingToken) and \(count) holds")
  for try await change in changes where change.as(Lapse.self) != nil { print("a timer has run") }
}
let workers = [delivery, reporter].map { worker in Task { try await worker.work() } }

try await replica.ready()
try await replica.propose(SetLimit(events: 1_000))
for id in 1...2 { try await replica.propose(Hold(id: id)) }
try await replica.propose(Settle(id: 1))
while await broker.count < 2 { try await Task.sleep(for: .milliseconds(20)) }
await replica.stop()
for worker in workers { try await worker.value }
