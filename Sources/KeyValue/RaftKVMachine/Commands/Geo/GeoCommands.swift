import RaftCore

/// The commands for places. They work on sorted sets whose scores are ``GeoPoint``s.
enum GeoCommands {
  static let all: [CommandInfo] = [
    CommandInfo("geoadd", -5, "write denyoom @geo", keys: .one, run: add),
    CommandInfo("geodist", -4, "readonly @geo", keys: .one, run: distance),
    CommandInfo(
      "geohash", -2, "readonly @geo", keys: .one,
      run: { call, store throws(CommandError) in
        try describe(call, &store) { $0.map { .bulk($0.hash) } ?? .null }
      }),
    CommandInfo(
      "geopos", -2, "readonly @geo", keys: .one,
      run: { call, store throws(CommandError) in try describe(call, &store) { $0.map(reply) ?? .nullArray } }),
    searching("georadius", -6, "write denyoom movablekeys", .aroundPoint, keys: storing(from: 6)),
    searching("georadius_ro", -6, "readonly", .aroundPoint),
    searching("georadiusbymember", -5, "write denyoom movablekeys", .aroundMember, keys: storing(from: 5)),
    searching("georadiusbymember_ro", -5, "readonly", .aroundMember),
    searching("geosearch", -7, "readonly", .named),
    searching("geosearchstore", -8, "write denyoom", .named, keys: .two),
  ]

  private static func storing(from start: Int) -> KeyPositions {
    KeyPositions(first: 1, last: 1, step: 1, optionsStart: start)
  }

  private static func searching(
    _ name: String, _ arity: Int, _ flags: String, _ form: GeoRequest.AreaSyntax, keys: KeyPositions = .one
  ) -> CommandInfo {
    CommandInfo(
      name, arity, flags + " @geo", keys: keys,
      run: { call, store throws(CommandError) in try search(call, form, &store) })
  }

  /// The work to find the distance of a place and sort it, or to write its numbers as text.
  static let placeUnits = 3 << 10

  private static func add(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let options = (2..<call.count).lazy.map(call.option).prefix { ["NX", "XX", "CH"].contains($0) }
    let first = 2 + options.count
    guard (call.count - first) % 3 == 0, !(options.contains("NX") && options.contains("XX")) else {
      throw .syntax
    }
    try store.meter.charge(call.arguments.bytes.count + call.count / 3 * WorkMeter.visitUnits)
    var words = Array(call.arguments.prefix(first))
    for index in stride(from: first, to: call.count, by: 3) {
      words += [NumberText.text(Int64(try call.point(index).score)), call[index + 2]]
    }
    let adding = CommandCall(
      arguments: Words(words), namespace: call.namespace, info: call.info, context: call.context,
      rules: call.rules)
    return try SortedSetCommands.addScored(adding, &store)
  }

  private static func distance(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    guard call.count <= 5 else { throw .syntax }
    let unit = call.count == 5 ? try call.meters(inUnit: 4) : 1
    guard let set = try SortedSetCommands.sortedSet(call, &store),
      let one = try set.score(of: call[2], &store),
      let other = try set.score(of: call[3], &store)
    else { return .null }
    return .bulk((GeoPoint(score: one).distance(to: GeoPoint(score: other)) / unit).text(decimals: 4))
  }

  private static func describe(_ call: CommandCall, _ store: inout Keyspace, _ reply: (GeoPoint?) -> Reply)
    throws(CommandError) -> Reply
  {
    let set = try SortedSetCommands.sortedSet(call, &store)
    var replies: [Reply] = []
    for index in 2..<call.count {
      try store.meter.charge(placeUnits)
      replies.append(
        reply(try set?.score(of: call.arguments.slice(index), &store).map { GeoPoint(score: $0) }))
    }
    return .array(replies)
  }

  private static func reply(_ point: GeoPoint) -> Reply {
    .array([point.longitude, point.latitude].map { .double(ExtendedPrecisionFloat($0).text) })
  }

  // MARK: - Searching

  private typealias Found = (place: ScoredMember, meters: Double)

  private static func search(_ call: CommandCall, _ form: GeoRequest.AreaSyntax, _ store: inout Keyspace)
    throws(CommandError) -> Reply
  {
    let source = call[call.info.keys == .two ? 2 : 1]
    let set = try StoredSortedSet.find(source, in: call.namespace, &store)
    let request = try GeoRequest(call, form, in: set, &store)
    var found: [Found] = []
    if let set, let area = request.area {
      found = try places(of: set, in: area, limit: request.takesAny ? request.count : nil, &store)
    }
    // The order of places at the same distance must not depend on the sorting method of the standard library.
    if let isAscending = request.isAscending {
      var keys = found.indices.map { (isAscending ? found[$0].meters : -found[$0].meters, $0) }
      keys.sort { $0 < $1 }
      found = keys.prefix(request.count ?? .max).map { found[$0.1] }
    }
    found = Array(found.prefix(request.count ?? .max))
    if let target = request.target {
      let members = found.map {
        request.storesDistances ? ScoredMember($0.place.member, $0.meters / request.unit) : $0.place
      }
      return try SortedRangeCommands.replace(target, with: members, call, &store)
    }
    if request.hasDetails { try store.meter.charge(found.count * placeUnits) }
    return .array(found.map { reply($0, to: request) })
  }

  private static func places(of set: StoredSortedSet, in area: GeoArea, limit: Int?, _ store: inout Keyspace)
    throws(CommandError) -> [Found]
  {
    var found: [Found] = []
    let pageSize = limit == nil ? Int.max : 1_024
    for cell in area.cells {
      var (offset, hasMore) = (0, true)
      while hasMore {
        let page = try set.members(cell.scores, isReversed: false, offset: offset, limit: pageSize, &store)
        for place in page {
          try store.meter.charge(placeUnits + 8 * area.edgeCount)
          if let meters = area.distance(to: GeoPoint(score: place.score)) { found.append((place, meters)) }
          if found.count == limit { return found }
        }
        (offset, hasMore) = (offset + page.count, page.count == pageSize)
      }
    }
    return found
  }

  private static func reply(_ found: Found, to request: GeoRequest) -> Reply {
    guard request.hasDetails else { return .bulk(found.place.member) }
    var parts: [Reply] = [.bulk(found.place.member)]
    if request.showsDistance { parts.append(.bulk((found.meters / request.unit).text(decimals: 4))) }
    if request.showsScore { parts.append(.integer(Int64(exactly: found.place.score.rounded(.down)) ?? 0)) }
    if request.showsPoint { parts.append(reply(GeoPoint(score: found.place.score))) }
    return .array(parts)
  }
}
