import RaftCore

/// The commands for unions, intersections, and differences of sorted sets.
enum SortedUnionCommands {
  static let all: [CommandInfo] = [
    CommandInfo(
      "zunion", -3, "readonly @sortedset", keys: .countedFirst,
      run: { call, store throws(CommandError) in try join(.union, call, &store) }),
    CommandInfo(
      "zinter", -3, "readonly @sortedset", keys: .countedFirst,
      run: { call, store throws(CommandError) in try join(.intersection, call, &store) }),
    CommandInfo(
      "zdiff", -3, "readonly @sortedset", keys: .countedFirst,
      run: { call, store throws(CommandError) in try join(.difference, call, &store) }),
    CommandInfo(
      "zunionstore", -4, "write denyoom @sortedset", keys: .targetAndCounted,
      run: { call, store throws(CommandError) in try storeJoined(.union, call, &store) }),
    CommandInfo(
      "zinterstore", -4, "write denyoom @sortedset", keys: .targetAndCounted,
      run: { call, store throws(CommandError) in try storeJoined(.intersection, call, &store) }),
    CommandInfo(
      "zdiffstore", -4, "write denyoom @sortedset", keys: .targetAndCounted,
      run: { call, store throws(CommandError) in try storeJoined(.difference, call, &store) }),
    CommandInfo("zintercard", -3, "readonly @sortedset", keys: .countedFirst, run: countCommonScored),
  ]

  private enum SetOperation {
    case union, intersection, difference
  }

  private enum ScoreAggregate {
    case sum, least, greatest
    /// The sum of the weights.
    case count

    func joined(_ one: Double, _ other: Double, by rules: Rules) -> Double {
      switch self {
      // The sum of opposite infinities counts as 0.
      case .sum, .count: (one + other).isNaN ? 0 : one + other
      case .least: other < one ? other : one
      case .greatest: other > one || other == one && !rules.joinsSmallestFirst ? other : one
      }
    }
  }

  /// The arguments of such a command, starting with the number of keys.
  private struct SetOperationArguments {
    var keys: [Bytes] = []
    var weights: [Double] = []
    var rule = ScoreAggregate.sum
    var hasScores = false

    init(_ keys: [Bytes]) {
      self.keys = keys
      weights = Array(repeating: 1, count: keys.count)
    }

    init(_ keys: [Bytes], _ call: CommandCall, from first: Int, _ joining: SetOperation) throws(CommandError)
    {
      self.init(keys)
      var index = first + 1 + keys.count
      while index < call.count {
        switch call.option(index) {
        case "WEIGHTS" where joining != .difference && index + keys.count < call.count:
          for place in keys.indices {
            guard let weight = call.score(index + 1 + place) else {
              throw CommandError("ERR weight value is not a float")
            }
            weights[place] = weight
          }
          index += keys.count
        case "AGGREGATE" where joining != .difference && index + 1 < call.count:
          switch call.option(index + 1) {
          case "SUM": rule = .sum
          case "MIN": rule = .least
          case "MAX": rule = .greatest
          case "COUNT" where call.rules.followsRedis88: rule = .count
          default: throw .syntax
          }
          index += 1
        case "WITHSCORES" where first == 1: hasScores = true
        default: throw .syntax
        }
        index += 1
      }
    }
  }

  /// Parses the arguments. If they are invalid, a key with a value of the wrong kind takes precedence, as in
  /// Redis.
  private static func request(
    _ call: CommandCall, from first: Int, _ joining: SetOperation, _ store: inout Keyspace
  ) throws(CommandError) -> SetOperationArguments {
    let keys = try call.keysToJoin(first)
    do throws(CommandError) { return try SetOperationArguments(keys, call, from: first, joining) } catch {
      for key in keys {
        let kind = try store.header(namespace: call.namespace, key: key)?.kind
        guard [nil, .set, .sortedSet].contains(kind) else { throw .wrongType }
      }
      throw error
    }
  }

  /// Returns the set or sorted set of a key.
  private static func input(
    _ key: Bytes, _ call: CommandCall, _ store: inout Keyspace
  ) throws(CommandError) -> StoredCollection? {
    guard let header = try store.header(namespace: call.namespace, key: key) else { return nil }
    return try store.collection(header.kind == .set ? .set : .sortedSet, key, in: call.namespace)
  }

  /// Returns the members of a sorted set, or those of a set with a score of 1.
  ///
  /// - Parameter candidates: The only members to look for; nil for all.
  private static func scoredMembers(
    of set: StoredCollection?, among candidates: [ScoredMember]? = nil, _ store: inout Keyspace
  ) throws(CommandError) -> [ScoredMember] {
    guard let set else { return [] }
    func scored(_ member: Bytes, _ value: Bytes) -> ScoredMember {
      ScoredMember(member, set.kind == .set ? 1 : StoredSortedSet.score(value))
    }
    if candidates == nil, set.kind == .sortedSet, set.hasTree { return try StoredSortedSet(set).all(&store) }
    guard let candidates else { return try CollectionMemberAccessor(set).all(&store).map(scored) }
    var found: [ScoredMember] = []
    for member in candidates.map(\.member) {
      if let value = try CollectionMemberAccessor.value(of: member, in: set, &store) {
        found.append(scored(member, value))
      }
    }
    return found
  }

  /// Returns the result in the order of hashes.
  private static func joined(
    _ joining: SetOperation, _ request: SetOperationArguments, _ call: CommandCall, _ store: inout Keyspace
  ) throws(CommandError) -> CollectionMemberBatch {
    var sets: [StoredCollection?] = []
    for key in request.keys { sets.append(try input(key, call, &store)) }
    // The result is a part of this set, so looking up its members can replace reading a larger one.
    let superset: StoredCollection? =
      switch joining {
      case .union: nil
      case .intersection: sets.min { $0?.count ?? 0 < $1?.count ?? 0 } ?? nil
      case .difference: sets[0]
      }
    guard joining == .union || superset != nil else { return CollectionMemberBatch() }
    let candidates = try scoredMembers(of: superset, &store)
    let lookupUnits: Int = candidates.reduce(0) { $0 + WorkMeter.lookupUnits + $1.member.count }
    var (result, joinedSize) = (CollectionMemberBatch(), 0)
    var inputs: [(set: StoredCollection?, weight: Double)] = zip(sets, request.weights).map { ($0, $1) }
    if joining != .difference, call.rules.joinsSmallestFirst {
      inputs.sort { ($0.set?.count ?? 0) < ($1.set?.count ?? 0) }
    }
    for (number, (set, weight)) in inputs.enumerated() {
      // Zero times infinity counts as 0, except in the later sets of an intersection.
      let keepsNaN = joining == .intersection && number > 0 && call.rules.joinsSmallestFirst
      let prefersLookups = superset != nil && set?.count ?? 0 > lookupUnits / WorkMeter.visitUnits
      let members =
        try set?.key == superset?.key
        ? candidates : scoredMembers(of: set, among: prefersLookups ? candidates : nil, &store)
      for member in members {
        try store.meter.charge(WorkMeter.visitUnits + LexicographicMemberOrder.units(toSort: member.member))
        let weighted = request.rule == .count ? weight : member.score * weight
        // A member that is subtracted counts twice, so that only those of the first set alone count once.
        let times = joining == .difference && number > 0 ? 2 : 1
        result.add(member.member, score: weighted.isNaN && !keepsNaN ? 0 : weighted, times: times)
      }
      // Counter-example to joining only at the end: a request names one large set a thousand times.
      let isLast = number == inputs.count - 1
      guard isLast || number > 0 && result.size > 2 * joinedSize + (64 << 10) else { continue }
      result.joinScores(
        by: { [rules = call.rules] in request.rule.joined($0, $1, by: rules) },
        keepingAdded: joining == .union ? nil : joining == .intersection ? number + 1 : 1)
      if !isLast { result.compact() }
      joinedSize = result.size
    }
    try store.meter.charge(result.count * WorkMeter.visitUnits)
    return result
  }

  private static func join(
    _ joining: SetOperation, _ call: CommandCall, _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    let request = try request(call, from: 1, joining, &store)
    var result = try joined(joining, request, call, &store)
    result.sortByScore()
    var members = ScoredMemberReplyBuffer()
    try result.visitScores { members.add($0, score: $1) }
    return try members.reply(
      hasScores: request.hasScores, mayBeFlat: call.mayReplyFlat, by: call.rules, &store.meter)
  }

  private static func storeJoined(
    _ joining: SetOperation, _ call: CommandCall, _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    var result = try joined(joining, try request(call, from: 2, joining, &store), call, &store)
    if CollectionBuilder.takes(result.count, of: .sortedSet, by: call.rules) {
      return try SortedRangeCommands.build(call.key, from: result, call, &store)
    }
    result.sortByScore()
    return try SortedRangeCommands.replace(call.key, with: result.scoredMembers, call, &store)
  }

  private static func countCommonScored(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError)
    -> Reply
  {
    let keys = try call.keysToJoin(1)
    // An invalid limit is reported below, after a key of the wrong kind.
    if let limit = try? call.limit(keys.count + 2),
      limit > 0 ? call.rules.stopsCountingAtLimit : call.rules.worksByPages
    {
      var sets: [StoredCollection?] = []
      for key in keys { sets.append(try input(key, call, &store)) }
      return .integer(Int64(try CollectionMemberAccessor.countCommon(in: sets, upTo: limit, &store)))
    }
    let members = try joined(.intersection, SetOperationArguments(keys), call, &store)
    let (limit, count) = (try call.limit(keys.count + 2), members.count)
    return .integer(Int64(limit == 0 ? count : min(count, limit)))
  }
}

extension CommandCall {
  /// Returns the keys that follow the argument with their number.
  func keysToJoin(_ index: Int) throws(CommandError) -> [Bytes] {
    let count = try integer(index)
    guard count > 0 else {
      throw CommandError("ERR at least 1 input key is needed for '\(info.name)' command")
    }
    guard count <= Int64(self.count - index - 1) else { throw .syntax }
    return arguments[(index + 1)...(index + Int(count))].map { $0 }
  }

  /// Parses the value of `LIMIT`, the only option at `index`. Returns 0 if it's missing.
  func limit(_ index: Int) throws(CommandError) -> Int {
    guard index < count else { return 0 }
    guard count == index + 2, option(index) == "LIMIT" else { throw .syntax }
    guard let limit = NumberText.integer(arguments.slice(index + 1)), limit >= 0 else {
      throw CommandError("ERR LIMIT can't be negative")
    }
    return Int(limit)
  }
}
