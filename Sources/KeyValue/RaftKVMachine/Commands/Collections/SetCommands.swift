import RaftCore

/// The commands for sets.
enum SetCommands {
  static let all: [CommandInfo] = [
    CommandInfo("sadd", -3, "write denyoom fast @set", keys: .one, run: addMembers),
    CommandInfo("srem", -3, "write fast @set", keys: .one, run: removeMembers),
    CommandInfo(
      "sismember", 3, "readonly fast @set", keys: .one,
      run: { call, store throws(CommandError) in try areMembers(call, &store)[0] }),
    CommandInfo(
      "smismember", -3, "readonly fast @set", keys: .one,
      run: { call, store throws(CommandError) in .array(try areMembers(call, &store)) }),
    CommandInfo(
      "scard", 2, "readonly fast @set", keys: .one,
      run: { call, store throws(CommandError) in
        .integer(try CommonCollectionCommands.count(.set, call, &store))
      }),
    CommandInfo(
      "smembers", 2, "readonly @set", keys: .one,
      run: { call, store throws(CommandError) in
        try CommonCollectionCommands.list(.set, for: call, &store)
      }),
    CommandInfo("smove", 4, "write fast @set", keys: .two, run: moveMember),
    CommandInfo("spop", -2, "write fast @set", keys: .one, run: popMembers),
    CommandInfo("srandmember", -2, "readonly @set", keys: .one, run: randomOfSet),
    CommandInfo(
      "sscan", -3, "readonly @set", keys: .one,
      run: { call, store throws(CommandError) in
        try CommonCollectionCommands.scanMembers(.set, call, &store)
      }),
    CommandInfo(
      "sunion", -2, "readonly @set", keys: .all,
      run: { call, store throws(CommandError) in .set(try union(call, from: 1, &store).map { .bulk($0) }) }),
    CommandInfo(
      "sinter", -2, "readonly @set", keys: .all,
      run: { call, store throws(CommandError) in
        .set(try intersection(call.arguments.dropFirst(), call, &store).map { .bulk($0) })
      }),
    CommandInfo(
      "sdiff", -2, "readonly @set", keys: .all,
      run: { call, store throws(CommandError) in .set(try difference(call, from: 1, &store).map { .bulk($0) })
      }),
    CommandInfo(
      "sunionstore", -3, "write denyoom @set", keys: .all,
      run: { call, store throws(CommandError) in
        try replace(with: try union(call, from: 2, &store), call, &store)
      }),
    CommandInfo(
      "sinterstore", -3, "write denyoom @set", keys: .all,
      run: { call, store throws(CommandError) in
        try replace(with: try intersection(call.arguments.dropFirst(2), call, &store), call, &store)
      }),
    CommandInfo(
      "sdiffstore", -3, "write denyoom @set", keys: .all,
      run: { call, store throws(CommandError) in
        try replace(with: try difference(call, from: 2, &store), call, &store)
      }),
    CommandInfo("sintercard", -3, "readonly @set", keys: .countedFirst, run: countCommon),
  ]

  private static func set(
    _ key: some ByteString, _ call: CommandCall, _ store: inout Keyspace
  ) throws(CommandError) -> StoredSet? {
    try StoredSet.find(key, in: call.namespace, &store)
  }

  private static func members(
    _ key: some ByteString, _ call: CommandCall, _ store: inout Keyspace
  ) throws(CommandError) -> [Bytes] {
    guard let set = try set(key, call, &store) else { return [] }
    return try set.members(&store)
  }

  // MARK: - Single members

  private static func addMembers(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    store.expect(additions: call.count - 2)
    var set = try StoredSet.findOrCreate(call.key, in: call.namespace, &store)
    var added: Int64 = 0
    for index in 2..<call.count where try set.add(call.arguments.slice(index), &store) { added += 1 }
    if added > 0 { try set.save(&store) }
    return .integer(added)
  }

  private static func removeMembers(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError)
    -> Reply
  {
    guard var set = try set(call.key, call, &store) else { return .integer(0) }
    var removed = 0
    for index in 2..<call.count
    where try set.remove(call.arguments.slice(index), &store) {
      removed += 1
    }
    guard removed > 0 else { return .integer(0) }
    try set.save(&store)
    return .integer(Int64(removed))
  }

  private static func areMembers(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> [Reply]
  {
    let set = try set(call.key, call, &store)
    var replies: [Reply] = []
    for index in 2..<call.count {
      let isThere = try set.map { set throws(CommandError) in
        try set.contains(call.arguments.slice(index), &store)
      }
      replies.append(.integer(isThere == true ? 1 : 0))
    }
    return replies
  }

  private static func moveMember(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    guard var source = try set(call.key, call, &store) else { return .integer(0) }
    let target = try set(call[2], call, &store)
    let member = call.arguments.slice(3)
    guard try source.contains(member, &store) else { return .integer(0) }
    guard call[1] != call[2] else { return .integer(1) }
    try source.remove(member, &store)
    store.command = "srem"
    try source.save(&store)
    store.command = "sadd"
    var filled = try target.orNew(call[2], in: call.namespace, &store)
    if try filled.add(member, &store) { try filled.save(&store) }
    return .integer(1)
  }

  // MARK: - Random members

  private static func popMembers(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    guard call.count <= 3 else { throw .syntax }
    let count = call.count == 3 ? try call.count(2) : 1
    guard var set = try set(call.key, call, &store) else { return call.count == 3 ? .set([]) : .null }
    let chosen = try CollectionMemberAccessor(set.record).chosen(
      min(count, set.count), walk: call.context.walk, &store
    )
    .map(\.field)
    guard !chosen.isEmpty else { return call.count == 3 ? .set([]) : .null }
    if chosen.count == set.count {
      // Removing the key avoids touching each member.
      try store.remove(namespace: call.namespace, key: call.key)
    } else {
      try set.remove(found: chosen, &store)
      try set.save(&store)
    }
    return call.count == 3 ? .set(chosen.map { .bulk($0) }) : .bulk(chosen[0])
  }

  private static func randomOfSet(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply
  {
    guard call.count <= 3 else { throw .syntax }
    return try CommonCollectionCommands.randomMembers(.set, call, &store) { _ in nil }
  }

  // MARK: - Set operations

  private static func union(
    _ call: CommandCall, from first: Int, _ store: inout Keyspace
  ) throws(CommandError) -> [Bytes] {
    var (found, seen) = ([Bytes](), Set<Bytes>())
    for index in first..<call.count {
      for member in try members(call[index], call, &store) where seen.insert(member).inserted {
        found.append(member)
      }
    }
    return StoredSet.ordered(found, by: call.rules)
  }

  /// Returns the members that all sets have in common. The search starts with the smallest set.
  private static func intersection(
    _ keys: some Sequence<Bytes>, _ call: CommandCall, _ store: inout Keyspace
  ) throws(CommandError) -> [Bytes] {
    var (sets, isEmpty) = ([StoredSet](), false)
    for key in keys {
      if let set = try set(key, call, &store) { sets.append(set) } else { isEmpty = true }
    }
    guard !isEmpty, let smallest = sets.min(by: { ($0.count, $0.record.id) < ($1.count, $1.record.id) })
    else { return [] }
    if call.rules.storesTrees, !sets.contains(where: \.record.isPacked) {
      return try SetIntersectionCandidates(common: sets, smallest: smallest, &store).members
    }
    var found = try smallest.members(&store)
    for set in sets where set.record.key != smallest.record.key {
      found = try keep(true, found, in: set, &store)
    }
    return found
  }

  private static func difference(
    _ call: CommandCall, from first: Int, _ store: inout Keyspace
  ) throws(CommandError) -> [Bytes] {
    var (found, sieve) = ([Bytes](), SetIntersectionCandidates?.none)
    if let set = try set(call[first], call, &store) {
      if call.rules.storesTrees, !set.record.isPacked {
        sieve = try SetIntersectionCandidates(set, &store)
      } else {
        found = try set.members(&store)
      }
    }
    for index in first + 1..<max(call.count, first + 1) {
      guard let set = try set(call[index], call, &store) else { continue }
      if set.record.isPacked, let members = sieve.take()?.members { found = members }
      if case .none = sieve {
        found = try keep(false, found, in: set, &store)
      } else {
        try sieve?.keep(false, in: set, &store)
      }
    }
    return StoredSet.ordered(sieve?.members ?? found, by: call.rules)
  }

  /// Returns the members that are in a set, or the ones that aren't. It either looks up each member or reads
  /// the whole set, whichever is less work.
  private static func keep(
    _ isWanted: Bool, _ members: [Bytes], in set: StoredSet, _ store: inout Keyspace
  ) throws(CommandError) -> [Bytes] {
    guard set.count > 4 * members.count else {
      // Reading a small set doesn't pay for comparing many members with it.
      let units: Int = members.reduce(0) { $0 + $1.count + WorkMeter.wordUnits }
      try store.meter.charge(max(units - set.count * WorkMeter.visitUnits, 0))
      let others = Set(try set.members(&store))
      return members.filter { others.contains($0) == isWanted }
    }
    var kept: [Bytes] = []
    for member in members where try set.contains(member[...], &store) == isWanted {
      kept.append(member)
    }
    return kept
  }

  private static func replace(
    with members: [Bytes], _ call: CommandCall, _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    guard !members.isEmpty else {
      try store.remove(namespace: call.namespace, key: call.key)
      return .integer(0)
    }
    var set = try StoredSet.create(call.key, in: call.namespace, &store)
    if CollectionBuilder.takes(members.count, of: .set, by: call.rules) {
      var batch = CollectionMemberBatch()
      for member in members { batch.add(member) }
      set = StoredSet(try CollectionBuilder.build(set.record, from: batch, &store))
    } else {
      let hasTexts = members.contains { NumberText.integer($0) == nil }
      for member in members { try set.add(member[...], keepsOrder: hasTexts, &store) }
    }
    try set.save(&store)
    return .integer(Int64(set.count))
  }

  private static func countCommon(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply
  {
    let keys = try call.countedKeys(1)
    let limit = try call.limit(keys.count + 2)
    if limit > 0 ? call.rules.stopsCountingAtLimit : call.rules.worksByPages {
      var sets: [StoredCollection?] = []
      for key in keys { sets.append(try set(key, call, &store)?.record) }
      return .integer(Int64(try CollectionMemberAccessor.countCommon(in: sets, upTo: limit, &store)))
    }
    let count = try intersection(keys, call, &store).count
    return .integer(Int64(limit == 0 ? count : min(count, limit)))
  }
}

extension CommandCall {
  /// Returns the keys that follow the argument with their number.
  func countedKeys(_ index: Int) throws(CommandError) -> [Bytes] {
    guard let count = NumberText.integer(arguments.slice(index)), count > 0 else {
      throw CommandError("ERR numkeys should be greater than 0")
    }
    guard count <= Int64(self.count - index - 1) else {
      throw CommandError("ERR Number of keys can't be greater than number of args")
    }
    return arguments[(index + 1)...(index + Int(count))].map { $0 }
  }
}
