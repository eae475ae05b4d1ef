import Foundation
import RaftServer
import RaftTestSupport
import Synchronization
import Testing

@testable import RaftReplicaSupport

private protocol Pricing: SendableMetatype { static var fee: Int { get } }
private enum Released: Pricing { static let fee = 0 }
private enum Changed: Pricing { static let fee = 1 }

private struct Sale: Codable {
  var price: Int
  var note: String?
}

private struct Till<Build: Pricing>: CodableStateMachine {
  var total = 0

  mutating func apply(_ sale: Sale, at context: ApplyContext) -> Int {
    total += sale.price + Build.fee
    return total
  }
}

private struct Depot: TypedStateMachine {
  static let commands: [any TypedCommand<Depot>.Type] = [Book.self, Withdraw.self, Ship.self, Hurry.self]

  struct Parcel: Codable, Equatable {
    var customer: String
    var weights: [Double]
    var note: String?
    var timer: TimerID
  }

  struct Address: Codable, Hashable {
    var customer: String
    var parcel: Int
  }

  struct Notice: Codable, Equatable {
    var text: String
    var revision: UInt64
  }

  enum Refusal: Error, Codable, Equatable { case booked }

  var attempts = 0
  var parcels = Table<Int, Parcel>()
  var byCustomer = Table<Address, Bool>()
  var timers = Timers<Depot>()
  var notices = Outbox<Notice>()

  static func customer(of number: Int) -> String { number.isMultiple(of: 2) ? "zoë" : "ada" }

  mutating func remove(_ number: Int, as verb: String, at context: ApplyContext) -> TimerID? {
    guard let parcel = parcels.removeValue(forKey: number) else { return nil }
    byCustomer[Address(customer: parcel.customer, parcel: number)] = nil
    notices.append(Notice(text: "\(verb) \(number)", revision: context.revision))
    return parcel.timer
  }

  /// Adds a parcel, which ships at once or in a century. Higher numbers ship earlier.
  struct Book: TypedCommand {
    static let name = "book"
    var number: Int
    var isUrgent = false

    func apply(to depot: inout Depot, at context: ApplyContext) throws(Refusal) -> Int {
      let (customer, isBooked) = (Depot.customer(of: number), depot.parcels[number] != nil)
      let delay = isUrgent ? 0 : UInt64(36_500 - number) * 86_400_000
      let timer = depot.timers.schedule(Ship(number: number), at: context.time + delay)
      depot.attempts += 1
      depot.parcels[number] = Parcel(
        customer: customer, weights: [Double(number) / 4], note: number == 7 ? "fragile" : nil, timer: timer)
      depot.byCustomer[Address(customer: customer, parcel: number)] = true
      depot.notices.append(Notice(text: "booked \(number)", revision: context.revision))
      // It throws last, so that a replay has something to roll back.
      if isBooked { throw .booked }
      return depot.attempts
    }
  }

  /// Removes a parcel, and returns whether its timer was waiting.
  struct Withdraw: TypedCommand {
    static let name = "withdraw"
    var number: Int

    func apply(to depot: inout Depot, at context: ApplyContext) -> Bool {
      guard let timer = depot.remove(number, as: "withdrawn", at: context) else { return false }
      return depot.timers.cancel(timer)
    }
  }

  struct Ship: TypedCommand {
    static let name = "ship"
    var number: Int

    func apply(to depot: inout Depot, at context: ApplyContext) {
      _ = depot.remove(number, as: "shipped", at: context)
    }
  }

  /// Makes all timers due, in their order.
  struct Hurry: TypedCommand {
    static let name = "hurry"

    func apply(to depot: inout Depot, at context: ApplyContext) {
      var due: [Ship] = []
      while let ship = depot.timers.removeFirst(dueAt: .max) as? Ship { due.append(ship) }
      for ship in due { depot.timers.schedule(ship, at: context.time) }
    }
  }
}

/// To record a release, copy this file into its tests, and run it there with `RECORD_DIRECTORY=VERSION`, which writes
/// the archives that `Tests/Recorded/VERSION` lacks. Add `--no-parallel`, because tests share archives.
@Suite("Directories that programs have written with a release", .realTime, .timeLimit(.minutes(2)))
struct RecordedDirectoryTests {
  private struct Shelf: TypedStateMachine {
    static let commands: [any TypedCommand<Shelf>.Type] = [Stock.self]
    var counts: [String: Int] = [:]
  }

  private enum Refusal: Error, Codable, Equatable { case short(by: Int) }

  private struct Stock: TypedCommand {
    static let name = "stock"
    var item: String
    var change: Int

    func apply(to shelf: inout Shelf, at context: ApplyContext) throws(Refusal) -> Int {
      let count = shelf.counts[item, default: 0] + change
      guard count >= 0 else { throw .short(by: -count) }
      shelf.counts[item] = count
      return count
    }
  }

  /// No directory can be created below a device, so no test leaves a backup behind.
  private static let schedule = BackupState.Schedule(
    place: "file:///dev/null/backups", seconds: 86_400, keep: 3)

  private func start(in folder: TemporaryDirectory, at address: String, servesOperators: Bool = false)
    async throws -> CodableReplica<Shelf>
  {
    var options = ReplicaOptions()
    (options.snapshotEntries, options.retainedEntries, options.servesOperators) = (16, 0, servesOperators)
    // The recorded keys must outlast the time since the release.
    options.idempotencyKeyRetention = .seconds(600) ... .seconds(100 * 365 * 86_400)
    let replica = try await Replica.start(
      Shelf(), at: address, store: .folder(folder.path + "/content"), options: options)
    try await replica.ready()
    return replica
  }

  /// Proposes commands whose first replies are known. A second time, their keys must return those replies.
  private func stock(_ numbers: ClosedRange<Int>, at replica: CodableReplica<Shelf>) async throws {
    for number in numbers {
      let count = try await replica.propose(Stock(item: "nail", change: 1), idempotencyKey: "add \(number)")
      #expect(count == number)
      await #expect(throws: Refusal.short(by: 100 - number)) {
        try await replica.propose(Stock(item: "nail", change: -100), idempotencyKey: "take \(number)")
      }
    }
  }

  private func tar(_ arguments: String...) throws {
    let process = try Process.run(URL(filePath: "/usr/bin/env"), arguments: ["tar"] + arguments)
    process.waitUntilExit()
    try #require(process.terminationStatus == 0, "tar fails with \(arguments)")
  }

  /// Returns a copy of a recorded directory. With `RECORD_DIRECTORY`, `record` first fills one that is missing.
  private func unpack(
    _ name: String, of version: String, or record: (TemporaryDirectory) async throws -> Void
  )
    async throws -> TemporaryDirectory
  {
    let tests = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent().path
    let archive = "\(tests)/Recorded/\(version)/\(name).tar.gz"
    if ProcessInfo.processInfo.environment["RECORD_DIRECTORY"] == version,
      !FileManager.default.fileExists(atPath: archive)
    {
      let source = try TemporaryDirectory()
      defer { source.remove() }
      try await record(source)
      try tar("-czf", archive, "--numeric-owner", "-C", source.path, "content")
    }
    let folder = try TemporaryDirectory()
    try tar("-xzf", archive, "-C", folder.path)
    return folder
  }

  private func recordStop(in folder: TemporaryDirectory) async throws {
    let replica = try await start(in: folder, at: try reservedAddress(), servesOperators: true)
    try await replica.scheduleBackups(Self.schedule)
    try await stock(1...20, at: replica)
    await replica.stop()
  }

  @Test(
    "keep their state, replies and backup schedule, also through snapshots of a replica that makes no backups",
    arguments: ["0.7.0", "0.8.0", "0.9.0", "0.10.0"])
  func reopen(_ version: String) async throws {
    let (folder, address) = (
      try await unpack("directory", of: version, or: recordStop), try reservedAddress()
    )
    defer { folder.remove() }
    for last in [20, 40] {
      let replica = try await start(in: folder, at: address)
      #expect(try await replica.read { $0.counts } == ["nail": last])
      #expect(try await replica.backups().schedule == Self.schedule)
      try await stock(1...last + 20, at: replica)
      await replica.stop()
    }
  }

  // MARK: - After a crash

  private func start<Build>(
    _ build: Build.Type, in directory: String, at address: String, peers: [String] = []
  ) async throws -> CodableReplica<Till<Build>> {
    try await Replica.start(
      Till<Build>(), at: address, peers: peers, store: .folder(directory), options: .steady)
  }

  /// Lets a peer join and leave, which makes the replica at an address write its file `SCHEMAS`.
  private func visit(_ address: String, from folder: TemporaryDirectory) async throws {
    let own = try reservedAddress()
    let peer = try await start(Released.self, in: folder.path + "/peer", at: own, peers: [address, own])
    try await peer.ready()
    await peer.leave()
  }

  /// Leaves ten commands that are only in the log, their outcomes, and the schema of a former peer.
  private func recordCrash(in folder: TemporaryDirectory) async throws {
    let address = try reservedAddress()
    let replica = try await start(Released.self, in: folder.path + "/content", at: address)
    try await replica.ready()
    try await visit(address, from: folder)
    for price in 1...10 { try await replica.propose(Sale(price: price)) }
    await replica.crash()
  }

  @Test(
    "keep the outcomes from before a crash, so only a build with the same replies serves",
    arguments: ["0.8.0", "0.9.0", "0.10.0"])
  func outcomes(_ version: String) async throws {
    let (folder, address) = (try await unpack("crashed", of: version, or: recordCrash), try reservedAddress())
    defer { folder.remove() }
    let changed = try await start(Changed.self, in: folder.path + "/content", at: address)
    await #expect(throws: ReplicaError.notExecuted(.stopping)) { try await changed.ready() }
    await changed.stop()
    let replica = try await start(Released.self, in: folder.path + "/content", at: address)
    try await replica.ready()
    #expect(try await replica.read { $0.total } == 55)
    await replica.stop()
  }

  @Test("keep the schemas of their peers", arguments: ["0.8.0", "0.9.0", "0.10.0"])
  func schemas(_ version: String) async throws {
    let (folder, address) = (try await unpack("crashed", of: version, or: recordCrash), try reservedAddress())
    defer { folder.remove() }
    func lines() throws -> [Substring] {
      try String(contentsOfFile: folder.path + "/content/SCHEMAS", encoding: .utf8).split(separator: "\n")
    }
    let recorded = try lines()
    let replica = try await start(Released.self, in: folder.path + "/content", at: address)
    try await replica.ready()
    // The replica writes the file again, without the lines that it couldn't read.
    try await visit(address, from: folder)
    await replica.stop()
    let rewritten = try lines()
    #expect(recorded.count == 1 && rewritten.count == 2 && rewritten.first == recorded.first)
  }

  // MARK: - Tables, timers and an outbox

  private func startDepot(in folder: TemporaryDirectory, store: String, snapshotEntries: Int = 100_000)
    async throws -> CodableReplica<Depot>
  {
    var options = ReplicaOptions()
    (options.snapshotEntries, options.retainedEntries) = (snapshotEntries, 0)
    options.idempotencyKeyRetention = .seconds(600) ... .seconds(100 * 365 * 86_400)
    let path = folder.path + "/content"
    let replica = try await Replica.start(
      Depot(), at: try reservedAddress(), store: store == "database" ? .database(path) : .folder(path),
      options: options)
    try await replica.ready()
    return replica
  }

  private func wait(at replica: CodableReplica<Depot>, until isMet: @escaping @Sendable (Depot) -> Bool)
    async throws
  {
    while true {
      let isOver: Bool = try await replica.read { isMet($0) }
      if isOver { return }
      try await Task.sleep(for: .milliseconds(5))
    }
  }

  /// Delivers the first events of the outbox, and leaves the others in it.
  private func deliver(_ count: Int, at replica: CodableReplica<Depot>) async throws
    -> [Outbox<Depot.Notice>.Entry]
  {
    let left = try await replica.read { $0.notices.count } - count
    let received = Mutex<[Outbox<Depot.Notice>.Entry]>([])
    let worker = replica.deliver(\.notices, batchSize: count) { batch in
      guard received.withLock({ $0.isEmpty }) else { return try await Task.sleep(for: .seconds(3_600)) }
      received.withLock { $0 = batch }
    }
    let task = Task { try await worker.work() }
    defer { task.cancel() }
    try await wait(at: replica) { $0.notices.count == left }
    return received.withLock { $0 }
  }

  /// Books ten parcels, repeats one, withdraws one, lets a timer ship another, and delivers three events.
  private func work(from first: Int, withdrawing number: Int, at replica: CodableReplica<Depot>) async throws
  {
    for parcel in first..<first + 10 {
      _ = try await replica.propose(Depot.Book(number: parcel), idempotencyKey: "book \(parcel)")
    }
    await #expect(throws: Depot.Refusal.booked) { try await replica.propose(Depot.Book(number: first)) }
    #expect(try await replica.propose(Depot.Withdraw(number: number)))
    _ = try await replica.propose(Depot.Book(number: -first, isUrgent: true))
    try await wait(at: replica) { $0.parcels[-first] == nil }
    _ = try await deliver(3, at: replica)
  }

  /// Leaves one round of work in the stored state, and one that changes its rows only in the log.
  private func recordDepot(in folder: TemporaryDirectory, store: String) async throws {
    let first = try await startDepot(in: folder, store: store, snapshotEntries: 8)
    try await work(from: 1, withdrawing: 2, at: first)
    await first.stop()
    let second = try await startDepot(in: folder, store: store)
    try await work(from: 11, withdrawing: 3, at: second)
    await second.crash()
  }

  @Test(
    "keep their tables, timers and outbox, whichever store wrote them and whichever opens them",
    arguments: [("0.10.0", "folder"), ("0.10.0", "database")], ["folder", "database"])
  func tables(recorded: (version: String, store: String), store: String) async throws {
    let folder = try await unpack("tables-\(recorded.store)", of: recorded.version) {
      try await recordDepot(in: $0, store: recorded.store)
    }
    defer { folder.remove() }
    let numbers = [1] + Array(4...20)
    // The first start replays the log, and the second one finds what the first has stored.
    for _ in 0..<2 {
      let replica = try await startDepot(in: folder, store: store)
      // At level 12, a command that throws keeps its changes to fields that aren't tables.
      #expect(try await replica.read { $0.attempts } == 24)
      let rows = try await replica.read { $0.parcels.map { (number: $0.key, parcel: $0.value) } }
      #expect(rows.map(\.number) == numbers)
      #expect(rows.map(\.parcel.weights) == numbers.map { [Double($0) / 4] })
      #expect(rows.map(\.parcel.customer) == numbers.map(Depot.customer))
      #expect(rows.compactMap(\.parcel.note) == ["fragile"])
      let even = try await replica.read { $0.byCustomer.rows(where: \.customer, is: "zoë").map(\.key.parcel) }
      #expect(even == numbers.filter { $0.isMultiple(of: 2) })
      let timers = try await replica.read { $0.timers.map { $0.id } }
      #expect(timers == rows.reversed().map(\.parcel.timer))
      for (number, reply) in [(1, 1), (20, 22)] {
        let repeated = try await replica.propose(Depot.Book(number: number), idempotencyKey: "book \(number)")
        #expect(repeated == reply)
      }
      await replica.stop()
    }

    let replica = try await startDepot(in: folder, store: store)
    #expect(try await replica.propose(Depot.Withdraw(number: 1)))
    try await replica.propose(Depot.Hurry())
    try await wait(at: replica) { $0.timers.isEmpty }
    var texts = (7...10).map { "booked \($0)" }
    texts += ["withdrawn 2", "booked -1", "shipped -1"]
    texts += (11...20).map { "booked \($0)" }
    texts += ["withdrawn 3", "booked -11", "shipped -11", "withdrawn 1"]
    texts += (4...20).reversed().map { "shipped \($0)" }
    let entries = try await deliver(texts.count, at: replica)
    #expect(entries.map(\.event.text) == texts)
    #expect(entries.map(\.id.revision) == entries.map(\.event.revision))
    #expect(try await replica.read { $0.parcels.count + $0.byCustomer.count + $0.notices.count } == 0)
    await replica.stop()
  }
}
