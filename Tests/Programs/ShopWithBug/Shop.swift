import Foundation
import RaftCore
import RaftServer
import Synchronization

/// One replica of a shop, for `test_changed_apply.py` and `test_crashed_commands.py`. The targets ShopWithBug and ShopWithFix share this file.
///
/// Its arguments are the kind of state machine, the directory or `memory`, the code of an accepted replay or `-`, its address,
/// and those of all replicas. It answers each line of its input: `orders`, `replace ADDRESS`, or `CUSTOMER COUNT [KEY]`.
/// At their end, it stops cleanly. The kind `client` is no replica; see ``ShopClient``.
@main
enum Shop {
  static func main() async throws {
    let arguments = Array(CommandLine.arguments.dropFirst())
    let store: ReplicaStore = arguments[1] == "memory" ? .memory() : .folder(arguments[1])
    let (address, peers) = (arguments[3], Array(arguments[4...]))
    var options = ReplicaOptions()
    (options.electionMilliseconds, options.settleMilliseconds) = (1_000, 0)
    options.servesOperators = true
    if arguments[2] != "-" { options.acceptedReplay = arguments[2] }
    switch arguments[0] {
    case "client": try await ShopClient.serve(peers)
    case "timed":
      options.servesClients = true
      let replica = try await Replica.start(
        TimedStock(), at: address, peers: peers, store: store, options: options)
      let orders: @Sendable () async throws -> [String] = { try await replica.read { $0.stock.customers } }
      await serve(replica, orders: orders) {
        try await replica.propose(TimedOrder(order: $0), idempotencyKey: $1)
      }
    case "typed":
      let replica = try await Replica.start(
        Stock(), at: address, peers: peers, store: store, options: options)
      let orders: @Sendable () async throws -> [String] = { try await replica.read { $0.customers } }
      await serve(replica, orders: orders) {
        try await replica.propose($0, idempotencyKey: $1).number
      }
    case "plain":
      try await serve(Replica.start(PlainStock(), at: address, peers: peers, store: store, options: options))
    default:
      let machine = DurableMachine { try FileStock(in: $0) }
      try await serve(Replica.start(machine, at: address, peers: peers, store: store, options: options))
    }
  }

  private static func serve<Machine>(_ replica: Replica<Machine>) async
  where
    Machine.Command == Order, Machine.Outcome == Receipt, Machine.Query == Void, Machine.Answer == [String]
  {
    let orders: @Sendable () async throws -> [String] = { try await replica.read(()) }
    await serve(replica, orders: orders) {
      try await replica.propose($0, idempotencyKey: $1).number
    }
  }

  private static func serve<Machine>(
    _ replica: Replica<Machine>, orders: @Sendable () async throws -> [String],
    place: @Sendable (Order, String?) async throws -> UInt64
  ) async {
    let events = Task { for await event in replica.events { say("event: \(event)") } }
    let notices = Task { for await notice in replica.checkNotices { say("notice: \(notice)") } }
    if (try? await replica.ready()) != nil {
      say("ready")
      for await words in lines() {
        do {
          if words == ["orders"] {
            say("reply: \(try await orders().joined(separator: " "))")
          } else if words[0] == "replace" {
            let member = await replica.status().members.first { $0.address == words[1] }
            if let member { try await replica.replaceMember(member.id, at: member.address) }
            say("reply: done")
          } else {
            let order = Order(customer: words[0], count: UInt64(words[1]) ?? 0)
            say("reply: \(try await place(order, words.dropFirst(2).first))")
          }
        } catch {
          say("reply: \(error)")
        }
      }
    }
    await replica.stop()
    _ = await (events.value, notices.value)
  }

  static func lines() -> AsyncStream<[String]> {
    AsyncStream { lines in
      Thread.detachNewThread {
        while let line = readLine() { lines.yield(line.split(separator: " ").map(String.init)) }
        lines.finish()
      }
    }
  }

  static func say(_ line: String) { FileHandle.standardOutput.write(Data((line + "\n").utf8)) }
}

private func list(_ text: String) -> [String] { text.split(separator: ",").map(String.init) }

struct Order: TypedCommand, ByteCodable {
  static let name = "order"
  private static let process = UUID().uuidString
  let customer: String
  let count: UInt64

  func apply(to stock: inout Stock, at context: ApplyContext) -> Receipt {
    var receipt = Receipt(gifts: Array(Set((1...9).map { "gift \($0)" })))
    // The replica's own address.
    receipt.gifts.append(ProcessInfo.processInfo.arguments[4])
    if customer == "process" { receipt.gifts.append(Self.process) }
    precondition(isFixed || count > 0, "an order has an item")
    // The price of a huge order overflows.
    if !isFixed, count * 100 > 100_000 { receipt.gifts.append("discount") }
    guard count > 0, isFixed ? count <= stock.left : count < stock.left else {
      receipt.refusal = Refusal(line: isFixed ? 201 : 185)
      return receipt
    }
    stock.left -= count
    stock.customers.append(customer)
    (receipt.number, receipt.left) = (UInt64(stock.customers.count), isFixed ? stock.left : nil)
    return receipt
  }

  func encode(into writer: inout ByteWriter) {
    customer.encode(into: &writer)
    writer.write(count)
  }
}

extension Order {
  init(from reader: inout ByteReader) throws(MalformedBytes) {
    self.init(customer: try String(from: &reader), count: try reader.readUInt64())
  }
}

struct Refusal: Error, Codable {
  let line: Int
}

struct Receipt: Codable, ByteCodable {
  typealias CodingKeys = ReceiptFields

  /// The number of the order; 0 if it was refused.
  var number: UInt64 = 0
  /// They are in another order in each process.
  var gifts: [String]
  var left: UInt64?
  var refusal: Refusal?

  func encode(into writer: inout ByteWriter) {
    writer.write(number)
    writer.write(gifts.joined(separator: ","))
    if let left { writer.write(left) }
  }
}

extension Receipt {
  init(from reader: inout ByteReader) throws(MalformedBytes) {
    self.init(number: try reader.readUInt64(), gifts: list(try reader.readString()))
    if reader.remaining > 0 { left = try reader.readUInt64() }
  }
}

struct Stock: TypedStateMachine {
  static let commands: [any TypedCommand<Stock>.Type] = [Order.self]
  var left: UInt64 = 10
  var customers: [String] = []
}

struct PlainStock: StateMachine {
  private var stock = Stock()

  mutating func apply(_ order: Order, at context: ApplyContext) -> Receipt {
    order.apply(to: &stock, at: context)
  }

  func read(_ query: Void) -> [String] { stock.customers }

  func snapshot(into writer: inout SnapshotWriter) {
    writer.write(stock.left)
    writer.write(stock.customers.joined(separator: ","))
  }

  mutating func restore(from reader: inout SnapshotReader) throws(MalformedBytes) {
    stock = Stock(left: try reader.read(), customers: list(try reader.read()))
  }
}

/// It writes its file only when it must sync, so a killed process loses as much as a power failure may.
final class FileStock: DurableStateMachine {
  private struct Contents: Codable {
    var stock = Stock()
    var records: [Bytes: Bytes] = [:]
  }

  private let file: URL
  private let contents: Mutex<(open: Contents, committed: Contents)>

  init(in directory: String) throws {
    file = URL(filePath: directory + "/stock.json")
    let stored = try (try? Data(contentsOf: file)).map { try JSONDecoder().decode(Contents.self, from: $0) }
    contents = Mutex((stored ?? Contents(), stored ?? Contents()))
    try sync()
  }

  private var committed: Contents { contents.withLock { $0.committed } }

  func records() -> [(key: Bytes, value: Bytes)] { Array(committed.records) }
  func begin() {}
  func setRecord(_ value: Bytes?, for key: Bytes) { contents.withLock { $0.open.records[key] = value } }
  func commit() { contents.withLock { $0.committed = $0.open } }
  func sync() throws { try JSONEncoder().encode(committed).write(to: file, options: .atomic) }
  func read(_ query: Void) -> [String] { committed.stock.customers }

  func apply(_ order: Order, at context: ApplyContext) -> Receipt {
    contents.withLock { order.apply(to: &$0.open.stock, at: context) }
  }

  func freeze() -> @Sendable ((Bytes) throws -> Void) throws -> Void {
    { [stock = committed.stock] write in
      try write(stock.left.encoded())
      try write(stock.customers.joined(separator: ",").encoded())
    }
  }

  func restore(from next: () throws -> Bytes?) throws {
    let stock = try Stock(
      left: UInt64(decoding: next() ?? []), customers: list(String(decoding: next() ?? [])))
    contents.withLock { $0.open.stock = stock }
  }
}
