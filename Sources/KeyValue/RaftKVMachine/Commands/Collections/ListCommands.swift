import RaftCore

/// The non-blocking commands for lists.
enum ListCommands {
  static let all: [CommandInfo] = [
    pushCommand("lpush", .left, onlyIfPresent: false), pushCommand("rpush", .right, onlyIfPresent: false),
    pushCommand("lpushx", .left, onlyIfPresent: true), pushCommand("rpushx", .right, onlyIfPresent: true),
    CommandInfo(
      "lpop", -2, "write fast @list", keys: .one,
      run: { call, store throws(CommandError) in try pop(call, .left, &store) }),
    CommandInfo(
      "rpop", -2, "write fast @list", keys: .one,
      run: { call, store throws(CommandError) in try pop(call, .right, &store) }),
    CommandInfo(
      "llen", 2, "readonly fast @list", keys: .one,
      run: { call, store throws(CommandError) in
        .integer(try CommonCollectionCommands.count(.list, call, &store))
      }),
    CommandInfo("lindex", 3, "readonly @list", keys: .one, run: elementAtIndex),
    CommandInfo("lrange", 4, "readonly @list", keys: .one, run: elementRange),
    CommandInfo("lset", 4, "write denyoom @list", keys: .one, run: setElement),
    CommandInfo("ltrim", 4, "write @list", keys: .one, run: trimList),
    CommandInfo("lrem", 4, "write @list", keys: .one, run: removeElements),
    CommandInfo("linsert", 5, "write denyoom @list", keys: .one, run: insertElement),
    CommandInfo("lpos", -3, "readonly @list", keys: .one, run: findElement),
    CommandInfo(
      "lmove", 5, "write denyoom @list", keys: .two,
      run: { call, store throws(CommandError) in
        try move(try call.listEnd(3), to: try call.listEnd(4), call, &store)
      }),
    CommandInfo(
      "rpoplpush", 3, "write denyoom @list", keys: .two,
      run: { call, store throws(CommandError) in try move(.right, to: .left, call, &store) }),
  ]

  static func list(
    _ key: some ByteString, _ call: CommandCall, _ store: inout Keyspace
  ) throws(CommandError) -> StoredList? {
    try StoredList.find(key, in: call.namespace, &store)
  }

  // MARK: - Both ends

  private static func pushCommand(
    _ name: String, _ end: StoredList.End, onlyIfPresent: Bool
  ) -> CommandInfo {
    CommandInfo(
      name, -3, "write denyoom fast @list", keys: .one,
      run: { call, store throws(CommandError) in
        guard var list = try StoredList.find(call.key, in: call.namespace, creates: !onlyIfPresent, &store)
        else {
          return .integer(0)
        }
        let isInBulk = call.count > 16 && end == .right && call.rules.worksByPages
        for index in 2..<call.count {
          try store.meter.checkLength(call.arguments.length(of: index))
          if !isInBulk { try list.push(call.arguments.slice(index), end, &store) }
        }
        if isInBulk { try list.append(count: call.count - 2, &store) { call.arguments.slice($0 + 2) } }
        try list.save(&store)
        return .integer(Int64(list.count))
      })
  }

  private static func pop(
    _ call: CommandCall, _ end: StoredList.End, _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    guard call.count <= 3 else { throw call.wrongArity }
    let count = call.count == 3 ? try call.count(2) : 1
    guard var list = try list(call.key, call, &store) else { return call.count == 3 ? .nullArray : .null }
    guard count > 0 else { return .array([]) }
    let elements = try list.pop(count, end, &store)
    try list.save(&store)
    return call.count == 3 ? .array(elements.map { .bulk($0) }) : .bulk(elements.first ?? [])
  }

  /// Moves an element from an end of one list to an end of another list, or of the same one.
  ///
  /// - Returns: Null if the list was empty.
  static func move(
    _ end: StoredList.End, to other: StoredList.End, _ call: CommandCall, _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    guard var source = try list(call.key, call, &store) else { return .null }
    let targetKey = call.arguments.slice(2)
    let target = try list(targetKey, call, &store)
    let element = try source.pop(1, end, &store).first ?? []
    let (pop, push) = (end == .left ? "lpop" : "rpop", other == .left ? "lpush" : "rpush")
    if call.key == targetKey {
      try source.push(element, other, &store)
      store.command = "\(push)|\(pop)"
      try source.save(&store)
    } else {
      store.command = end == .left ? "lmove|lpop" : "lmove|rpop"
      try source.save(&store)
      store.command = push
      var filled = try target.orNew(targetKey, in: call.namespace, &store)
      try filled.push(element, other, &store)
      try filled.save(&store)
    }
    return .bulk(element)
  }

  // MARK: - By position

  /// Converts a position in a command to an index, or returns nil if there is no such element. Negative
  /// positions count from the end.
  private static func index(_ number: Int64, in list: StoredList) -> Int? {
    let index = number < 0 ? number + Int64(list.count) : number
    return (0..<Int64(list.count)).contains(index) ? Int(index) : nil
  }

  private static func elementAtIndex(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError)
    -> Reply
  {
    guard let list = try list(call.key, call, &store) else { return .null }
    guard let index = index(try call.integer(2), in: list) else { return .null }
    return .bulk(try list.element(index, &store))
  }

  private static func elementRange(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply
  {
    let (start, stop) = (try call.integer(2), try call.integer(3))
    guard let list = try list(call.key, call, &store) else { return .array([]) }
    var reply = ReplyListBuilder(.array, mayBeFlat: call.mayReplyFlat)
    let range = Range(from: start, through: stop, count: list.count)
    reply.expect(items: range.count, bytes: 96 * min(range.count, 64))
    try list.read(range, into: &reply, &store)
    return reply.finish()
  }

  private static func setElement(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    guard var list = try list(call.key, call, &store) else { throw .noSuchKey }
    guard let index = index(try call.integer(2), in: list) else {
      throw CommandError("ERR index out of range")
    }
    try store.meter.checkLength(call.arguments.length(of: 3))
    try list.set(call[3], at: index, &store)
    try list.save(&store)
    return .ok
  }

  private static func trimList(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let (start, stop) = (try call.integer(2), try call.integer(3))
    guard let list = try list(call.key, call, &store) else { return .ok }
    try list.trim(to: Range(from: start, through: stop, count: list.count), &store)
    return .ok
  }

  // MARK: - By value

  private static func removeElements(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError)
    -> Reply
  {
    let count = try call.integer(2)
    guard var list = try list(call.key, call, &store) else { return .integer(0) }
    let limit = count == 0 ? Int.max : Int(clamping: count.magnitude)
    let found = try list.indices(
      of: call.arguments.slice(3), isReversed: count < 0, limit: limit, &store)
    guard !found.isEmpty else { return .integer(0) }
    try list.remove(found.sorted(), &store)
    try list.save(&store)
    return .integer(Int64(found.count))
  }

  private static func insertElement(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError)
    -> Reply
  {
    let word = call.option(2)
    guard ["BEFORE", "AFTER"].contains(word) else { throw .syntax }
    guard var list = try list(call.key, call, &store) else { return .integer(0) }
    guard
      let index = try list.indices(
        of: call.arguments.slice(3), limit: 1, &store
      ).first
    else {
      return .integer(-1)
    }
    try store.meter.checkLength(call.arguments.length(of: 4))
    try list.insert(call[4], at: word == "BEFORE" ? index : index + 1, &store)
    try list.save(&store)
    return .integer(Int64(list.count))
  }

  private static func findElement(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply
  {
    var (rank, count, visitedMax) = (Int64(1), Int64?.none, Int64(0))
    for index in stride(from: 3, to: call.count, by: 2) {
      guard index + 1 < call.count else { throw .syntax }
      let word = call.option(index)
      guard let number = NumberText.integer(call.arguments.slice(index + 1)) ?? (word == "RANK" ? nil : -1)
      else {
        throw .notInteger
      }
      switch word {
      case "RANK":
        guard number != 0 else {
          throw CommandError(
            "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use "
              + "negative to start from the end of the list")
        }
        rank = number
      case "COUNT":
        guard number >= 0 else { throw CommandError("ERR COUNT can't be negative") }
        count = number
      case "MAXLEN":
        guard number >= 0 else { throw CommandError("ERR MAXLEN can't be negative") }
        visitedMax = number
      default: throw .syntax
      }
    }
    guard let list = try list(call.key, call, &store) else { return count == nil ? .null : .array([]) }
    let skipped = Int(clamping: rank.magnitude - 1)
    let wanted = count == 0 ? Int.max : Int(count ?? 1)
    let found = try list.indices(
      of: call.arguments.slice(2), isReversed: rank < 0, limit: wanted.addingClamped(skipped),
      visitedMax: visitedMax == 0 ? .max : Int(visitedMax), &store
    ).dropFirst(skipped).map { Reply.integer(Int64($0)) }
    return count == nil ? found.first ?? .null : .array(found)
  }
}

extension Int {
  /// Adds a non-negative number, and returns the maximum integer on overflow.
  fileprivate func addingClamped(_ other: Int) -> Int {
    let (sum, overflow) = addingReportingOverflow(other)
    return overflow ? .max : sum
  }
}

extension CommandCall {
  /// Parses an argument as an end of a list.
  func listEnd(_ index: Int) throws(CommandError) -> StoredList.End {
    switch option(index) {
    case "LEFT": .left
    case "RIGHT": .right
    default: throw .syntax
    }
  }
}
