import RaftCore

/// The commands for keys with any kind of value.
enum KeyCommands {
  static let all: [CommandInfo] = [
    CommandInfo("del", -2, "write @keyspace", keys: .all, run: delete),
    CommandInfo("unlink", -2, "write fast @keyspace", keys: .all, run: delete),
    CommandInfo("exists", -2, "readonly fast @keyspace", keys: .all, run: countPresent),
    CommandInfo("touch", -2, "readonly fast @keyspace", keys: .all, run: countPresent),
    CommandInfo(
      "type", 2, "readonly fast @keyspace", keys: .one,
      run: { call, store throws(CommandError) in
        .status(try store.header(namespace: call.namespace, key: call.key)?.kind.typeName ?? "none")
      }),
    CommandInfo(
      "rename", 3, "write @keyspace", keys: .two,
      run: { call, store throws(CommandError) in try rename(call, onlyIfAbsent: false, &store) }),
    CommandInfo(
      "renamenx", 3, "write fast @keyspace", keys: .two,
      run: { call, store throws(CommandError) in try rename(call, onlyIfAbsent: true, &store) }),
    CommandInfo("move", 3, "write fast @keyspace", keys: .one, run: move),
    CommandInfo("copy", -3, "write denyoom @keyspace", keys: .two, run: copy),
    CommandInfo("keys", 2, "readonly @dangerous @keyspace", run: keys),
    CommandInfo("scan", -2, "readonly @keyspace", run: ScanCommand.scan),
    CommandInfo("randomkey", 1, "readonly @keyspace", run: randomKey),
    CommandInfo(
      "dbsize", 1, "readonly fast @keyspace",
      run: { call, store throws(CommandError) in .integer(Int64(store.count(namespace: call.namespace))) }),
    CommandInfo("flushdb", -1, "write @dangerous @keyspace", run: flush),
    CommandInfo("flushall", -1, "write @dangerous @keyspace", run: flush),
    CommandInfo(
      "object", -2, "",
      subcommands: ["encoding", "freq", "idletime", "refcount"].map {
        CommandInfo("object|\($0)", 3, "readonly @keyspace", keys: KeyPositions(first: 2, last: 2, step: 1))
      }, run: ObjectCommand.object),
  ]

  private static func delete(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    // A key that is named twice counts only once.
    var removed: Set<ArraySlice<UInt8>> = []
    // While a change is pending, the store also removes absent keys. Counter-example to leaving it at that: BullMQ names
    // six keys for each job, of which one exists, and exceeds the limit on work when it cleans 50,000 jobs.
    let removesAtOnce = store.rules.skipsAbsentKeys && store.backend.undoLog.isOpen
    var count: Int64 = 0
    for index in 1..<call.count {
      let key = call.arguments.slice(index)
      guard !removed.contains(key) else { continue }
      if try store.remove(namespace: call.namespace, key: key) {
        count += 1
        if index + 1 < call.count { removed.insert(key) }
      }
      if removesAtOnce { store.makeChanges() }
    }
    return .integer(count)
  }

  private static func countPresent(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply
  {
    var count: Int64 = 0
    for index in 1..<call.count
    where try store.contains(namespace: call.namespace, key: call.arguments.slice(index)) {
      count += 1
    }
    return .integer(count)
  }

  // MARK: - Moving

  private static func rename(
    _ call: CommandCall, onlyIfAbsent: Bool, _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    guard let header = try store.header(namespace: call.namespace, key: call.key) else { throw .noSuchKey }
    let isMoved = call[1] != call[2]
    if onlyIfAbsent {
      guard isMoved, try !store.contains(namespace: call.namespace, key: call[2]) else { return .integer(0) }
    }
    if isMoved, header.isPaged {
      try store.moveHead(of: call.key, to: call[2], expiry: header.expiry, in: call.namespace)
      try store.removeRecord(namespace: call.namespace, key: call.key)
    } else if isMoved, let value = try store.value(namespace: call.namespace, key: call.key) {
      try store.set(value, namespace: call.namespace, key: call[2])
      // The members now belong to the new key.
      try store.removeRecord(namespace: call.namespace, key: call.key)
      if header.kind == .sortedSet, let set = StoredCollection(value, namespace: call.namespace, key: call[2])
      {
        try StaleScoreSweep.begin(for: set, &store)
      }
    }
    return onlyIfAbsent ? .integer(1) : .ok
  }

  private static func copy(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    var namespace = call.namespace
    var replaces = false
    var index = 3
    while index < call.count {
      let word = call.option(index)
      if word == "REPLACE" {
        replaces = true
      } else if word == "DB", index + 1 < call.count {
        index += 1
        namespace = try database(call, at: index, store)
      } else {
        throw .syntax
      }
      index += 1
    }
    guard namespace != call.namespace || call[1] != call[2] else {
      throw CommandError("ERR source and destination objects are the same")
    }
    let isTaken = try store.contains(namespace: namespace, key: call[2])
    guard replaces || !isTaken else { return .integer(0) }
    return .integer(try store.copy(call.key, in: call.namespace, to: call[2], in: namespace) ? 1 : 0)
  }

  private static func move(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let namespace = try database(call, at: 2, store)
    guard namespace != call.namespace else {
      throw CommandError("ERR source and destination objects are the same")
    }
    guard try !store.contains(namespace: namespace, key: call.key),
      try store.copy(call.key, in: call.namespace, to: call.key, in: namespace)
    else { return .integer(0) }
    try store.remove(namespace: call.namespace, key: call.key)
    return .integer(1)
  }

  private static func database(_ call: CommandCall, at index: Int, _ store: borrowing Keyspace)
    throws(CommandError)
    -> Bytes
  {
    let number = try call.integer(index)
    guard Int32(exactly: number) != nil else {
      throw CommandError("ERR value is out of range, value must between -2147483648 and 2147483647")
    }
    return try call.context.databases(in: store).namespace(of: Int(number))
  }

  // MARK: - All keys

  private static func keys(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    try store.meter.charge(GlobPattern.work(toRead: call.arguments))
    let pattern = GlobPattern(call[1])
    if call.rules.rejectsLongScansEarly, pattern.prefix.isEmpty,
      store.count(namespace: call.namespace) > store.meter.unitsLeft / WorkMeter.visitUnits
    {
      try store.meter.charge(.max)
    }
    var found = ReplyListBuilder(.array, mayBeFlat: call.mayReplyFlat)
    var bytes = 0
    let limit = store.meter.replyLimit
    try store.scanKeys(
      namespace: call.namespace, from: pattern.prefix, to: pattern.prefix.afterAllWithPrefix
    ) { key, _, meter throws(CommandError) in
      guard try pattern.matches(borrowed: key, charging: &meter) else { return true }
      try meter.gather(items: 1)
      bytes += key.count + 16
      found.add(key)
      return bytes <= limit.bytesMax
    }
    try limit.check(bytes)
    return found.finish()
  }

  /// Returns a random key. In a transaction, all replicas must return the same key. The choice then depends
  /// on the log, and considers only the first keys.
  private static func randomKey(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    guard store.rules.limitsRandomKey else { return try randomKeyAmongAll(call, &store) }
    let stepsMax = min(store.count(namespace: call.namespace), 1_000)
    guard stepsMax > 0 else { return .null }
    let (start, draw) = call.context.walk?.begin(in: call.namespace) ?? ([], store.nextDraw())
    var seed: Bytes = []
    for number in [store.randomSeed, store.time, draw] { seed.append(littleEndian: number) }
    var steps = Int(ByteHash.hash(seed, seed: 0) % UInt64(stepsMax))
    var (chosen, isFound) = (Bytes(), false)
    /// Returns the number of steps that it has taken.
    func advance(from lower: Bytes, _ store: inout Keyspace) throws(CommandError) -> Int {
      let before = steps
      try store.scanKeys(namespace: call.namespace, from: lower) { key, _, _ in
        key.copy(to: &chosen)
        (isFound, steps) = (true, steps - 1)
        return steps >= 0
      }
      return before - steps
    }
    _ = try advance(from: start, &store)
    // After the last key, continue with the first one.
    let lap = try steps >= 0 ? advance(from: [], &store) : 0
    // The count includes expired keys, so steps can be left. Dropping them would favor the last key.
    if steps >= 0, lap > 0, store.rules.scalesLikeRedis {
      steps %= lap
      _ = try advance(from: [], &store)
    }
    guard isFound else { return .null }
    call.context.walk?.end(at: chosen, in: call.namespace)
    return .bulk(chosen)
  }

  private static func randomKeyAmongAll(
    _ call: CommandCall, _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    let count = store.count(namespace: call.namespace)
    guard count > 0 else { return .null }
    var seed: Bytes = []
    for number in [store.revision, store.time] { seed.append(littleEndian: number) }
    var steps = Int(ByteHash.hash(seed, seed: 0) % UInt64(count))
    var chosen: Bytes?
    // The count includes expired keys. If the keys end too early, the first one is chosen.
    try store.scanKeys(namespace: call.namespace) { key, _, _ in
      if chosen == nil || steps == 0 { chosen = key.array }
      steps -= 1
      return steps >= 0
    }
    return chosen.map { .bulk($0) } ?? .null
  }

  private static func flush(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    guard call.count < 2 || (call.count == 2 && ["ASYNC", "SYNC"].contains(call.option(1))) else {
      throw .syntax
    }
    try store.clear(namespace: call.info.name == "flushall" ? call.context.ownedNamespace : call.namespace)
    return .ok
  }
}

extension StoredValue.Kind {
  /// The reply to TYPE. For string commands, a JSON text is a string.
  var typeName: String {
    switch self {
    case .string, .json: "string"
    case .bloomFilter: "MBbloom--"
    case .hash: "hash"
    case .set: "set"
    case .sortedSet: "zset"
    case .list: "list"
    case .stream: "stream"
    }
  }
}
