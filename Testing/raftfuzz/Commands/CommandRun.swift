import RaftCore
import RaftKV
import RaftServer

/// A block of log entries. Each is made of input that clients or other nodes can send.
struct CommandRun {
  private static let namespace = Bytes("default".utf8)

  let place: String
  var random: FuzzRandom
  var twins = Twins()
  /// The names of the commands that have run without an error.
  private(set) var succeeded: Set<Bytes> = []
  /// The latest answer to DUMP.
  private var dump: Bytes?

  init(place: String, random: FuzzRandom) {
    self.place = place
    self.random = random
  }

  /// Runs one entry.
  mutating func step(_ number: Int) throws(FuzzFailure) {
    switch random.below(10) {
    case 0...4: try transaction(number)
    case 5: try read(number)
    case 6...8: try request(number)
    default: try forward(number)
    }
  }

  private mutating func calls() -> [[Bytes]] {
    if let dump, random.isOne(in: 50) { return [restoration(of: dump)] }
    let command = CommandMaker.command(CommandMaker.data, &random)
    // Put a lot of work into one entry, which is limited to 2 MiB.
    if random.isOne(in: 30) {
      let bytes = command.reduce(16) { $0 + $1.count + 4 }
      return Array(repeating: command, count: 1 + random.below(min(10_000, (2 << 20) / bytes)))
    }
    return [command] + (0..<random.below(4)).map { _ in CommandMaker.command(CommandMaker.data, &random) }
  }

  private mutating func transaction(_ number: Int) throws(FuzzFailure) {
    let calls = calls()
    LastWords.note("\(place) entry \(number), \(calls.count) commands:", Array(calls.prefix(20).joined()))
    let watched = random.isOne(in: 10) ? [WatchedKey(namespace: Self.namespace, key: [97], version: 3)] : []
    let outcome = try twins.apply(
      .run(calls.map { KeyValueCall(namespace: Self.namespace, arguments: $0) }, watched: watched))
    guard case .replies(let replies) = outcome else { return }
    for (call, reply) in zip(calls, replies).prefix(4) {
      if case .error = reply { continue }
      succeeded.insert(call[0])
      if call[0].elementsEqual("dump".utf8), case .bulk(let bytes) = reply { dump = bytes }
    }
  }

  /// Returns a RESTORE of a dump that may be damaged, but has the right checksum.
  private mutating func restoration(of dump: Bytes) -> [Bytes] {
    var bytes = Bytes(dump.dropLast(8))
    if random.isOne(in: 4) { bytes[bytes[0] < 32 ? 0 : 3] = UInt8(random.below(28)) }
    for _ in 0..<random.below(3) {
      bytes[random.below(bytes.count)] = random.element(of: [0, 1, 2, 0x7F, 0xFF]) ?? 0
    }
    return [
      Bytes("restore".utf8), CommandMaker.key(&random), [0x30], DumpCommands.sealed(dump: bytes),
      Bytes("REPLACE".utf8),
    ]
  }

  private mutating func read(_ number: Int) throws(FuzzFailure) {
    let calls = calls()
    LastWords.note("\(place) entry \(number), \(calls.count) reads:", Array(calls.prefix(20).joined()))
    _ = try twins.read(.run(calls.map { KeyValueCall(namespace: Self.namespace, arguments: $0) }))
  }

  private mutating func request(_ number: Int) throws(FuzzFailure) {
    let request = RequestMaker.request(&random)
    LastWords.note("\(place) entry \(number), request:", [request])
    var connection = JSONConnection()
    connection.received(request + [0x0A], at: 0)
    while let (number, operation) = connection.nextOperation() {
      switch operation {
      case .write(let command), .writeOnce(let command, _):
        connection.answer(number, with: .written(.success(try twins.apply(command))))
      case .read(let query), .readStale(let query):
        connection.answer(number, with: .read(.success(try twins.read(query))))
      default: return
      }
    }
    var output = connection.takeOutput(unsentBytes: 0, at: 0)
    guard output.popLast() == 0x0A else { throw FuzzFailure(reason: "the answer is no line") }
    var parser = JSONParser(limits: JSONLimits(bytesMax: .max, nestingMax: .max, membersMax: .max))
    guard (try? parser.parse(output)) == output.count, parser.isComplete else {
      throw FuzzFailure(reason: "the answer is no JSON: \(Corpus.escaped(Bytes(output.prefix(500))))")
    }
  }

  /// Applies an entry that no client can send, but another node can.
  private mutating func forward(_ number: Int) throws(FuzzFailure) {
    let (key, text) = (CommandMaker.key(&random), CommandMaker.argument(&random))
    LastWords.note("\(place) entry \(number), forwarded:", [key, text])
    let value = random.isOne(in: 2) ? [0x22] + text + (random.isOne(in: 2) ? [0x22] : []) : text
    var condition = KeyCondition()
    if random.isOne(in: 3) { condition.value = value }
    let actions: [KeyChange.Action] = [
      .put(value, milliseconds: random.isOne(in: 2) ? nil : .max), .delete, .add(.max), .add(.min),
    ]
    _ = try twins.apply(
      random.isOne(in: 2)
        ? .put(namespace: Self.namespace, key: key, value: value)
        : .change(
          (0...random.below(3)).map { _ in
            KeyChange(
              namespace: Self.namespace, key: key, action: random.element(of: actions) ?? .delete,
              condition: condition)
          }))
  }
}
