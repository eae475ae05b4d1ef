import RaftCore
import RaftJSON
import RaftKVMachine

/// The requests that a pipeline repeats.
package enum PipelineKind: String, CaseIterable, Sendable {
  case gets = "GET"
  case cachedReads = "CLIENT CACHING YES, MULTI, PTTL, GET, EXEC"
  case readingTransactions = "MULTI, PTTL, GET, EXEC"
  case transactions = "MULTI, INCR, SET, GET, EXEC"
  case watchedTransactions = "WATCH, GET, MULTI, SET, EXEC"
  case blockingPops = "RPUSH, BLPOP"
  case selectedReads = "SELECT, GET"
  case selectedWrites = "SELECT, INCR"
  case streamReads = "XREAD"
  case scripts = "EVAL"
  case mixedReads = "random reads"
  case mixed = "random commands"
  case putsAndGets = "put and get in JSON"
  case mixedJSON = "random requests in JSON"

  var isJSON: Bool { self == .putsAndGets || self == .mixedJSON }

  var onlyReads: Bool {
    [.gets, .cachedReads, .readingTransactions, .selectedReads, .streamReads, .mixedReads].contains(self)
  }
}

/// Writes the requests of a client that has its keys to itself. Each accepts only the reply that it would get if they ran
/// one after another.
final class PipelineRequestGenerator {
  private typealias Command = (words: [String], reply: Reply)

  private struct Database {
    var numbers: [String: Int64] = [:]
    var streamLength = 0
  }

  /// Whether the client has a cache, and therefore uses RESP3.
  let isTracking: Bool
  /// Whether a mix has BLPOP instead of CLIENT SETNAME. Other clients see a name, so it must wait for an earlier BLPOP.
  private let mayBlock: Bool
  private let kind: PipelineKind
  private let prefix: String
  private var random: RandomSource
  private var databases = [Database](repeating: Database(), count: 3)
  private var selected = 0

  /// - Parameter prefix: The beginning of all keys.
  init(_ kind: PipelineKind, prefix: String, random: RandomSource) {
    var random = random
    isTracking = kind == .cachedReads || [.mixed, .mixedReads].contains(kind) && random.oneIn(2)
    mayBlock = kind == .mixed && random.oneIn(2)
    (self.kind, self.prefix, self.random) = (kind, prefix, random)
  }

  /// Returns the requests that set up the connection, and write something to read.
  func prelude() -> [SimulatedRequest] {
    if kind.isJSON { return [putJSON(anyKey())] }
    let commands = [2, 1, 0].flatMap { [select($0), set(), set(), set(), append(), append()] }
    guard isTracking else { return commands.map(request) }
    let hello = SimulatedRequest(form: .redis(["HELLO", "3"])) { $0.items != nil }
    return [hello, request((["CLIENT", "TRACKING", "ON", "OPTIN"], .ok))] + commands.map(request)
  }

  /// Returns one repetition.
  func next() -> [SimulatedRequest] {
    let commands: [Command]
    switch kind {
    case .gets: commands = [get()]
    case .cachedReads, .readingTransactions: commands = readWithLifetime()
    case .transactions: commands = transaction([increment(), set(), get()])
    case .watchedTransactions: commands = watchedTransaction()
    case .blockingPops: commands = pushAndPop()
    case .selectedReads: commands = [select(random.draw(0...2)), get()]
    case .selectedWrites: commands = [select(random.draw(0...2)), increment()]
    case .streamReads: commands = [readStream()]
    case .scripts: commands = [script(increment())]
    case .mixedReads: commands = anyRead()
    case .mixed: commands = random.oneIn(2) ? anyRead() : anyWrite()
    case .putsAndGets:
      let key = anyKey()
      return [putJSON(key), getJSON(key)]
    case .mixedJSON: return [anyJSON()]
    }
    return commands.map(request)
  }

  private var data: Database {
    get { databases[selected] }
    set { databases[selected] = newValue }
  }

  private func anyKey() -> String { "\(prefix):\(random.draw(1...4))" }

  private func bulk(_ text: String) -> Reply { .bulk(Bytes(text.utf8)) }

  // MARK: - The Redis protocol

  private func request(_ command: Command) -> SimulatedRequest {
    SimulatedRequest(form: .redis(command.words)) { answer in
      if case .error(let code) = command.reply { return answer.isError(code) }
      return answer == .reply(command.reply)
    }
  }

  private func anyRead() -> [Command] {
    let text = "\(random.next())"
    switch random.draw(1...10) {
    case 1: return [select(random.draw(0...2))]
    case 2: return [readStream()]
    case 3: return readWithLifetime()
    case 4: return transaction((0..<random.draw(0...3)).map { _ in random.oneIn(3) ? readStream() : get() })
    case 5: return [(["ECHO", text], bulk(text)), (["PING"], .status("PONG"))]
    case 6 where !mayBlock:
      return [(["CLIENT", "SETNAME", text], .ok), (["CLIENT", "GETNAME"], bulk(text))]
    case 7: return [(["MULTI"], .ok), (["INCR", anyKey()], .status("QUEUED")), (["DISCARD"], .ok)]
    case 8: return [random.oneIn(2) ? (["GET"], .error("ERR")) : (["GET", prefix], .error("WRONGTYPE"))]
    default: return [get()]
    }
  }

  private func anyWrite() -> [Command] {
    switch random.draw(1...10) {
    case 1: return [append()]
    case 2: return [script(anyOnKey())]
    case 3: return [(["PUBLISH", prefix, "news"], .integer(0))]
    case 4: return [(["INCR", prefix], .error("WRONGTYPE"))]
    case 5, 6: return transaction((0...random.draw(0...3)).map { _ in anyOnKey() })
    case 7: return watchedTransaction()
    case 8 where mayBlock: return pushAndPop()
    default: return [anyOnKey()]
    }
  }

  private func anyOnKey() -> Command {
    switch random.draw(1...4) {
    case 1: set()
    case 2: increment()
    case 3: delete()
    default: get()
    }
  }

  private func select(_ database: Int) -> Command {
    selected = database
    return (["SELECT", "\(database)"], .ok)
  }

  private func get() -> Command {
    let key = anyKey()
    return (["GET", key], data.numbers[key].map { bulk("\($0)") } ?? .null)
  }

  private func set() -> Command {
    let key = anyKey()
    return (["SET", key, "\(replace(key))"], .ok)
  }

  private func replace(_ key: String) -> Int64 {
    let number = Int64(random.draw(1...1_000_000))
    data.numbers[key] = number
    return number
  }

  private func increment() -> Command {
    let key = anyKey()
    data.numbers[key, default: 0] += 1
    return (["INCR", key], .integer(data.numbers[key, default: 0]))
  }

  private func delete() -> Command {
    let key = anyKey()
    return (["DEL", key], .integer(data.numbers.removeValue(forKey: key) == nil ? 0 : 1))
  }

  private func append() -> Command {
    data.streamLength += 1
    let id = "\(data.streamLength)-0"
    return (["XADD", prefix, id, "in", "\(selected)"], bulk(id))
  }

  /// Returns a read of the stream's last entry, or of what follows it.
  private func readStream() -> Command {
    let last = data.streamLength
    if random.oneIn(3) { return (["XREAD", "STREAMS", prefix, "\(last)"], .null) }
    let entry = Reply.array([bulk("\(last)-0"), .array([bulk("in"), bulk("\(selected)")])])
    let stream = Reply.array([bulk(prefix), .array([entry])])
    return (["XREAD", "STREAMS", prefix, "\(last - 1)"], isTracking ? stream : .array([stream]))
  }

  private func script(_ command: Command) -> Command {
    let words = ["EVAL", "return redis.call('\(command.words[0])', KEYS[1], unpack(ARGV))", "1"]
    return (words + command.words.dropFirst(), command.reply)
  }

  private func transaction(_ commands: [Command]) -> [Command] {
    var all: [Command] = [(["MULTI"], .ok)]
    for command in commands { all.append((command.words, .status("QUEUED"))) }
    all.append((["EXEC"], .array(commands.map(\.reply))))
    return all
  }

  private func watchedTransaction() -> [Command] {
    let read = get()
    let watch: Command = (["WATCH", read.words[1]], .ok)
    return [watch, read] + transaction([set()])
  }

  private func pushAndPop() -> [Command] {
    let (list, text) = ("\(prefix):list", "\(random.next())")
    return [
      (["RPUSH", list, text], .integer(1)), (["BLPOP", list, "0"], .array([bulk(list), bulk(text)])),
    ]
  }

  private func readWithLifetime() -> [Command] {
    let read = get()
    var commands = transaction([(["PTTL", read.words[1]], .integer(read.reply == .null ? -2 : -1)), read])
    if isTracking { commands.insert((["CLIENT", "CACHING", "YES"], .ok), at: 0) }
    return commands
  }

  // MARK: - JSON

  private func anyJSON() -> SimulatedRequest {
    selected = random.draw(0...1)
    switch random.draw(1...6) {
    case 1, 2: return putJSON(anyKey())
    case 3: return json("delete", delete().words[1], expecting: .ok, SimulatedClient.done)
    case 4:
      let (words, reply) = increment()
      return json("incr", words[1], expecting: reply) { $0["value"]?.integer(Int64.self).map(Reply.integer) }
    default: return getJSON(anyKey())
    }
  }

  private func putJSON(_ key: String) -> SimulatedRequest {
    json("put", key, more: #","value":\#(replace(key))"#, expecting: .ok, SimulatedClient.done)
  }

  private func getJSON(_ key: String) -> SimulatedRequest {
    json("get", key, expecting: data.numbers[key].map(Reply.integer) ?? .null) { object in
      guard let value = object["data"]?["value"] else { return nil }
      return value == .null ? .null : value.integer(Int64.self).map(Reply.integer)
    }
  }

  private func json(
    _ type: String, _ key: String, more: String = "", expecting reply: Reply,
    _ convert: @escaping (JSONValue) -> Reply?
  ) -> SimulatedRequest {
    let fields = #""namespace":"n\#(selected)","key":"\#(key)"\#(more)"#
    return SimulatedRequest(form: .json(type, fields: fields, convert)) { $0 == .reply(reply) }
  }
}
