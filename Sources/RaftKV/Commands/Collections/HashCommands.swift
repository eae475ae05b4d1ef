import RaftCore

extension CommandInterpreter {
  static let hashCommands: [CommandInfo] = [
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
      run: { call, store throws(CommandError) in .integer(try count(.hash, call, &store)) }),
    CommandInfo("hstrlen", 3, "readonly fast @hash", keys: .one, run: fieldLength),
    CommandInfo("hexists", 3, "readonly fast @hash", keys: .one, run: hasField),
    CommandInfo(
      "hkeys", 2, "readonly @hash", keys: .one,
      run: { call, store throws(CommandError) in .array(try fields(call, &store).map { .bulk($0.field) }) }),
    CommandInfo(
      "hvals", 2, "readonly @hash", keys: .one,
      run: { call, store throws(CommandError) in .array(try fields(call, &store).map { .bulk($0.value) }) }),
    CommandInfo(
      "hgetall", 2, "readonly @hash", keys: .one,
      run: { call, store throws(CommandError) in
        .map(try fields(call, &store).map { .init(.bulk($0.field), .bulk($0.value)) })
      }),
    CommandInfo("hincrby", 4, "write denyoom fast @hash", keys: .one, run: addToField),
    CommandInfo("hincrbyfloat", 4, "write denyoom fast @hash", keys: .one, run: addNumberToField),
    CommandInfo("hrandfield", -2, "readonly @hash", keys: .one, run: randomFields),
    CommandInfo(
      "hscan", -3, "readonly @hash", keys: .one,
      run: { call, store throws(CommandError) in
        try scanMembers(.hash, call, &store) { [.bulk($0), .bulk($1)] }
      }),
  ]

  /// The maximum number of fields for the compact format that Redis calls `listpack`.
  private static let compactFieldsMax = 512

  /// Returns the number of members in a collection.
  static func count(
    _ kind: StoredValue.Kind, _ call: CommandCall, _ store: inout Store
  ) throws(CommandError) -> Int64 {
    Int64(try store.collection(kind, call.key, in: call.namespace)?.count ?? 0)
  }

  private static func hash(_ call: CommandCall, _ store: inout Store) throws(CommandError)
    -> StoredCollection?
  {
    try store.collection(.hash, call.key, in: call.namespace)
  }

  // MARK: - Reading

  private static func value(
    of field: ArraySlice<UInt8>, _ hash: StoredCollection?, _ store: inout Store
  ) throws(CommandError) -> Bytes? {
    guard let hash else { return nil }
    return try store.member(hash.stored(member: field))
  }

  private static func getField(_ call: CommandCall, _ store: inout Store) throws(CommandError) -> Reply {
    try value(of: call.arguments.slice(2), hash(call, &store), &store).map { .bulk($0) } ?? .null
  }

  private static func getFields(_ call: CommandCall, _ store: inout Store) throws(CommandError) -> Reply {
    let hash = try hash(call, &store)
    var reply = LimitedList()
    for index in 2..<call.count {
      try reply.append(try value(of: call.arguments.slice(index), hash, &store).map { .bulk($0) } ?? .null)
    }
    return .array(reply.items)
  }

  private static func fieldLength(_ call: CommandCall, _ store: inout Store) throws(CommandError) -> Reply {
    .integer(Int64(try value(of: call.arguments.slice(2), hash(call, &store), &store)?.count ?? 0))
  }

  private static func hasField(_ call: CommandCall, _ store: inout Store) throws(CommandError) -> Reply {
    guard let hash = try hash(call, &store) else { return .integer(0) }
    return .integer(try store.hasMember(hash.stored(member: call.arguments.slice(2))) ? 1 : 0)
  }

  private static func fields(
    _ call: CommandCall, _ store: inout Store
  ) throws(CommandError) -> [(field: Bytes, value: Bytes)] {
    guard let hash = try hash(call, &store) else { return [] }
    return try store.members(of: hash)
  }

  // MARK: - Changing

  /// Sets a field, and returns whether it's new.
  static func set(
    _ field: ArraySlice<UInt8>, to value: Bytes, in hash: inout StoredCollection, _ store: inout Store
  ) throws(CommandError) -> Bool {
    try checkLength(value.count)
    let isNew = try store.setMember(hash.stored(member: field), to: value) == nil
    if isNew { hash.count += 1 }
    if max(field.count, value.count) > 64 || hash.count > compactFieldsMax { hash.isLarge = true }
    return isNew
  }

  private static func setFields(_ call: CommandCall, _ store: inout Store) throws(CommandError) -> Int64 {
    guard call.count % 2 == 0 else { throw call.wrongArity }
    var hash = try store.collectionToFill(.hash, call.key, in: call.namespace)
    var added: Int64 = 0
    for index in stride(from: 2, to: call.count, by: 2)
    where try set(call.arguments.slice(index), to: call[index + 1], in: &hash, &store) {
      added += 1
    }
    try store.save(hash)
    return added
  }

  private static func setFieldIfAbsent(_ call: CommandCall, _ store: inout Store) throws(CommandError)
    -> Reply
  {
    let field = call.arguments.slice(2)
    if let hash = try hash(call, &store), try store.hasMember(hash.stored(member: field)) {
      return .integer(0)
    }
    var hash = try store.collectionToFill(.hash, call.key, in: call.namespace)
    _ = try set(field, to: call[3], in: &hash, &store)
    try store.save(hash)
    return .integer(1)
  }

  private static func deleteFields(_ call: CommandCall, _ store: inout Store) throws(CommandError) -> Reply {
    guard var hash = try hash(call, &store) else { return .integer(0) }
    var removed = 0
    for index in 2..<call.count
    where try store.removeMember(hash.stored(member: call.arguments.slice(index))) != nil {
      removed += 1
    }
    guard removed > 0 else { return .integer(0) }
    hash.count -= removed
    try store.save(hash)
    return .integer(Int64(removed))
  }

  private static func addToField(_ call: CommandCall, _ store: inout Store) throws(CommandError) -> Reply {
    let addend = try call.integer(3)
    let field = call.arguments.slice(2)
    let old = try value(of: field, hash(call, &store), &store)
    guard let number = old.map({ NumberText.integer($0) }) ?? 0 else {
      throw CommandError("ERR hash value is not an integer")
    }
    let (sum, overflow) = number.addingReportingOverflow(addend)
    guard !overflow else { throw .overflow }
    var hash = try store.collectionToFill(.hash, call.key, in: call.namespace)
    _ = try set(field, to: NumberText.text(sum), in: &hash, &store)
    try store.save(hash)
    return .integer(sum)
  }

  private static func addNumberToField(_ call: CommandCall, _ store: inout Store) throws(CommandError)
    -> Reply
  {
    let field = call.arguments.slice(2)
    let addend = try float(call[3], &store)
    guard !addend.isInfinite else { throw CommandError("ERR value is NaN or Infinity") }
    let old = try value(of: field, hash(call, &store), &store)
    let number = try old.map { old throws(CommandError) in
      try float(old, or: CommandError("ERR hash value is not a float"), &store)
    }
    let sum = try sum(of: number, and: addend, &store)
    var hash = try store.collectionToFill(.hash, call.key, in: call.namespace)
    _ = try set(field, to: sum, in: &hash, &store)
    try store.save(hash)
    return .bulk(sum)
  }

  // MARK: - Random fields

  private static func randomFields(_ call: CommandCall, _ store: inout Store) throws(CommandError) -> Reply {
    let hasValues = call.count == 4 && call.option(3) == "WITHVALUES"
    guard call.count <= 3 || hasValues else { throw .syntax }
    return try randomMembers(.hash, call, &store) { hasValues ? .bulk($0) : nil }
  }
}
