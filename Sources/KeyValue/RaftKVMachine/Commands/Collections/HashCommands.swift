import RaftCore

/// The commands for hashes.
enum HashCommands {
  static let all: [CommandInfo] = [
    CommandInfo(
      "hset", -4, "write denyoom fast @hash", keys: .one,
      run: { call, store throws(CommandError) in .integer(try setFields(call, &store)) }),
    CommandInfo(
      "hmset", -4, "write denyoom fast @hash", keys: .one,
      run: { call, store throws(CommandError) in
        _ = try setFields(call, &store)
        return .ok
      }),
    CommandInfo("hsetnx", 4, "write denyoom fast @hash", keys: .one, run: setFieldIfAbsent),
    CommandInfo("hget", 3, "readonly fast @hash", keys: .one, run: getField),
    CommandInfo("hmget", -3, "readonly fast @hash", keys: .one, run: getFields),
    CommandInfo("hdel", -3, "write fast @hash", keys: .one, run: deleteFields),
    CommandInfo(
      "hlen", 2, "readonly fast @hash", keys: .one,
      run: { call, store throws(CommandError) in
        .integer(try CommonCollectionCommands.count(.hash, call, &store))
      }),
    CommandInfo("hstrlen", 3, "readonly fast @hash", keys: .one, run: fieldLength),
    CommandInfo("hexists", 3, "readonly fast @hash", keys: .one, run: hasField),
    CommandInfo(
      "hkeys", 2, "readonly @hash", keys: .one,
      run: { call, store throws(CommandError) in try CommonCollectionCommands.list(.array, for: call, &store)
      }),
    CommandInfo(
      "hvals", 2, "readonly @hash", keys: .one,
      run: { call, store throws(CommandError) in
        try CommonCollectionCommands.list(.array, members: false, values: true, for: call, &store)
      }),
    CommandInfo(
      "hgetall", 2, "readonly @hash", keys: .one,
      run: { call, store throws(CommandError) in
        try CommonCollectionCommands.list(.map, values: true, for: call, &store)
      }),
    CommandInfo("hincrby", 4, "write denyoom fast @hash", keys: .one, run: addToField),
    CommandInfo("hincrbyfloat", 4, "write denyoom fast @hash", keys: .one, run: addNumberToField),
    CommandInfo("hrandfield", -2, "readonly @hash", keys: .one, run: randomFields),
    CommandInfo(
      "hscan", -3, "readonly @hash", keys: .one,
      run: { call, store throws(CommandError) in
        try CommonCollectionCommands.scanMembers(.hash, call, &store)
      }),
  ]

  private static func hash(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError)
    -> StoredHash?
  {
    try StoredHash.find(call.key, in: call.namespace, &store)
  }

  // MARK: - Reading

  private static func getField(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    try hash(call, &store)?.value(of: call.arguments.slice(2), &store).map { .bulk($0) } ?? .null
  }

  private static func getFields(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let hash = try hash(call, &store)
    var reply = SizeLimitedReplyList(store.meter)
    for index in 2..<call.count {
      try reply.append(try hash?.value(of: call.arguments.slice(index), &store).map { .bulk($0) } ?? .null)
    }
    return .array(reply.items)
  }

  private static func fieldLength(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply
  {
    .integer(Int64(try hash(call, &store)?.value(of: call.arguments.slice(2), &store)?.count ?? 0))
  }

  private static func hasField(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    guard let hash = try hash(call, &store) else { return .integer(0) }
    return .integer(try hash.contains(call.arguments.slice(2), &store) ? 1 : 0)
  }

  // MARK: - Changing

  private static func setFields(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Int64 {
    guard call.count % 2 == 0 else { throw call.wrongArity }
    store.expect(additions: call.count / 2 - 1)
    var hash = try StoredHash.findOrCreate(call.key, in: call.namespace, &store)
    var added: Int64 = 0
    try call.visitPairs(from: 2) { field, value throws(CommandError) in
      if try hash.set(field, to: value, &store) { added += 1 }
    }
    try hash.save(&store)
    return added
  }

  private static func setFieldIfAbsent(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError)
    -> Reply
  {
    let field = call.arguments.slice(2)
    if let hash = try hash(call, &store), try hash.contains(field, &store) {
      return .integer(0)
    }
    var hash = try StoredHash.findOrCreate(call.key, in: call.namespace, &store)
    try hash.set(field, to: call.arguments.slice(3), &store)
    try hash.save(&store)
    return .integer(1)
  }

  private static func deleteFields(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply
  {
    guard var hash = try hash(call, &store) else { return .integer(0) }
    var removed = 0
    for index in 2..<call.count
    where try hash.remove(call.arguments.slice(index), &store) {
      removed += 1
    }
    guard removed > 0 else { return .integer(0) }
    try hash.save(&store)
    return .integer(Int64(removed))
  }

  private static func addToField(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let addend = try call.integer(3)
    let field = call.arguments.slice(2)
    let old = try hash(call, &store)?.value(of: field, &store)
    guard let number = old.map({ NumberText.integer($0) }) ?? 0 else {
      throw CommandError("ERR hash value is not an integer")
    }
    let (sum, overflow) = number.addingReportingOverflow(addend)
    guard !overflow else { throw .overflow }
    var hash = try StoredHash.findOrCreate(call.key, in: call.namespace, &store)
    try hash.set(field, to: NumberText.inlineText(sum), keepsExpiry: true, &store)
    try hash.save(&store)
    return .integer(sum)
  }

  private static func addNumberToField(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError)
    -> Reply
  {
    let field = call.arguments.slice(2)
    let addend = try StringCommands.float(call[3], &store)
    guard !addend.isInfinite else { throw CommandError("ERR value is NaN or Infinity") }
    let old = try hash(call, &store)?.value(of: field, &store)
    let number = try old.map { old throws(CommandError) in
      try StringCommands.float(old, or: CommandError("ERR hash value is not a float"), &store)
    }
    let sum = try StringCommands.sum(of: number, and: addend, &store)
    var hash = try StoredHash.findOrCreate(call.key, in: call.namespace, &store)
    try hash.set(field, to: sum, keepsExpiry: true, &store)
    try hash.save(&store)
    return .bulk(sum)
  }

  // MARK: - Random fields

  private static func randomFields(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply
  {
    let hasValues = call.count == 4 && call.option(3) == "WITHVALUES"
    guard call.count <= 3 || hasValues else { throw .syntax }
    return try CommonCollectionCommands.randomMembers(.hash, call, &store) { hasValues ? .bulk($0) : nil }
  }
}
