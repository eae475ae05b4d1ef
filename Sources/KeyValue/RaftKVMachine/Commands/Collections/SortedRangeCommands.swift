import RaftCore

/// The commands for ranges of members in sorted sets.
enum SortedRangeCommands {
  static let all: [CommandInfo] = [
    CommandInfo(
      "zrange", -4, "readonly @sortedset", keys: .one,
      run: { call, store throws(CommandError) in
        try range(call, try RangeRequest(call, from: 1), &store)
      }),
    CommandInfo("zrangestore", -5, "write denyoom @sortedset", keys: .two, run: storeRange),
    rangeCommand("zrevrange", .ranks, isReversed: true),
    rangeCommand("zrangebyscore", .scores, isReversed: false),
    rangeCommand("zrevrangebyscore", .scores, isReversed: true),
    rangeCommand("zrangebylex", .texts, isReversed: false),
    rangeCommand("zrevrangebylex", .texts, isReversed: true),
    countCommand("zcount", .scores), countCommand("zlexcount", .texts),
    removeCommand("zremrangebyrank", .ranks), removeCommand("zremrangebyscore", .scores),
    removeCommand("zremrangebylex", .texts),
  ]

  private static func rangeCommand(_ name: String, _ kind: SortedSetRange.Kind, isReversed: Bool)
    -> CommandInfo
  {
    CommandInfo(
      name, -4, "readonly @sortedset", keys: .one,
      run: { call, store throws(CommandError) in
        try range(call, try RangeRequest(call, kind, isReversed: isReversed), &store)
      })
  }

  private static func countCommand(_ name: String, _ kind: SortedSetRange.Kind) -> CommandInfo {
    CommandInfo(
      name, 4, "readonly fast @sortedset", keys: .one,
      run: { call, store throws(CommandError) in
        let range = try SortedSetRange(kind, 2, 3, of: call)
        guard let set = try SortedSetCommands.sortedSet(call, &store) else { return .integer(0) }
        return .integer(Int64(try set.ranks(range, &store).count))
      })
  }

  private static func removeCommand(_ name: String, _ kind: SortedSetRange.Kind) -> CommandInfo {
    CommandInfo(
      name, 4, "write @sortedset", keys: .one,
      run: { call, store throws(CommandError) in
        let range = try SortedSetRange(kind, 2, 3, of: call)
        guard let set = try SortedSetCommands.sortedSet(call, &store) else { return .integer(0) }
        return .integer(Int64(try set.remove(range, &store)))
      })
  }

  /// The options of a command with a range.
  private struct RangeRequest {
    var range: SortedSetRange
    var isReversed: Bool
    var hasScores = false
    var offset: Int64 = 0
    var limit: Int64 = -1

    /// Parses the arguments of ZRANGE and ZRANGESTORE. The key is at position `key`.
    init(_ call: borrowing CommandCall, from key: Int) throws(CommandError) {
      var kind = SortedSetRange.Kind.ranks
      isReversed = false
      var hasLimit = false
      var index = key + 3
      while index < call.count {
        switch call.option(index) {
        case "BYSCORE": kind = .scores
        case "BYLEX": kind = .texts
        case "REV": isReversed = true
        case "WITHSCORES" where key == 1: hasScores = true
        case "LIMIT" where index + 2 < call.count:
          (offset, limit) = (try call.integer(index + 1), try call.integer(index + 2))
          hasLimit = limit != -1
          index += 2
        default: throw .syntax
        }
        index += 1
      }
      guard !hasLimit || kind != .ranks else {
        throw CommandError(
          "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX")
      }
      if kind == .ranks, call.rules.ignoresOffsetOfRanks { offset = 0 }
      guard !hasScores || kind != .texts else {
        throw CommandError("ERR syntax error, WITHSCORES not supported in combination with BYLEX")
      }
      let isSwapped = isReversed && kind != .ranks
      range = try SortedSetRange(kind, isSwapped ? key + 2 : key + 1, isSwapped ? key + 1 : key + 2, of: call)
    }

    /// Parses the arguments of the older commands, each of which supports one kind of range.
    init(_ call: borrowing CommandCall, _ kind: SortedSetRange.Kind, isReversed: Bool) throws(CommandError) {
      self.isReversed = isReversed
      let isSwapped = isReversed && kind != .ranks
      var index = 4
      while index < call.count {
        switch call.option(index) {
        case "WITHSCORES" where kind != .texts: hasScores = true
        case "LIMIT" where kind != .ranks && index + 2 < call.count:
          (offset, limit) = (try call.integer(index + 1), try call.integer(index + 2))
          index += 2
        default: throw .syntax
        }
        index += 1
      }
      range = try SortedSetRange(kind, isSwapped ? 3 : 2, isSwapped ? 2 : 3, of: call)
    }
  }

  private static func members<List: ScoredMemberCollector>(
    _ request: RangeRequest, in set: StoredSortedSet, _ store: inout Keyspace
  ) throws(CommandError) -> List {
    guard request.offset >= 0 else { return List() }
    return try set.members(
      request.range, isReversed: request.isReversed, offset: Int(request.offset),
      limit: request.limit < 0 ? .max : Int(request.limit), as: List.self, &store)
  }

  private static func range(
    _ call: CommandCall, _ request: RangeRequest, _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    guard let set = try SortedSetCommands.sortedSet(call, &store) else { return .array([]) }
    let found: ScoredMemberReplyBuffer = try members(request, in: set, &store)
    return try found.reply(
      hasScores: request.hasScores, mayBeFlat: call.mayReplyFlat, by: call.rules, &store.meter)
  }

  private static func storeRange(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let request = try RangeRequest(call, from: 2)
    let source = try StoredSortedSet.find(call[2], in: call.namespace, &store)
    let found: [ScoredMember] =
      try source.map { set throws(CommandError) in try members(request, in: set, &store) } ?? []
    // Redis knows the size of the result in advance only for ranks.
    let isInBulk = request.range.isOfRanks && found.count > PackedSmallCollection.membersMax
    return try replace(call.key, with: found, isInBulk: isInBulk, call, &store)
  }

  /// Replaces a key with a new sorted set, or removes the key if there are no members.
  static func replace(
    _ key: some ByteString, with members: [ScoredMember], isInBulk: Bool = true, _ call: CommandCall,
    _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    guard CollectionBuilder.takes(members.count, of: .sortedSet, by: call.rules) else {
      return try insert(members, into: key, isInBulk: isInBulk, call, &store)
    }
    // Redis fills a packed set first, which has no -0.
    let packed = members.prefix(isInBulk ? 0 : PackedSmallCollection.membersMax)
    let unsigned = packed.prefix { $0.member.count <= PackedSmallCollection.itemBytesMax }.count
    var batch = CollectionMemberBatch()
    for (index, each) in members.enumerated() {
      batch.add(each.member, score: index < unsigned && each.score == 0 ? 0 : each.score)
    }
    return try build(key, from: batch, call, &store)
  }

  /// Replaces the key at once, with distinct members in any order. ``CollectionBuilder`` must take that many.
  static func build(
    _ key: some ByteString, from batch: CollectionMemberBatch, _ call: CommandCall, _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    let empty = try store.newCollection(.sortedSet, key, in: call.namespace)
    let set = try CollectionBuilder.build(empty, from: batch, &store)
    try store.save(set)
    return .integer(Int64(set.count))
  }

  /// Replaces the key member by member.
  private static func insert(
    _ members: [ScoredMember], into key: some ByteString, isInBulk: Bool, _ call: CommandCall,
    _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    guard !members.isEmpty else {
      try store.remove(namespace: call.namespace, key: key)
      return .integer(0)
    }
    var set = try StoredSortedSet.create(key, in: call.namespace, &store)
    for member in members { try set.set(member, formerly: nil, isInBulk: isInBulk, &store) }
    if isInBulk { try set.endBulk(&store) }
    try set.save(&store)
    return .integer(Int64(set.count))
  }
}

extension SortedSetRange {
  /// Parses two arguments, which are the lower and the upper bound.
  init(_ kind: Kind, _ lower: Int, _ upper: Int, of call: borrowing CommandCall) throws(CommandError) {
    let (low, high) = (call.arguments.slice(lower), call.arguments.slice(upper))
    switch kind {
    case .ranks: self = .ranks(try call.integer(lower), try call.integer(upper))
    case .scores: self = .scores(lower: try ScoreBound(low), upper: try ScoreBound(high))
    case .texts: self = .texts(lower: try LexBound(low), upper: try LexBound(high))
    }
  }
}
