import RaftCore
import RaftScript

import struct RaftSystem.ByteArrayBuilder

/// The functions of the `redis` table, which scripts use to run commands.
enum RedisLuaAPI {
  /// The version of Redis that scripts see in the third edition. They may store it, so another one needs a new level.
  private static let version = "7.4.0"
  private static let newestVersion = "8.8.0"

  private static let first = LuaLibrary(.first, adding: [("redis", table(version: "7.0.15", 0x070000))])
  private static let second = LuaLibrary(.second, adding: [("redis", table(version: "7.0.15", 0x070000))])
  private static let third = {
    let shared = table(version: version, 0x070400)
    return LuaLibrary(.third, adding: [("redis", shared), ("server", shared)])
  }()
  private static let withClock = libraryWithClock(.third, version: version, 0x070400)
  private static let newest = libraryWithClock(.fourth, version: newestVersion, 0x080800)

  private static func libraryWithClock(_ edition: LuaLibrary.BehaviorVersion, version: String, _ number: Int)
    -> LuaLibrary
  {
    let shared = table(version: version, number)
    return LuaLibrary(
      edition,
      adding: [
        ("redis", shared), ("server", shared), ("os", LuaLibrary.table([.init("clock", clock)])),
      ])
  }

  static func shared(by rules: Rules) -> LuaLibrary {
    if rules.followsRedis74 { return rules.followsRedis88 ? newest : withClock }
    return rules.runsThirdEdition ? third : rules.runsSecondEdition ? second : first
  }

  /// Answers INFO in a script, with the facts that are the same on all replicas.
  static func info(_ words: Words, by rules: Rules) -> Reply {
    let version = rules.followsRedis88 ? newestVersion : version
    let sections = ["SERVER", "DEFAULT", "ALL", "EVERYTHING"]
    guard words.count == 1 || words.count == 2 && sections.contains(words.slice(1).keyword.uppercased())
    else {
      return .error(
        "ERR a script can only ask for INFO server, because the other sections differ between nodes")
    }
    return .verbatim(
      format: "txt", text: Bytes("# Server\r\nredis_version:\(version)\r\narch_bits:64\r\n".utf8))
  }

  private static func table(version: String, _ versionNumber: Int) -> LuaTable {
    let table = LuaLibrary.table([
      .init("acl_check_cmd", checkPermissions), .init("breakpoint", breakpoint), .init("call", call),
      .init("debug", nothing),
      .init("error_reply", errorReply),
      .init("log", log), .init("pcall", protectedCall), .init("register_function", register),
      .init("replicate_commands", yes), .init("set_repl", setReplication),
      .init("setresp", setVersion), .init("sha1hex", digest), .init("status_reply", statusReply),
    ])
    let numbers: KeyValuePairs = [
      "LOG_DEBUG": 0, "LOG_VERBOSE": 1, "LOG_NOTICE": 2, "LOG_WARNING": 3, "REPL_NONE": 0, "REPL_AOF": 1,
      "REPL_SLAVE": 2, "REPL_REPLICA": 2, "REPL_ALL": 3, "REDIS_VERSION_NUM": versionNumber,
    ]
    for (name, number) in Array(numbers).sorted(by: { $0.key < $1.key }) {
      table[name] = .number(Double(number))
    }
    table["REDIS_VERSION"] = .text(version)
    return table
  }

  /// Only checks its argument. All replicas run the script, so there is no replication mode to choose.
  private static func setReplication(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults
  {
    guard run.rules.followsRedis74 else { return .none }
    guard arguments.count == 1 else { throw run.failure("redis.set_repl() requires one argument.") }
    if case .number(let mode) = arguments[0], !(0...3).contains(LuaNumber.integer(mode)) {
      throw run.failure("Invalid replication flags.")
    }
    return .none
  }

  /// Reports that no debugger is attached.
  private static func breakpoint(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    run.rules.followsRedis74 ? run.results(.boolean(false)) : .none
  }

  private static func nothing(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    .none
  }
  private static func yes(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    run.results(.boolean(true))
  }

  // MARK: - Commands

  private static func call(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let reply = try perform(run, arguments)
    let value = try run.value(of: reply.0, version: reply.version)
    if case .error = reply.0 { throw .thrown(value) }
    return run.results(value)
  }

  /// Returns whether the script's user has the permission to run a command.
  private static func checkPermissions(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError)
    -> LuaResults
  {
    for case .number(let number) in arguments { try run.charge(LuaNumber.units(number)) }
    let texts: [Bytes] = arguments.map { $0.bytes ?? [] }
    for text in texts { try run.charge(WorkMeter.wordUnits + text.count) }
    let words = Words(texts)
    guard !words.isEmpty, let host = run.host as? ScriptHost, let info = host.command(of: words) else {
      throw run.failure("Invalid command passed to redis.acl_check_cmd()")
    }
    return run.results(.boolean(host.mayRun(words, info, run)))
  }

  private static func protectedCall(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let reply = try perform(run, arguments)
    return run.results(try run.value(of: reply.0, version: reply.version))
  }

  private static func perform(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> (
    Reply, version: Int
  ) {
    guard let host = run.host as? ScriptHost else { return (.null, 2) }
    guard !arguments.isEmpty else {
      return (.error("ERR Please specify at least one argument for this redis lib call"), 2)
    }
    guard let words = try words(of: arguments, by: host.rules, run) else {
      return (.error("ERR Lua redis lib command arguments must be strings or integers"), 2)
    }
    return (try host.perform(words, run), host.version)
  }

  /// Returns the words of a command, or nil if an argument is neither a string nor a number.
  private static func words(of arguments: LuaArguments, by rules: Rules, _ run: LuaRun) throws(LuaError)
    -> Words?
  {
    var (stringBytes, numberCount) = (0, 0)
    for argument in arguments {
      switch argument {
      case .string(let bytes): stringBytes += bytes.count
      case .number(let number):
        try run.charge(LuaNumber.units(number))
        numberCount += 1
      default: return nil
      }
    }
    try run.charge(stringBytes)
    let knownBytes = 4 * arguments.count + stringBytes
    // The words are freed after the call, so they only have to fit. A call can name one long string thousands of times.
    if knownBytes > run.bytesLeft { try run.allocate(knownBytes) }
    if knownBytes >= LuaRun.announcedBytesMin { try run.announce(temporaryBytes: knownBytes) }
    let bytes = Bytes(upTo: knownBytes + ScoreText.bytesMax * numberCount) { filler in
      for place in arguments.indices {
        switch arguments[place] {
        case .string(let word): append(word, to: &filler)
        case .number(let number):
          // Commands that expect an integer would reject -0.
          append(ScoreText.bytes(number == 0 && rules.followsRedis74 ? 0 : number, by: rules), to: &filler)
        default: break
        }
      }
    }
    try run.charge(bytes.count - knownBytes)
    return Words(bytes[...], count: arguments.count)
  }

  @inline(__always) private static func append(_ word: Bytes, to filler: inout ByteArrayBuilder) {
    filler.append(littleEndian: UInt32(word.count))
    filler.append(word)
  }

  private static func setVersion(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    guard arguments.count == 1 || run.isFirstEdition else {
      throw run.failure("redis.setresp() requires one argument.")
    }
    let version = try run.number(arguments, 0)
    guard version == 2 || version == 3 else {
      throw run.failure("RESP version must be 2 or 3.")
    }
    (run.host as? ScriptHost)?.version = Int(version)
    return .none
  }

  // MARK: - Functions

  private static let fields = (
    name: LuaValue.text("function_name"), body: LuaValue.text("callback"), flags: LuaValue.text("flags")
  )

  /// Registers a function. The arguments are its name and the function itself, or a table with both and the
  /// flags.
  private static func register(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    var (name, body, flags): (LuaValue, LuaValue, [Bytes]) = (.nil, .nil, [])
    if arguments.count == 2 {
      (name, body) = (arguments[0], arguments[1])
    } else if arguments.count == 1, case .table(let table) = arguments[0] {
      (name, body) = (table[fields.name], table[fields.body])
      if case .table(let list) = table[fields.flags] {
        try run.charge(max(list.count - ScriptHeader.flags.count, 0) * WorkMeter.visitUnits)
        for place in 0..<list.count { flags.append(list[.number(Double(place + 1))].bytes ?? []) }
      }
    } else {
      throw run.failure("wrong number of arguments to redis.register_function")
    }
    guard case .string(let text) = name, FunctionLibrary.isName(text) else {
      throw run.failure(
        "Library names can only contain letters, numbers, or underscores(_) and must be at least one character long"
      )
    }
    guard case .function = body else {
      throw run.failure("callback argument given to redis.register_function must be a function")
    }
    guard flags.allSatisfy({ ScriptHeader.flags.contains($0) }) else {
      throw run.failure("unknown flag given")
    }
    guard let host = run.host as? ScriptHost else { return .none }
    // A script can repeat a flag any number of times.
    if flags.count > ScriptHeader.flags.count { flags = ScriptHeader.flags.filter { flags.contains($0) } }
    var function = RegisteredLuaFunction(name: text, body: body, flags: flags)
    if host.keepsDescriptions, case .table(let table) = arguments[0] {
      function.description = table[.text("description")].bytes
    }
    guard host.register(function) else { throw run.failure("Function already exists in the library") }
    return .none
  }

  // MARK: - Replies

  private static func errorReply(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    guard arguments.count == 1, case .string(let text) = arguments[0] else {
      return run.results(try run.reply(LuaRun.errorName, "ERR wrong number or type of arguments"))
    }
    try chargeForDecoding(text, run)
    let message = String(
      decoding: text.first == UInt8(ascii: "-") ? Bytes(text.dropFirst()) : text, as: UTF8.self)
    return run.results(
      try run.reply(LuaRun.errorName, text.contains(UInt8(ascii: " ")) ? message : "ERR " + message))
  }

  private static func statusReply(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    guard arguments.count == 1, case .string(let text) = arguments[0] else {
      return run.results(try run.reply(LuaRun.errorName, "ERR wrong number or type of arguments"))
    }
    try chargeForDecoding(text, run)
    return run.results(try run.reply(LuaRun.statusName, String(decoding: text, as: UTF8.self)))
  }

  /// Charges for a long text, which is slow to repair if it isn't valid UTF-8.
  private static func chargeForDecoding(_ text: Bytes, _ run: LuaRun) throws(LuaError) {
    if text.count > 256 { try run.charge(64 * text.count) }
    try run.allocate(text.count)
  }

  // MARK: - Other functions

  /// Returns seconds that advance by 10 µs with each reading, which is the same on all replicas. Counter-example to the
  /// time of the log: it stands still during a script, so a loop that waits for the clock never ends.
  private static func clock(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    guard let host = run.host as? ScriptHost else { return .none }
    host.clockReadings += 1
    return run.results(.number(Double(host.clockReadings) / 100_000))
  }

  private static func digest(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    guard arguments.count == 1 else { throw run.failure("wrong number of arguments") }
    let text = try run.string(arguments, 0)
    try run.charge(4_096 + 8 * text.count)
    return run.results(.string(CompiledScriptCache.digest(of: text)))
  }

  /// Checks the arguments, but logs nothing. Otherwise, every replica would log the same line, and again
  /// after each restart.
  private static func log(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    guard arguments.count >= 2 else { throw run.failure("redis.log() requires two arguments or more.") }
    let level = try run.number(arguments, 0)
    guard (0...3).contains(level) else {
      throw run.failure("Invalid \(run.rules.followsRedis74 ? "log" : "debug") level.")
    }
    return .none
  }
}

// MARK: - Conversions between replies and values

extension LuaRun {
  fileprivate static let errorName = LuaValue.text("err")
  fileprivate static let statusName = LuaValue.text("ok")

  fileprivate var rules: Rules { (host as? ScriptHost)?.rules ?? .latest }

  /// Returns a table with one pair, the form of errors and statuses.
  fileprivate func reply(_ name: LuaValue, _ text: String) throws(LuaError) -> LuaValue {
    try charge(64 * text.utf8.count)
    let table = try makeTable()
    try set(table, name, .text(text))
    return .table(table)
  }

  /// Converts a command's reply to a Lua value.
  func value(of reply: Reply, version: Int) throws(LuaError) -> LuaValue {
    switch reply {
    case .null, .nullArray: return version == 3 ? .nil : .boolean(false)
    case .status(let text): return try self.reply(LuaRun.statusName, text)
    case .error(let text): return try self.reply(LuaRun.errorName, text)
    case .integer(let value): return .number(Double(value))
    case .bulk(let bytes), .verbatim(_, let bytes):
      try charge(bytes.count)
      return .string(bytes)
    case .boolean(let value): return version == 3 ? .boolean(value) : .number(value ? 1 : 0)
    case .double(let text):
      guard version == 3 else { return .text(text) }
      let table = try makeTable()
      try set(table, .text("double"), .number(Double(text) ?? 0))
      return .table(table)
    case .array(let replies): return .table(try table(of: replies, version))
    case .streams(let pairs):
      return try value(
        of: version == 3 ? .map(pairs) : .array(pairs.map { .array([$0.key, $0.value]) }), version: version)
    case .pairs(let pairs):
      let items = pairs.flatMap { version == 3 ? [.array([$0.key, $0.value])] : [$0.key, $0.value] }
      return .table(try table(of: items, version))
    case .set(let replies):
      guard version == 3 else { return .table(try table(of: replies, version)) }
      let (outer, inner) = (try makeTable(), try makeTable())
      for reply in replies { try set(inner, try value(of: reply, version: 3), .boolean(true)) }
      try set(outer, .text("set"), .table(inner))
      return .table(outer)
    case .map(let pairs):
      guard version == 3 else { return .table(try table(of: pairs.flatMap { [$0.key, $0.value] }, version)) }
      let (outer, inner) = (try makeTable(), try makeTable())
      for pair in pairs {
        try set(inner, try value(of: pair.key, version: 3), try value(of: pair.value, version: 3))
      }
      try set(outer, .text("map"), .table(inner))
      return .table(outer)
    }
  }

  private func table(of replies: [Reply], _ version: Int) throws(LuaError) -> LuaTable {
    var values: [LuaValue] = []
    values.reserveCapacity(replies.count)
    for reply in replies { values.append(try value(of: reply, version: version)) }
    return try makeTable(values)
  }

  /// Converts a script's return value to a reply for the client.
  func reply(_ value: LuaValue, version: Int, depth: Int = 0) throws(LuaError) -> Reply {
    guard depth < Reply.depthMax else { return .error("ERR reached lua stack limit") }
    try charge(256)
    switch value {
    case .nil, .function, .null, .cell: return .null
    case .boolean(let value): return version == 3 ? .boolean(value) : value ? .integer(1) : .null
    case .number(let number): return .integer(LuaNumber.integer(number))
    case .string(let bytes):
      try charge(bytes.count)
      return .bulk(bytes)
    case .table(let table):
      if let special = try special(table, version, depth) { return special }
      var replies: [Reply] = []
      // The reply ends at the first nil, so it may be far shorter than the table.
      if table.count > 1 { replies.reserveCapacity(min(table.count, 4)) }
      for place in 0..<table.count {
        let item = table.item(at: Double(place + 1))
        if item.isNil { break }
        replies.append(try reply(item, version: version, depth: depth + 1))
      }
      return .array(replies)
    }
  }

  /// Returns the reply for a table with a special key such as `err` or `ok`.
  private func special(_ table: LuaTable, _ version: Int, _ depth: Int) throws(LuaError) -> Reply? {
    guard table.hasNames else { return nil }
    try charge(WorkMeter.visitUnits)
    if case .string(let text) = table[Self.errorName] {
      try charge(8 * text.count)
      return .error(Self.line(text))
    }
    if case .string(let text) = table[Self.statusName] {
      try charge(8 * text.count)
      return .status(Self.line(text))
    }
    if case .number(let number) = table["double"] {
      try charge(LuaNumber.units(number))
      return number.isNaN && rules.followsRedis74 ? .double("nan") : ScoreText.reply(number, by: rules)
    }
    if case .string(let text) = table["big_number"] {
      try charge(text.count)
      return .bulk(text)
    }
    if case .table(let parts) = table["verbatim_string"], case .string(let format) = parts["format"],
      case .string(let text) = parts["string"]
    {
      try charge(text.count)
      return .verbatim(format: String(decoding: format.prefix(3), as: UTF8.self), text: text)
    }
    if case .table(let pairs) = table["map"] {
      // Removed pairs are visited too.
      try charge(16 * pairs.placeCount)
      var replies: [Reply.Pair] = []
      for pair in pairs.pairs {
        replies.append(
          .init(
            try reply(pair.key, version: version, depth: depth + 1),
            try reply(pair.value, version: version, depth: depth + 1)))
      }
      return .map(replies)
    }
    if case .table(let items) = table["set"] {
      try charge(16 * items.placeCount)
      var replies: [Reply] = []
      for item in items.pairs { replies.append(try reply(item.key, version: version, depth: depth + 1)) }
      return .set(replies)
    }
    return nil
  }

  private static func line(_ text: Bytes) -> String {
    String(decoding: text.map { $0 == 0x0D || $0 == 0x0A ? 0x20 : $0 }, as: UTF8.self)
  }
}
