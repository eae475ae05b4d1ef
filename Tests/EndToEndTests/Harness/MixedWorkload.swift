import Foundation
import Synchronization

@testable import RaftSmokeTests

/// Clients of both protocols that share keys. Through all nodes, they read, write, increment and run
/// transactions, and record what they see.
final class MixedWorkload: Sendable {
  typealias Operation = KeyedOperation

  /// The address of a node.
  struct Endpoint: Sendable {
    var host: UInt32 = 0x7F00_0001
    var port: UInt16
  }

  private struct State {
    var isStopping = false
    var acknowledged = 0
    var tornReads: [String] = []
  }

  private let nodes: [Endpoint]
  private let state = Mutex(State())

  init(_ nodes: [Endpoint]) { self.nodes = nodes }

  /// Pairs of keys that a read returned with different values, although clients only write them together.
  var tornReads: [String] { state.withLock { $0.tornReads } }

  /// Waits until `count` more changes are acknowledged.
  func awaitChanges(_ count: Int, within seconds: Double = 60) throws {
    let goal = state.withLock { $0.acknowledged } + count
    try eventually("\(count) more changes are acknowledged", within: seconds) {
      state.withLock { $0.acknowledged } >= goal ? () : nil
    }
  }

  func stop() { state.withLock { $0.isStopping = true } }

  /// Runs clients concurrently until ``stop()`` is called.
  func run(clients count: Int) async -> [Operation] {
    await withTaskGroup(of: [Operation].self) { group in
      for number in 0..<count { group.addTask { self.run(number) } }
      return await group.reduce(into: []) { $0 += $1 }
    }
  }

  /// Runs one client, which keeps a connection for each protocol and switches nodes now and then.
  private func run(_ number: Int) -> [Operation] {
    var history: [Operation] = []
    var random = SeededRandom(seed: UInt64(number))
    var node = number
    var client: Client?
    while !state.withLock({ $0.isStopping }) {
      guard let own = client ?? (try? Client(nodes[node % nodes.count], number)) else {
        node += 1
        usleep(1_000)
        continue
      }
      client = own
      let key = "\(Int.random(in: 0..<4, using: &random))"
      let value = "\(number)-\(history.count)"
      let (operations, isIntact) = own.perform(Int.random(in: 0..<16, using: &random), key, value)
      history += operations
      let changes = operations.count { operation in
        if case .acknowledged = operation.ending, case .read = operation.action { return false }
        if case .acknowledged = operation.ending { return true }
        return false
      }
      let torn = own.takeTornRead()
      state.withLock {
        $0.acknowledged += changes
        if let torn { $0.tornReads.append(torn) }
      }
      if !isIntact || Int.random(in: 0..<48, using: &random) == 0 {
        client = nil
        node += 1
      }
    }
    return history
  }

  /// Reads all keys through one node.
  func readAll(through node: Endpoint) throws -> [Operation] {
    let client = try Client(node, -1)
    let counters = try TypedCounter.all.map { counter in
      guard let operation = client.read(counter).0.first else {
        throw NeverHappened("\(node) answers a read of \(counter.key)")
      }
      return operation
    }
    return try counters
      + ["text", "count", "swap", "pair"].flatMap { kind in
        try (0..<4).map { number in
          let (operations, _) = client.read("\(kind)-\(number)", inPair: kind == "pair")
          guard let operation = operations.first else {
            throw NeverHappened("\(node) answers a read of \(kind)")
          }
          return operation
        }
      }
  }
}

/// A counter made of a data type's commands, so that one model can check the histories of all types.
struct TypedCounter {
  let key: String
  /// Commands whose last answer ends with the new count. `{new}` stands for a unique text.
  let increment: String
  let read: String

  static let all = [
    Self(key: "hash", increment: "HINCRBY hash f 1", read: "HGET hash f"),
    Self(key: "zset", increment: "ZINCRBY zset 1 m", read: "ZSCORE zset m"),
    Self(key: "list", increment: "RPUSH list x", read: "LLEN list"),
    Self(key: "set", increment: "MULTI;SADD set {new};SCARD set;EXEC", read: "SCARD set"),
    Self(key: "stream", increment: "XADD stream 0-* f v", read: "XLEN stream"),
    Self(key: "bits", increment: "BITFIELD bits INCRBY u32 0 1", read: "BITFIELD_RO bits GET u32 0"),
    Self(
      key: "script", increment: "EVAL return(redis.call('INCR',KEYS[1])) 1 script",
      read: "EVAL_RO return(redis.call('GET',KEYS[1])) 1 script"),
  ]

  /// The number at the end of an answer; nil if the key is absent.
  static func value(_ answer: String) -> String? {
    let digits = answer.split { !$0.isNumber }.last.map(String.init)
    return answer == "$-1\r\n" || digits == "0" ? nil : digits
  }
}

/// One client with a connection for each protocol.
private final class Client {
  typealias Operation = MixedWorkload.Operation

  private let resp: RedisSocket
  private let json: SocketClient
  private let number: Int
  private var tornRead: String?
  private var turn = 0

  init(_ node: MixedWorkload.Endpoint, _ number: Int) throws {
    resp = try RedisSocket(to: node.port, of: node.host, patience: 10)
    json = try SocketClient(to: node.port, of: node.host, patience: 10)
    self.number = number
  }

  func takeTornRead() -> String? {
    defer { tornRead = nil }
    return tornRead
  }

  /// Runs a random operation. Returns what the client saw, and whether its connections are still usable.
  func perform(_ choice: Int, _ key: String, _ value: String) -> ([Operation], isIntact: Bool) {
    switch choice {
    case 0, 1: change("text-\(key)", .write(value)) { try resp.ask("SET", "text-\(key)", value) }
    case 2: change("text-\(key)", .write(nil)) { try resp.ask("DEL", "text-\(key)") }
    case 3: putJSON("text-\(key)", value)
    case 4: read("text-\(key)", inPair: false)
    case 5: readJSON("text-\(key)")
    case 6, 7: increment("count-\(key)")
    case 8: readJSON("count-\(key)")
    case 9: swap("swap-\(key)", value)
    case 10:
      change("pair-\(key)", .write(value)) {
        try resp.ask("MULTI")
        try resp.ask("SET", "pair-\(key)-a", value)
        try resp.ask("SET", "pair-\(key)-b", value)
        return try resp.ask("EXEC")
      }
    case 12...14: increment(nextCounter())
    case 15: read(nextCounter())
    default: read("pair-\(key)", inPair: true)
    }
  }

  private func operation(_ key: String, _ action: Operation.Action) -> Operation {
    Operation(key: key, action: action, start: monotonicNanoseconds(), ending: .unknown, client: number)
  }

  /// Sends a change and interprets the response.
  private func change(
    _ key: String, _ action: Operation.Action, _ ask: () throws -> String
  ) -> ([Operation], isIntact: Bool) {
    var operation = operation(key, action)
    guard let answer = try? ask() else { return ([operation], false) }
    judge(answer, &operation)
    return ([operation], true)
  }

  private func judge(_ answer: String, _ operation: inout Operation) {
    if ["-LOADING", "-TRYAGAIN", "-EXECABORT"].contains(where: answer.hasPrefix) {
      operation.ending = .notExecuted
    } else if !answer.hasPrefix("-") {
      operation.ending = .acknowledged(at: monotonicNanoseconds())
    }
  }

  private func increment(_ key: String) -> ([Operation], isIntact: Bool) {
    var operation = operation(key, .increment(nil))
    guard let answer = try? resp.ask("INCR", key) else { return ([operation], false) }
    judge(answer, &operation)
    if answer.hasPrefix(":") { operation.action = .increment(String(answer.dropFirst().dropLast(1))) }
    return ([operation], true)
  }

  private func nextCounter() -> TypedCounter {
    turn += 1
    return TypedCounter.all[(number + turn) % TypedCounter.all.count]
  }

  private func increment(_ counter: TypedCounter) -> ([Operation], isIntact: Bool) {
    var operation = operation(counter.key, .increment(nil))
    let commands = counter.increment.replacing("{new}", with: "\(number)-\(operation.start)")
    guard let answer = try? commands.split(separator: ";").map(resp.ask(line:)).last else {
      return ([operation], false)
    }
    judge(answer, &operation)
    if case .acknowledged = operation.ending {
      operation.action = .increment(TypedCounter.value(answer) ?? "0")
    }
    return ([operation], true)
  }

  func read(_ counter: TypedCounter) -> ([Operation], isIntact: Bool) {
    var operation = operation(counter.key, .read(nil))
    guard let answer = try? resp.ask(line: counter.read) else { return ([], false) }
    guard !answer.hasPrefix("-") else { return ([], true) }
    (operation.ending, operation.action) = (
      .acknowledged(at: monotonicNanoseconds()), .read(TypedCounter.value(answer))
    )
    return ([operation], true)
  }

  private func putJSON(_ key: String, _ value: String) -> ([Operation], isIntact: Bool) {
    var operation = operation(key, .write(value))
    guard let answer = try? json.ask(Request.put(key, "\"\(value)\"")) else { return ([operation], false) }
    if answer.isSuccess {
      operation.ending = .acknowledged(at: monotonicNanoseconds())
    } else if answer.refusal?.isNotExecuted == true {
      operation.ending = .notExecuted
    }
    return ([operation], true)
  }

  private func readJSON(_ key: String) -> ([Operation], isIntact: Bool) {
    var operation = operation(key, .read(nil))
    guard let answer = try? json.ask(Request.get(key)) else { return ([], false) }
    guard answer.isSuccess else { return ([], true) }
    operation.ending = .acknowledged(at: monotonicNanoseconds())
    let text = answer.value ?? "null"
    operation.action = .read(text == "null" ? nil : text.filter { $0 != "\"" })
    return ([operation], true)
  }

  func read(_ key: String, inPair: Bool) -> ([Operation], isIntact: Bool) {
    var operation = operation(key, .read(nil))
    let answer = try? inPair ? resp.ask("MGET", "\(key)-a", "\(key)-b") : resp.ask("MGET", key)
    guard let answer else { return ([], false) }
    guard answer.hasPrefix("*") else { return ([], true) }
    operation.ending = .acknowledged(at: monotonicNanoseconds())
    let values = Self.values(answer)
    if inPair, Set(values).count > 1 { tornRead = "\(key): \(values)" }
    operation.action = .read(values.first ?? nil)
    return ([operation], true)
  }

  /// Replaces the current value in a transaction, which fails if another client was faster.
  private func swap(_ key: String, _ value: String) -> ([Operation], isIntact: Bool) {
    do {
      guard try resp.ask("WATCH", key) == "+OK\r\n" else { return ([], true) }
      let (reads, isIntact) = read(key, inPair: false)
      guard isIntact, let seen = reads.first, case .read(let old) = seen.action else {
        try resp.ask("UNWATCH")
        return (reads, isIntact)
      }
      var operation = operation(key, .replace(old, with: value))
      do {
        try resp.ask("MULTI")
        try resp.ask("SET", key, value)
        let answer = try resp.ask("EXEC")
        // The failure only shows that the key had changed.
        if answer == "*-1\r\n" { return (reads, true) }
        judge(answer, &operation)
        return (reads + [operation], true)
      } catch {
        return (reads + [operation], false)
      }
    } catch {
      return ([], false)
    }
  }

  /// The bulk strings in an array.
  private static func values(_ answer: String) -> [String?] {
    var values: [String?] = []
    var lines = answer.split(separator: "\r\n").dropFirst()
    while let line = lines.popFirst() {
      values.append(line == "$-1" ? nil : lines.popFirst().map(String.init))
    }
    return values
  }
}
