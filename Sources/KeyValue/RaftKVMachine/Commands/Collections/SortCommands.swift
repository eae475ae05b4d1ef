import RaftCore

/// The commands that sort the members of a list, a set or a sorted set.
enum SortCommands {
  static let all: [CommandInfo] = [
    CommandInfo("sort", -2, "write denyoom @set @sortedset @list @dangerous", keys: .one, run: sort),
    CommandInfo("sort_ro", -2, "readonly @set @sortedset @list @dangerous", keys: .one, run: sort),
  ]

  /// The options of SORT.
  private struct SortRequest {
    var by: ByOrGetPattern?
    /// Whether the members keep their original order.
    var isUnsorted = false
    var shown: [ByOrGetPattern] = []
    var (offset, limit) = (Int64(0), Int64(-1))
    var (isAlphabetic, isDescending) = (false, false)
    var target: Bytes?

    init(_ call: CommandCall) throws(CommandError) {
      var index = 2
      while index < call.count {
        let left = call.count - index - 1
        switch call.option(index) {
        case "ASC": isDescending = false
        case "DESC": isDescending = true
        case "ALPHA": isAlphabetic = true
        case "LIMIT" where left >= 2:
          (offset, limit) = (try call.integer(index + 1), try call.integer(index + 2))
          index += 2
        case "STORE" where left >= 1 && call.info.isWrite:
          target = call[index + 1]
          index += 1
        case "BY" where left >= 1:
          by = ByOrGetPattern(call[index + 1])
          isUnsorted = by?.star == nil
          index += 1
        case "GET" where left >= 1:
          shown.append(ByOrGetPattern(call[index + 1]))
          index += 1
        default: throw .syntax
        }
        index += 1
      }
    }

    /// Returns the positions that LIMIT selects in a result.
    func window(among total: Int) -> Range<Int> {
      let first = Int(min(max(offset, 0), Int64(total)))
      return first..<first + (limit < 0 ? total - first : min(Int(limit), total - first))
    }
  }

  /// The pattern for a value that belongs to a member. It names a key or a field of a hash, where the member
  /// replaces the star.
  private struct ByOrGetPattern {
    let text: Bytes
    /// The position of the star; nil if there is none.
    let star: Int?
    private let field: Bytes?

    init(_ text: Bytes) {
      star = text.firstIndex(of: UInt8(ascii: "*"))
      let arrow = star.flatMap { star in
        (star + 1..<max(text.count - 2, star + 1)).first { text[$0] == 0x2D && text[$0 + 1] == 0x3E }
      }
      self.text = arrow.map { Bytes(text[..<$0]) } ?? text
      field = arrow.map { Bytes(text[($0 + 2)...]) }
    }

    func value(
      for member: Bytes, _ call: CommandCall, _ store: inout Keyspace
    ) throws(CommandError) -> Bytes? {
      if text == [UInt8(ascii: "#")] { return member }
      guard let star else { return nil }
      try store.meter.charge(text.count + member.count)
      let key = text[..<star] + member + text[(star + 1)...]
      guard let kind = try store.header(namespace: call.namespace, key: Bytes(key))?.kind else { return nil }
      guard let field else {
        return kind.isString ? try store.value(namespace: call.namespace, key: Bytes(key))?.payload : nil
      }
      guard kind == .hash, let hash = try StoredHash.find(Bytes(key), in: call.namespace, &store) else {
        return nil
      }
      return try hash.value(of: field[...], &store)
    }
  }

  private static func sort(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let request = try SortRequest(call)
    let members = try selectedMembers(call, request, &store)
    // Patterns without a star look nothing up. Reading a member pays for only a few of them.
    let plain: Int = request.shown.count { $0.star == nil }
    try store.meter.charge(members.count * max(plain - 4, 0) * 2 * WorkMeter.wordUnits)
    var items = SizeLimitedReplyList(store.meter)
    for member in members {
      guard !request.shown.isEmpty else {
        try items.append(.bulk(member))
        continue
      }
      for pattern in request.shown {
        try items.append(try pattern.value(for: member, call, &store).map { .bulk($0) } ?? .null)
      }
    }
    guard let target = request.target else { return .array(items.items) }
    guard !items.items.isEmpty else {
      try store.remove(namespace: call.namespace, key: target)
      return .integer(0)
    }
    var list = try StoredList.create(target, in: call.namespace, &store)
    try list.append(count: items.items.count, &store) { [items = items.items] index -> Bytes in
      if case .bulk(let bytes) = items[index] { bytes } else { [] }
    }
    try list.save(&store)
    return .integer(Int64(list.count))
  }

  /// Returns the members within the LIMIT, in the order of the result.
  private static func selectedMembers(
    _ call: CommandCall, _ request: SortRequest, _ store: inout Keyspace
  ) throws(CommandError) -> ArraySlice<Bytes> {
    let source = try source(call, &store)
    if let source, source.kind != .set, request.isUnsorted, call.rules.scalesLikeRedis {
      let window = request.window(among: source.count)
      guard request.isDescending else { return try members(ranked: window, of: source, &store)[...] }
      let ranks = source.count - window.upperBound..<source.count - window.lowerBound
      return ArraySlice(try members(ranked: ranks, of: source, &store).reversed())
    }
    var all: [Bytes] = []
    if let source { all = try membersToSort(of: source, request, &store) }
    if !request.isUnsorted {
      all = try sorted(all, request, call, &store)
    } else if request.isDescending, try store.header(namespace: call.namespace, key: call.key)?.kind != .set {
      all.reverse()
    }
    return all[request.window(among: all.count)]
  }

  private static func source(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError)
    -> StoredCollection?
  {
    guard let header = try store.header(namespace: call.namespace, key: call.key) else { return nil }
    guard [.list, .set, .sortedSet].contains(header.kind),
      let collection = try store.collection(header.kind, call.key, in: call.namespace)
    else { throw .wrongType }
    return collection
  }

  /// Returns a range of a list or a sorted set.
  private static func members(ranked ranks: Range<Int>, of source: StoredCollection, _ store: inout Keyspace)
    throws(CommandError) -> [Bytes]
  {
    guard !ranks.isEmpty else { return [] }
    guard source.kind == .sortedSet else { return try StoredList(source).elements(ranks, &store) }
    let scored: [ScoredMember] = try StoredSortedSet(source).members(ranked: ranks, &store)
    return scored.map(\.member)
  }

  private static func membersToSort(
    of source: StoredCollection, _ request: SortRequest, _ store: inout Keyspace
  ) throws(CommandError) -> [Bytes] {
    guard source.kind == .set else { return try members(ranked: 0..<source.count, of: source, &store) }
    let all = try StoredSet(source).members(&store)
    guard request.isUnsorted else { return all }
    for member in all { try store.meter.charge(LexicographicMemberOrder.units(toSort: member)) }
    return all.sorted(by: LexicographicMemberOrder.precedes)
  }

  private static func sorted(
    _ members: [Bytes], _ request: SortRequest, _ call: CommandCall, _ store: inout Keyspace
  ) throws(CommandError) -> [Bytes] {
    func isWhiteSpace(_ byte: UInt8) -> Bool { byte == 0x20 || (0x09...0x0D).contains(byte) }
    var items = SortItems()
    for member in members {
      var weight = request.by == nil ? member : try request.by?.value(for: member, call, &store)
      // Redis reads a number as C does, up to a zero byte.
      if !request.isAlphabetic, call.rules.followsRedis74, let end = weight?.firstIndex(of: 0) {
        weight = weight.map { Bytes($0[..<end]) }
      }
      var number = 0.0
      if !request.isAlphabetic, let weight, !weight.isEmpty {
        let padding = call.rules.sortsPaddedNumbers ? weight.prefix(64).prefix(while: isWhiteSpace).count : 0
        guard let parsed = ScoreText.parse(weight.dropFirst(padding)) else {
          throw CommandError("ERR One or more scores can't be converted into double")
        }
        number = parsed
      }
      items.add(
        member, weight: weight, isWeightCompared: request.isAlphabetic && request.by != nil, number: number)
    }
    try store.meter.charge(items.units)
    return items.order(isDescending: request.isDescending).map { members[$0] }
  }
}
