import RaftCore

/// The options IDMP and IDMPAUTO of XADD, with which a producer can send a message again without adding it twice.
struct IdempotentMessage {
  /// The positions of the producer, and of the message's own name unless it follows from the fields.
  private var positions: (producer: Int, message: Int?)?
  /// Whether the request has the option REPLAYED, with which an import passes on what its source has done.
  private(set) var isReplayed = false

  var isGiven: Bool { positions != nil }

  /// Parses the option at `index`, and advances it. Returns false if there is none.
  mutating func take(_ call: CommandCall, _ index: inout Int) throws(CommandError) -> Bool {
    guard call.rules.followsRedis88 else { return false }
    let word = call.option(index)
    if word == "REPLAYED", isGiven {
      (isReplayed, index) = (true, index + 1)
      return true
    }
    let length = word == "IDMP" ? 3 : 2
    guard word == "IDMP" || word == "IDMPAUTO", index + length <= call.count else { return false }
    guard !isGiven else { throw CommandError("ERR syntax error, IDMP/IDMPAUTO specified multiple times") }
    for offset in 1..<length where call.arguments.length(of: index + offset) == 0 {
      throw CommandError(
        "ERR syntax error, \(word) requires a non-empty \(offset == 1 ? "producer" : "idempotent") ID")
    }
    (positions, index) = ((index + 1, word == "IDMP" ? index + 2 : nil), index + length)
    return true
  }

  func check(hasID: Bool) throws(CommandError) {
    guard isGiven, hasID, !isReplayed else { return }
    throw CommandError("ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs")
  }

  /// Returns what identifies the message; nil without these options.
  func name(_ call: CommandCall, fieldsFrom first: Int, _ meter: inout WorkMeter) throws(CommandError)
    -> StreamProducerHistory.Name?
  {
    guard let (producer, message) = positions else { return nil }
    if let message { return (call[producer], call[message]) }
    // This is the digest of Redis, so that a message is still recognized after an import. The order of the fields doesn't count.
    var (sum, parity): (XXH3.Wide, XXH3.Wide) = ((0, 0), (0, 0))
    for index in stride(from: first, to: call.count, by: 2) {
      var pair = call[index]
      pair.append(littleEndian: UInt64(pair.count))
      pair += call.arguments.slice(index + 1)
      try meter.charge(4 * WorkMeter.wordUnits + 2 * pair.count)
      let hash = XXH3.wideHash(pair)
      sum = (sum.high &+ hash.high, sum.low &+ hash.low)
      parity = (parity.high ^ hash.high, parity.low ^ hash.low)
    }
    var digest = Bytes()
    digest.append(littleEndian: sum.low ^ XXH3.rotated(parity.high, by: 1))
    digest.append(littleEndian: sum.high ^ XXH3.rotated(parity.low, by: 1))
    return (call[producer], digest)
  }
}

/// The commands that change a ``StreamProducerHistory`` directly.
enum StreamProducerCommands {
  static let all: [CommandInfo] = [
    CommandInfo("xcfgset", -2, "write fast @stream", keys: .one, run: configure),
    CommandInfo("xidmprecord", 5, "write denyoom fast @stream", keys: .one, run: record),
  ]

  private static func configure(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    guard let stream = try StreamCommands.stream(call.key, call, &store) else { throw .noSuchKey }
    guard call.count > 2 else { throw CommandError("ERR At least one parameter must be specified") }
    var (seconds, countMax): (UInt64?, UInt64?)
    for index in stride(from: 2, to: call.count, by: 2) {
      func read(_ value: inout UInt64?, upTo highest: UInt64, _ unit: String) throws(CommandError) {
        guard value == nil else { throw CommandError("ERR \(call.option(index)) specified multiple times") }
        value = UInt64(clamping: try call.integer(index + 1))
        guard (1...highest).contains(value ?? 0) else {
          throw CommandError("ERR \(call.option(index)) must be between 1 and \(highest) \(unit)")
        }
      }
      switch call.option(index) {
      case "IDMP-DURATION" where index + 1 < call.count:
        try read(&seconds, upTo: StreamProducerSummary.highestSeconds, "seconds")
      case "IDMP-MAXSIZE" where index + 1 < call.count:
        try read(&countMax, upTo: StreamProducerSummary.highestCount, "entries")
      default: throw .syntax
      }
    }
    var history = try StreamProducerHistory(of: stream, &store)
    if try history.configure(seconds: seconds, countMax: countMax, &store) { try stream.save(&store) }
    return .ok
  }

  private static func record(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let (id, name) = (try StreamID(call.arguments.slice(4)), (producer: call[2], message: call[3]))
    guard !name.producer.isEmpty else { throw CommandError("ERR producer ID must be non-empty") }
    guard !name.message.isEmpty else { throw CommandError("ERR idempotent ID must be non-empty") }
    guard let stream = try StreamCommands.stream(call.key, call, &store) else { throw .noSuchKey }
    guard try stream.entry(id, &store) != nil else { throw CommandError("ERR No such message in stream") }
    var history = try StreamProducerHistory(of: stream, &store)
    if let known = try history.id(of: name, &store) {
      guard known == id else {
        throw CommandError("ERR IID already exists for this producer with a different stream ID")
      }
      return .ok
    }
    try history.add(name, as: id, &store)
    try stream.save(&store)
    return .ok
  }
}
