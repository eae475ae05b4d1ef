import RaftCore

/// The commands for strings.
///
/// A definition has the name, the number of words including the name (negative for a minimum), the flags,
/// the positions of the keys, and the function. `write` sends a command through the log, and `denyoom`
/// rejects it while the data is full. Permissions, limits and upgrades follow from the definition, and
/// `store` charges for the work. Besides a test, a new command only needs a row in
/// `Docs/reference/redis-commands.md`.
enum StringCommands {
  static let all: [CommandInfo] = [
    CommandInfo("get", 2, "readonly fast @string", keys: .one, run: get),
    CommandInfo("set", -3, "write denyoom @string", keys: .one, run: set),
    CommandInfo("setnx", 3, "write denyoom fast @string", keys: .one, run: setIfAbsent),
    CommandInfo(
      "setex", 4, "write denyoom @string", keys: .one,
      run: { call, store throws(CommandError) in try set(call, expiringAfter: .seconds, &store) }),
    CommandInfo(
      "psetex", 4, "write denyoom @string", keys: .one,
      run: { call, store throws(CommandError) in try set(call, expiringAfter: .milliseconds, &store) }),
    CommandInfo("getset", 3, "write denyoom fast @string", keys: .one, run: getAndSet),
    CommandInfo("getdel", 2, "write fast @string", keys: .one, run: getAndDelete),
    CommandInfo("getex", -2, "write fast @string", keys: .one, run: getAndExpire),
    CommandInfo("mget", -2, "readonly fast @string", keys: .all, run: getMany),
    CommandInfo("mset", -3, "write denyoom @string", keys: .beforeValues, run: setMany),
    CommandInfo("msetnx", -3, "write denyoom @string", keys: .beforeValues, run: setManyIfAbsent),
    CommandInfo("append", 3, "write denyoom fast @string", keys: .one, run: append),
    CommandInfo(
      "strlen", 2, "readonly fast @string", keys: .one,
      run: { call, store throws(CommandError) in
        .integer(Int64(try StoredString.measure(call.key, in: call.namespace, &store)?.count ?? 0))
      }),
    CommandInfo("getrange", 4, "readonly @string", keys: .one, run: getRange),
    CommandInfo("substr", 4, "readonly @string", keys: .one, run: getRange),
    CommandInfo("setrange", 4, "write denyoom @string", keys: .one, lengthFault: rangeFault, run: setRange),
    CommandInfo(
      "incr", 2, "write denyoom fast @string", keys: .one,
      run: { call, store throws(CommandError) in try add(1, call, &store) }),
    CommandInfo(
      "incrby", 3, "write denyoom fast @string", keys: .one,
      run: { call, store throws(CommandError) in try add(try call.integer(2), call, &store) }),
    CommandInfo("incrbyfloat", 3, "write denyoom fast @string", keys: .one, run: addNumber),
    CommandInfo(
      "decr", 2, "write denyoom fast @string", keys: .one,
      run: { call, store throws(CommandError) in try add(-1, call, &store) }),
    CommandInfo("decrby", 3, "write denyoom fast @string", keys: .one, run: subtract),
  ]

  // MARK: - Reading

  private static func get(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    guard let (kind, payload) = try value(ofKeyAt: 1, call, &store) else { return .null }
    guard kind.isString else { throw .wrongType }
    return .bulk(payload)
  }

  /// Reads a value for the reply.
  @inline(__always)
  private static func value(ofKeyAt index: Int, _ call: CommandCall, _ store: inout Keyspace)
    throws(CommandError)
    -> (kind: StoredValue.Kind, payload: Bytes)?
  {
    var payload = call.takesFlatReply ? store.replyArrays.take() : []
    let kind = try call.lend(index) { key throws(CommandError) in
      try store.find(call.namespace, key, upTo: .max) { $1.copy(to: &payload) }?.header.kind
    }
    if call.takesFlatReply { store.replyArrays.keep(payload) }
    guard let kind else { return nil }
    return (kind, payload)
  }

  private static func getMany(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    var replies: [Reply] = []
    var bytes = 0
    replies.reserveCapacity(min(call.count - 1, 1_024))
    let limit = store.meter.replyLimit
    for index in 1..<call.count {
      guard let value = try value(ofKeyAt: index, call, &store), value.kind.isString else {
        replies.append(.null)
        continue
      }
      bytes += value.payload.count
      try limit.check(bytes)
      replies.append(.bulk(value.payload))
    }
    return .array(replies)
  }

  private static func getRange(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let (start, end) = (try call.integer(2), try call.integer(3))
    guard let (header, count) = try StoredString.measure(call.key, in: call.namespace, &store),
      let range = byteRange(start, end, count: count)
    else { return .bulk([]) }
    return .bulk(try store.payload(Range(range), behind: header, namespace: call.namespace, key: call.key))
  }

  /// Returns the range between two inclusive positions, or nil if it's empty. Negative positions count from
  /// the end.
  static func byteRange(_ start: Int64, _ end: Int64, count: Int) -> ClosedRange<Int>? {
    guard count > 0, !(start < 0 && end < 0 && start > end) else { return nil }
    let length = Int64(count)
    let first = max(start < 0 ? start + length : start, 0)
    let last = min(max(end < 0 ? end + length : end, 0), length - 1)
    return first <= last ? Int(first)...Int(last) : nil
  }

  // MARK: - Setting

  private static func set(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let options = try SetOptions(call, from: 3, allowing: .set)
    let expiry = try options.expiry(for: call, at: store.time, store.timeOffset)
    let answer = options.returnsOld ? try get(call, &store) : .ok
    let found = options.asksForPresence ? try store.header(namespace: call.namespace, key: call.key) : nil
    if let (condition, index) = options.comparison, try !condition.holds(for: call, wordAt: index, &store) {
      return options.returnsOld ? answer : .null
    }
    if options.onlyIfAbsent && found != nil || options.onlyIfPresent && found == nil {
      return options.returnsOld ? answer : .null
    }
    if expiry != nil { store.command = "set|expire" }
    try put(call, wordAt: 2, expiry: options.keepsExpiry ? found?.expiry : expiry, &store)
    return answer
  }

  private static func setIfAbsent(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply
  {
    guard try !store.contains(namespace: call.namespace, key: call.key) else { return .integer(0) }
    try put(call, wordAt: 2, &store)
    return .integer(1)
  }

  /// Stores a value under the command's key.
  @inline(__always)
  private static func put(
    _ payload: some ByteString, _ kind: StoredValue.Kind, expiry: UInt64?, _ call: CommandCall,
    _ store: inout Keyspace
  ) throws(CommandError) {
    try call.lend(1) { key throws(CommandError) in
      try store.set(kind, payload, expiry: expiry, namespace: call.namespace, key: key)
    }
  }

  /// Stores an argument under the command's key, with a single copy.
  private static func put(
    _ call: CommandCall, wordAt index: Int, expiry: UInt64? = nil, _ store: inout Keyspace
  ) throws(CommandError) {
    try call.lend(index) { payload throws(CommandError) in
      try store.meter.checkLength(payload.count)
      try put(payload, .string, expiry: expiry, call, &store)
    }
  }

  private static func set(
    _ call: CommandCall, expiringAfter unit: TimeUnit, _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    let expiry = try SetOptions.expiry(wordAt: 2, unit, isRelative: true, for: call, at: store.time)
    try put(call, wordAt: 3, expiry: expiry, &store)
    return .ok
  }

  private static func getAndSet(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let answer = try get(call, &store)
    try put(call, wordAt: 2, &store)
    return answer
  }

  private static func getAndDelete(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply
  {
    let answer = try get(call, &store)
    if answer != .null { try store.remove(namespace: call.namespace, key: call.key) }
    return answer
  }

  private static func getAndExpire(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply
  {
    let options = try SetOptions(call, from: 2, allowing: .get)
    var payload: Bytes = []
    let found = try store.find(call.namespace, call.key, upTo: .max) { payload = $1.array }
    guard let header = found?.header else { return .null }
    guard header.kind.isString else { throw .wrongType }
    let expiry = try options.expiry(for: call, at: store.time, store.timeOffset)
    guard expiry != nil || options.persists && header.expiry != nil else { return .bulk(payload) }
    store.command = expiry == nil ? "persist" : "expire"
    if header.isPaged {
      try store.moveHead(of: call.key, to: call.key, expiry: expiry, in: call.namespace)
    } else {
      try put(payload, header.kind, expiry: expiry, call, &store)
    }
    return .bulk(payload)
  }

  private static func setMany(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    guard call.count % 2 == 1 else { throw call.wrongArity }
    for index in stride(from: 2, to: call.count, by: 2) {
      try store.meter.checkLength(call.arguments.length(of: index))
    }
    try store.set(pairsOf: call.arguments, namespace: call.namespace)
    return .ok
  }

  private static func setManyIfAbsent(
    _ call: CommandCall, _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    guard call.count % 2 == 1 else { throw call.wrongArity }
    for index in stride(from: 1, to: call.count, by: 2) {
      if try store.contains(namespace: call.namespace, key: call.arguments.slice(index)) {
        return .integer(0)
      }
    }
    _ = try setMany(call, &store)
    return .integer(1)
  }

  // MARK: - Changing a part

  private static func append(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let draft = try StoredString.draft(call.key, in: call.namespace, &store)
    try store.meter.checkLength(draft.count + call.arguments.length(of: 2))
    try store.meter.charge(copying: draft.copyUnits(upTo: 0))
    draft.write(call.arguments.slice(2), at: draft.count)
    try draft.save(as: .string, call.key, in: call.namespace, &store)
    return .integer(Int64(draft.count))
  }

  private static func rangeFault(_ request: Words, limit: Int) -> CommandError? {
    guard let offset = NumberText.integer(request[2]), offset >= 0, request.length(of: 3) > 0 else {
      return nil
    }
    return Int(min(offset, 1 << 40)) + request.length(of: 3) > limit ? .tooLong : nil
  }

  private static func setRange(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let offset = try call.integer(2)
    guard offset >= 0 else { throw CommandError("ERR offset is out of range") }
    let draft = try StoredString.draft(call.key, in: call.namespace, &store)
    let patch = call.arguments.slice(3)
    guard !patch.isEmpty else { return .integer(Int64(draft.count)) }
    try store.meter.checkLength(Int(offset))
    let end = Int(offset) + patch.count
    try store.meter.checkLength(end)
    try store.meter.charge(copying: draft.copyUnits(upTo: end))
    draft.write(patch, at: Int(offset))
    try draft.save(as: .string, call.key, in: call.namespace, &store)
    return .integer(Int64(draft.count))
  }

  // MARK: - Counting

  private static func add(
    _ addend: Int64, _ call: CommandCall, _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    var number: Int64? = 0
    let old = try call.lend(1) { key throws(CommandError) in
      try store.find(call.namespace, key, upTo: NumberText.longest + 1) {
        number = NumberText.integer(borrowed: $1)
      }?.header
    }
    guard old?.kind.isString ?? true else { throw .wrongType }
    guard let number else { throw .notInteger }
    let (sum, overflow) = number.addingReportingOverflow(addend)
    guard !overflow else { throw .overflow }
    // A JSON number stays one.
    try put(NumberText.inlineText(sum), old?.kind ?? .string, expiry: old?.expiry, call, &store)
    return .integer(sum)
  }

  private static func subtract(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let subtrahend = try call.integer(2)
    guard subtrahend != .min else { throw CommandError("ERR decrement would overflow") }
    return try add(-subtrahend, call, &store)
  }

  private static func addNumber(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let old = try StoredString.find(call.key, upTo: longestFloat, in: call.namespace, &store)?.value
    let number = try old.map { old throws(CommandError) in try float(old.payload, &store) }
    let text = try sum(of: number, and: float(call[2], &store), &store)
    try put(text, old?.kind ?? .string, expiry: old?.expiry, call, &store)
    return .bulk(text)
  }

  /// The length from which a text can't be a valid number.
  static let longestFloat = 5_120

  /// Parses a floating-point number, or throws `fault`.
  static func float(
    _ text: Bytes, or fault: CommandError = .notFloat, _ store: inout Keyspace
  ) throws(CommandError) -> ExtendedPrecisionFloat {
    // The cost of parsing grows with the number of digits, even if the text turns out to be invalid.
    let digits = text.prefix(longestFloat).count { (0x30...0x39).contains($0) }
    try store.meter.charge(40 * digits + digits * digits / 24)
    guard let number = ExtendedPrecisionFloat(text) else {
      try store.meter.charge(ExtendedPrecisionFloat.work(ofRejected: text.prefix(longestFloat)))
      throw fault
    }
    guard store.rules.acceptsNumbersBelowSmallest || !ExtendedPrecisionFloat.isBelowSmallest(text) else {
      throw fault
    }
    try store.meter.charge(number.work)
    return number
  }

  /// Adds two floating-point numbers. Nil counts as 0.
  static func sum(
    of number: ExtendedPrecisionFloat?, and addend: ExtendedPrecisionFloat, _ store: inout Keyspace
  ) throws(CommandError) -> Bytes {
    if number == nil { try store.meter.charge(ExtendedPrecisionFloat.zero.work) }
    let sum = (number ?? .zero) + addend
    guard !sum.isInfinite else { throw CommandError("ERR increment would produce NaN or Infinity") }
    return Bytes(sum.text.utf8)
  }
}
