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
    var members = try membersToSort(call, request, &store)
    if !request.isUnsorted {
      members = try sorted(members, request, call, &store)
    } else if request.isDescending, try store.header(namespace: call.namespace, key: call.key)?.kind != .set {
      members.reverse()
    }
    let first = Int(min(max(request.offset, 0), Int64(members.count)))
    let count = request.limit < 0 ? members.count - first : min(Int(request.limit), members.count - first)
    // Patterns without a star look nothing up. Reading a member pays for only a few of them.
    let plain: Int = request.shown.count { $0.star == nil }
    try store.meter.charge(count * max(plain - 4, 0) * 2 * WorkMeter.wordUnits)
    var items = SizeLimitedReplyList(store.meter)
    for member in members[first..<first + count] {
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

  private static func membersToSort(
    _ call: CommandCall, _ request: SortRequest, _ store: inout Keyspace
  ) throws(CommandError) -> [Bytes] {
    guard let header = try store.header(namespace: call.namespace, key: call.key) else { return [] }
    guard [.list, .set, .sortedSet].contains(header.kind),
      let collection = try store.collection(header.kind, call.key, in: call.namespace)
    else { throw .wrongType }
    switch collection.kind {
    case .list: return try StoredList(collection).elements(0..<collection.count, &store)
    case .sortedSet: return try StoredSortedSet(collection).all(&store).map(\.member)
    default:
      let members = try StoredSet(collection).members(&store)
      guard request.isUnsorted else { return members }
      for member in members { try store.meter.charge(LexicographicMemberOrder.units(toSort: member)) }
      return members.sorted(by: LexicographicMemberOrder.precedes)
    }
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
