import Foundation
import RaftCore
import RaftStore
import RaftTestSupport
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport
@testable import RaftTyped

extension CodableMachine where State: TypedStateMachine {
  fileprivate mutating func perform(_ command: some TypedCommand<State>, revision: UInt64, time: UInt64 = 0)
    -> AnyTypedReply<State>
  {
    apply(Command(AnyTypedCommand(command)), at: ApplyContext(revision: revision, time: time)).value
  }
}

/// A later build of a machine with timers. Its only command has a name and a field of any type.
private struct Alarms<Name: CommandName, Field: Codable & Sendable>: TypedStateMachine {
  static var commands: [any TypedCommand<Self>.Type] { [Ring.self] }
  var timers = Timers<Self>()

  struct Ring: TypedCommand {
    static var name: String { Name.text }
    var tone: Field
    func apply(to alarms: inout Alarms, at context: ApplyContext) {}
  }
}

private protocol CommandName: SendableMetatype { static var text: String { get } }
private enum Kept: CommandName { static let text = "ring" }
private enum Other: CommandName { static let text = "buzz" }
private enum Reserved: CommandName { static let text = "raftnode.timer" }

private struct Foreign: TypedStateMachine {
  static let commands: [any TypedCommand<Foreign>.Type] = []
  var timers = Timers<Depot>()
}

private struct Mailer: TypedStateMachine {
  static let commands: [any TypedCommand<Mailer>.Type] = [Send.self]
  var mails = Outbox<Int>()
  var receipts = Outbox<Int>()

  struct Send: TypedCommand {
    static let name = "send"

    func apply(to mailer: inout Mailer, at context: ApplyContext) {
      mailer.mails.append(1)
      mailer.receipts.append(1)
    }
  }
}

@Suite("Timers and outboxes in one machine")
struct QueueMachineTests {
  /// What a ``Depot`` must hold, as arrays.
  private struct Model {
    var timers: [(time: UInt64, number: Int)] = []
    var events: [String] = []
    var limit = 100_000
    var posts = 0
    var isFull: Bool { events.count >= limit }
  }

  @Test("outside a replica, they are plain values that a unit test can read, run and encode")
  func plainValues() throws {
    var depot = Depot()
    let context = ApplyContext(revision: 1, time: 1_000)
    try Depot.Hold(numbers: 0..<2, milliseconds: 50).apply(to: &depot, at: context)
    try Depot.Hold(numbers: 2..<4, milliseconds: 10).apply(to: &depot, at: context)
    #expect(try Depot.Release(number: 3).apply(to: &depot, at: context))
    #expect(try !Depot.Release(number: 3).apply(to: &depot, at: context))
    #expect(depot.timers.map(\.id.time) == [1_010, 1_050, 1_050])
    #expect(depot.timers.map { ($0.command as? Depot.Lapse)?.number } == [2, 0, 1])
    let before = depot
    #expect(depot.timers.removeFirst(dueAt: 1_009) == nil)
    while let command = depot.timers.removeFirst(dueAt: 1_050) {
      _ = try command.apply(to: &depot, at: ApplyContext(revision: 2, time: 1_050))
    }
    #expect(Array(depot.events) == ["lapsed 2", "lapsed 0", "lapsed 1"] && depot.timers.isEmpty)
    #expect(before.timers.count == 3 && before.events.isEmpty && before != depot)
    for value in [before, depot] {
      #expect(try JSONDecoder().decode(Depot.self, from: JSONEncoder().encode(value)) == value)
    }
  }

  @Test(
    "they match arrays through rollbacks, full outboxes, flushes, restarts and snapshots",
    arguments: TablePlace.Kind.allCases)
  func model(kind: TablePlace.Kind) throws { try compare(kind: kind, seed: 1) }

  @Test("the same holds for many seeds", .long, arguments: TablePlace.Kind.allCases)
  func models(kind: TablePlace.Kind) throws {
    for seed in 2...12 as ClosedRange<UInt64> { try compare(kind: kind, seed: seed) }
  }

  private func compare(kind: TablePlace.Kind, seed: UInt64) throws {
    let place = try TablePlace(kind)
    var (random, model, time) = (RandomSource(seed: seed), Model(), UInt64(0))
    var machine: CodableMachine<Depot>? = try place.start(Depot())
    for revision in 1...300 as ClosedRange<UInt64> {
      guard var running = machine.take() else { break }
      time += random.next() % 4
      try step(&running, &model, revision: revision, time: time, &random)
      #expect(running.state.timers.map(\.id.time) == model.timers.map(\.time))
      #expect(running.state.timers.map { ($0.command as? Depot.Lapse)?.number } == model.timers.map(\.number))
      #expect(Array(running.state.events) == model.events && running.state.events.count == model.events.count)
      #expect(running.state.events.limit == model.limit && running.state.posts == model.posts)
      if revision % 20 == 0 { try place.beginSave(&running)() }
      guard revision % 100 == 0 else {
        machine = running
        continue
      }
      let bytes = running.snapshotBytes()
      var copy = CodableMachine(Depot())
      try copy.restore(from: bytes)
      running = copy
      machine = try place.start(Depot())
      #expect(machine?.snapshotBytes() == bytes && machine?.state == running.state)
    }
  }

  private func step(
    _ machine: inout CodableMachine<Depot>, _ model: inout Model, revision: UInt64, time: UInt64,
    _ random: inout RandomSource
  ) throws {
    func perform(_ command: some TypedCommand<Depot>) -> AnyTypedReply<Depot> {
      machine.perform(command, revision: revision, time: time)
    }
    let (fails, number) = (random.next() % 5 == 0, Int(revision) * (random.next() % 6 == 0 ? -1 : 1))
    switch random.next() % 10 {
    case 0...2:
      let delay = random.next() % 30
      _ = perform(Depot.Hold(numbers: number..<number + 1, milliseconds: delay, fails: fails))
      guard !fails else { return }
      model.timers.insert((time + delay, number), at: model.timers.count { $0.time <= time + delay })
    case 3:
      let number = model.timers.randomElement(using: &random)?.number ?? 0
      _ = perform(Depot.Release(number: number, fails: fails))
      if !fails { model.timers.removeAll { $0.number == number } }
    case 4:
      let texts = (0..<random.next() % 4).map { "\(revision).\($0)" }
      let isRefused = !fails && model.isFull && !texts.isEmpty
      let error = perform(Depot.Post(texts: texts, fails: fails)).fullOutbox
      #expect(error == (isRefused ? OutboxFullError(outbox: "events", limit: model.limit) : nil))
      if !fails, !isRefused { (model.events, model.posts) = (model.events + texts, model.posts + 1) }
    case 5:
      let limit = Int(random.next() % 6) + 1
      _ = perform(Depot.Limit(count: limit, fails: fails))
      if !fails { model.limit = limit }
    case 6:
      let entries = machine.state.events.entries(after: nil, countMax: 4)
      let command = OutboxCommand<Depot>(outbox: "events", through: entries.last?.id ?? .highest, countMax: 3)
      #expect(try perform(command).reply(to: OutboxCommand<Depot>.self) == entries.prefix(3).map(\.id))
      model.events.removeFirst(min(entries.count, 3))
    default:
      let run = try perform(TimerCommand<Depot>()).reply(to: TimerCommand<Depot>.self)
      let isDue = !model.isFull && model.timers.first?.time ?? .max <= time
      let due = isDue ? model.timers.removeFirst().number : nil
      #expect((run?.command.value as? Depot.Lapse)?.number == due)
      if let due, due >= 0 { model.events.append("lapsed \(due)") }
    }
  }

  @Test(
    "a start refuses a waiting timer whose command was removed or changed",
    arguments: TablePlace.Kind.allCases)
  func laterBuilds(kind: TablePlace.Kind) throws {
    let place = try TablePlace(kind)
    var alarms = Alarms<Kept, Int>()
    alarms.timers.schedule(Alarms<Kept, Int>.Ring(tone: 7), at: 5)
    try place.store(alarms)
    let removed = #expect(throws: (any Error).self) { _ = try place.start(Alarms<Other, Int>()) }
    #expect("\(removed as Any)".contains("timers.waiting") && "\(removed as Any)".contains("ring"))
    let changed = #expect(throws: (any Error).self) { _ = try place.start(Alarms<Kept, String>()) }
    #expect("\(changed as Any)".contains("timers.waiting"))
    #expect(try place.start(Alarms<Kept, Int>()).state.timers == alarms.timers)
  }

  @Test("a machine that breaks a rule names it")
  func faults() {
    var filled = Depot()
    filled.events.append("early")
    #expect(CodableMachine(Depot()).fault == nil)
    #expect(CodableMachine(filled).fault?.contains("'events' of Depot must start empty") == true)
    filled = Depot()
    filled.timers.schedule(Depot.Limit(count: 1), at: 0)
    #expect(CodableMachine(filled).fault?.contains("'timers' of Depot must start empty") == true)
    #expect(CodableMachine(Foreign()).fault?.contains("must be a Timers<Foreign>") == true)
    #expect(CodableMachine(Alarms<Reserved, Int>()).fault?.contains("a command of the library") == true)
  }

  @Test("skipping the command that runs a timer drops that timer alone")
  func skipping() {
    var machine = CodableMachine(Depot())
    let hold = Depot.Hold(numbers: 0..<2, milliseconds: 10)
    _ = machine.perform(hold, revision: 1)
    machine.didSkip(ByteReader(CodableMachine<Depot>.Command(AnyTypedCommand(hold)).encoded()), at: 10)
    machine.didSkip(
      ByteReader(CodableMachine<Depot>.Command(AnyTypedCommand(TimerCommand<Depot>())).encoded()), at: 9)
    #expect(machine.state.timers.count == 2)
    machine.didSkip(
      ByteReader(CodableMachine<Depot>.Command(AnyTypedCommand(TimerCommand<Depot>())).encoded()), at: 10)
    #expect(machine.state.timers.map { ($0.command as? Depot.Lapse)?.number } == [1])
    #expect(machine.state.lapsed == [])
  }

  @Test("the events of one command have different IDs, also in two outboxes")
  func twoOutboxes() {
    var machine = CodableMachine(Mailer())
    _ = machine.perform(Mailer.Send(), revision: 1)
    let entries = [machine.state.mails, machine.state.receipts].flatMap {
      $0.entries(after: nil, countMax: 9)
    }
    #expect(Set(entries.map(\.id)).count == 2)
  }

  @Test("the text of an ID sorts like the ID, and leads back to it")
  func ids() {
    var random = RandomSource(seed: 1)
    func number() -> UInt64 { random.next() >> (random.next() % 3 * 31) }
    let ids = (0..<200).map { _ in
      EventID(revision: number(), origin: number(), position: UInt32(truncatingIfNeeded: number()))
    }
    #expect(ids.map(\.description).sorted().map { EventID($0) } == ids.sorted())
    #expect(ids.allSatisfy { $0.description.count == 42 })
    #expect(["", "1-2-3", "\(ids[0])-", "x\(ids[0])"].allSatisfy { EventID($0) == nil })
  }
}
