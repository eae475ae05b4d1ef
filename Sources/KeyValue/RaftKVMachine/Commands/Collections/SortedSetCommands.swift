import RaftCore

/// The commands for individual members of sorted sets.
enum SortedSetCommands {
  static let all: [CommandInfo] = [
    CommandInfo("zadd", -4, "write denyoom fast @sortedset", keys: .one, run: addScored),
    CommandInfo("zincrby", 4, "write denyoom fast @sortedset", keys: .one, run: increaseScore),
    CommandInfo("zrem", -3, "write fast @sortedset", keys: .one, run: removeScored),
    CommandInfo(
      "zcard", 2, "readonly fast @sortedset", keys: .one,
      run: { call, store throws(CommandError) in
        .integer(try CommonCollectionCommands.count(.sortedSet, call, &store))
      }),
    CommandInfo(
      "zscore", 3, "readonly fast @sortedset", keys: .one,
      run: { call, store throws(CommandError) in try scores(call, &store)[0] }),
    CommandInfo(
      "zmscore", -3, "readonly fast @sortedset", keys: .one,
      run: { call, store throws(CommandError) in .array(try scores(call, &store)) }),
    CommandInfo(
      "zrank", -3, "readonly fast @sortedset", keys: .one, hadFixedArity: true,
      run: { call, store throws(CommandError) in try rank(call, isReversed: false, &store) }),
    CommandInfo(
      "zrevrank", -3, "readonly fast @sortedset", keys: .one, hadFixedArity: true,
      run: { call, store throws(CommandError) in try rank(call, isReversed: true, &store) }),
    CommandInfo(
      "zpopmin", -2, "write fast @sortedset", keys: .one,
      run: { call, store throws(CommandError) in try pop(call, isHighest: false, &store) }),
    CommandInfo(
      "zpopmax", -2, "write fast @sortedset", keys: .one,
      run: { call, store throws(CommandError) in try pop(call, isHighest: true, &store) }),
    CommandInfo("zrandmember", -2, "readonly @sortedset", keys: .one, run: randomScored),
    CommandInfo(
      "zscan", -3, "readonly @sortedset", keys: .one,
      run: { call, store throws(CommandError) in
        try CommonCollectionCommands.scanMembers(.sortedSet, call, &store)
      }),
  ]

  static func sortedSet(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> StoredSortedSet?
  {
    try StoredSortedSet.find(call.key, in: call.namespace, &store)
  }

  // MARK: - Adding

  /// The options of ZADD before the scores.
  private struct AddingOptions {
    var onlyNew = false
    var onlyPresent = false
    var onlyGreater = false
    var onlyLess = false
    var countsChanges = false
    var increases = false
    /// The position of the first score.
    var first = 2

    init(_ call: borrowing CommandCall) throws(CommandError) {
      // Options begin with a letter.
      words: while first < call.count, call.arguments.withWord(first, { $0.first ?? 0 >= UInt8(ascii: "A") })
      {
        switch call.option(first) {
        case "NX": onlyNew = true
        case "XX": onlyPresent = true
        case "GT": onlyGreater = true
        case "LT": onlyLess = true
        case "CH": countsChanges = true
        case "INCR": increases = true
        default: break words
        }
        first += 1
      }
      let count = call.count - first
      guard count > 0, count % 2 == 0 else { throw .syntax }
      guard !onlyNew || !onlyPresent else {
        throw CommandError("ERR XX and NX options at the same time are not compatible")
      }
      guard !(onlyGreater && onlyLess), !onlyNew || !onlyGreater && !onlyLess else {
        throw CommandError("ERR GT, LT, and/or NX options at the same time are not compatible")
      }
      guard !increases || count == 2 else {
        throw CommandError("ERR INCR option supports a single increment-element pair")
      }
    }

    /// Whether the options allow a member to get a new score.
    func allows(_ new: Double, insteadOf old: Double?) -> Bool {
      guard let old else { return !onlyPresent }
      return !onlyNew && (!onlyGreater || new > old) && (!onlyLess || new < old)
    }
  }

  private static var noNumber: CommandError { CommandError("ERR resulting score is not a number (NaN)") }

  static func addScored(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let options = try AddingOptions(call)
    guard let firstScore = call.score(options.first) else { throw .notFloat }
    var laterScores: [Double] = []
    for index in stride(from: options.first + 2, to: call.count, by: 2) {
      guard let score = call.score(index) else { throw .notFloat }
      laterScores.append(score)
    }
    store.expect(additions: laterScores.count + 1)
    guard
      var set = try StoredSortedSet.find(call.key, in: call.namespace, creates: !options.onlyPresent, &store)
    else {
      return options.increases ? .null : .integer(0)
    }
    var (added, changed, last) = (0, 0, Double?.none)
    let isInBulk = laterScores.count >= PackedSmallCollection.membersMax
    for position in 0...laterScores.count {
      let member = call.arguments.slice(options.first + 2 * position + 1)
      var score = position == 0 ? firstScore : laterScores[position - 1]
      let old = try set.score(of: member, &store)
      if options.onlyNew, old != nil, call.rules.skipsBeforeAdding { continue }
      if options.increases, let old { score += old }
      guard !score.isNaN else { throw noNumber }
      guard options.allows(score, insteadOf: old) else { continue }
      last = score
      guard old != score else { continue }
      if old == nil { added += 1 } else { changed += 1 }
      let isAbsent = old == nil && call.rules.storesTrees
      try set.set(
        ScoredMember(member.array, score), formerly: old, isAbsent: isAbsent, isInBulk: isInBulk, &store)
    }
    if isInBulk { try set.endBulk(&store) }
    if options.increases { store.command = "zincrby" }
    if added + changed > 0 { try set.save(&store) }
    if options.increases { return last.map { ScoreText.reply($0, by: call.rules) } ?? .null }
    return .integer(Int64(added + (options.countsChanges ? changed : 0)))
  }

  private static func increaseScore(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError)
    -> Reply
  {
    guard let addend = call.score(2) else { throw .notFloat }
    var set = try StoredSortedSet.findOrCreate(call.key, in: call.namespace, &store)
    let old = try set.score(of: call.arguments.slice(3), &store)
    let score = old.map { $0 + addend } ?? addend
    guard !score.isNaN else { throw noNumber }
    try set.set(ScoredMember(call[3], score), formerly: old, &store)
    try set.save(&store)
    return ScoreText.reply(score, by: call.rules)
  }

  // MARK: - Removing

  private static func removeScored(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply
  {
    guard var set = try sortedSet(call, &store) else { return .integer(0) }
    var removed: Int64 = 0
    for index in 2..<call.count {
      guard let score = try set.score(of: call.arguments.slice(index), &store) else { continue }
      try set.remove([ScoredMember(call[index], score)], &store)
      removed += 1
    }
    if removed > 0 { try set.save(&store) }
    return .integer(removed)
  }

  private static func pop(
    _ call: CommandCall, isHighest: Bool, _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    guard call.count <= 3 else { throw .syntax }
    let count = call.count == 3 ? try call.count(2) : 1
    guard let set = try sortedSet(call, &store) else { return .array([]) }
    let members = try set.pop(count, isHighest: isHighest, &store)
    return call.count == 3
      ? .pairs(members.map { $0.pair(by: call.rules) })
      : .array(members.flatMap { [.bulk($0.member), ScoreText.reply($0.score, by: call.rules)] })
  }

  // MARK: - Reading

  private static func scores(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> [Reply] {
    let set = try sortedSet(call, &store)
    var replies: [Reply] = []
    for index in 2..<call.count {
      let score = try set.flatMap { set throws(CommandError) in
        try set.score(of: call.arguments.slice(index), &store)
      }
      try store.meter.charge(score: score ?? 0)
      replies.append(score.map { ScoreText.reply($0, by: call.rules) } ?? .null)
    }
    return replies
  }

  private static func rank(
    _ call: CommandCall, isReversed: Bool, _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    guard call.count <= 4 else { throw call.wrongArity }
    let hasScore = call.count == 4
    guard !hasScore || call.option(3) == "WITHSCORE" else { throw .syntax }
    guard let set = try sortedSet(call, &store),
      let score = try set.score(of: call.arguments.slice(2), &store)
    else { return hasScore ? .nullArray : .null }
    let rank = try set.rank(of: ScoredMember(call[2], score), &store)
    let reply = Reply.integer(Int64(isReversed ? set.count - 1 - rank : rank))
    guard hasScore else { return reply }
    try store.meter.charge(score: score)
    return .array([reply, ScoreText.reply(score, by: call.rules)])
  }

  private static func randomScored(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply
  {
    let hasScores = call.count == 4 && call.option(3) == "WITHSCORES"
    guard call.count <= 3 || hasScores else { throw .syntax }
    return try CommonCollectionCommands.randomMembers(.sortedSet, call, &store) {
      hasScores ? ScoreText.reply(StoredSortedSet.score($0), by: call.rules) : nil
    }
  }
}

extension ScoredMember {
  /// The member and its score as a pair of replies.
  func pair(by rules: Rules) -> Reply.Pair { .init(.bulk(member), ScoreText.reply(score, by: rules)) }
}

extension CommandCall {
  /// Parses an argument as a score or a weight. Returns nil if it's invalid.
  func score(_ index: Int) -> Double? {
    if let score = arguments.withWord(index, { ScoreText.smallInteger(BorrowedBytes($0)) }) { return score }
    let score = ScoreText.parse(arguments.slice(index))
    return score == 0 && rules.rejectsUnderflow && !ScoreText.isExactlyZero(arguments.slice(index))
      ? nil : score
  }

  /// Parses an argument as a non-negative number of members.
  func count(_ index: Int) throws(CommandError) -> Int {
    guard let count = NumberText.integer(arguments.slice(index)), count >= 0 else {
      throw CommandError("ERR value is out of range, must be positive")
    }
    return Int(count)
  }
}
