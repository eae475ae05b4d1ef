import RaftCore

extension CommandInterpreter {
  /// The non-blocking commands for lists.
  static let listCommands: [CommandInfo] = [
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
      run: { call, store throws(CommandError) in .integer(try count(.list, call, &store)) }),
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
    _ key: Bytes, _ call: CommandCall, _ store: inout Store
  ) throws(CommandError) -> StoredCollection? {
    try store.collection(.list, key, in: call.namespace)
  }

  // MARK: - Both ends

  private static func pushCommand(
    _ name: String, _ end: Keyspace.ListEnd, onlyIfPresent: Bool
  ) -> CommandInfo {
    CommandInfo(
      name, -3, "write denyoom fast @list", keys: .one,
      run: { call, store throws(CommandError) in
        let found = try list(call.key, call, &store)
        guard found != nil || !onlyIfPresent else { return .integer(0) }
        var list = try found.orNew(.list, call.key, in: call.namespace, &store)
        for index in 2..<call.count {
          try checkLength(call.arguments.length(of: index))
          try store.push(call[index], end, of: &list)
        }
        try store.save(list)
        return .integer(Int64(list.count))
      })
  }

  private static func pop(
    _ call: CommandCall, _ end: Keyspace.ListEnd, _ store: inout Store
  ) throws(CommandError) -> Reply {
    guard call.count <= 3 else { throw call.wrongArity }
    let count = call.count == 3 ? try call.count(2) : 1
    guard var list = try list(call.key, call, &store) else { return call.count == 3 ? .nullArray : .null }
    guard count > 0 else { return .array([]) }
    let elements = try store.pop(count, end, of: &list)
    try store.save(list)
    return call.count == 3 ? .array(elements.map { .bulk($0) }) : .bulk(elements.first ?? [])
  }

  /// Moves an element from an end of one list to an end of another list, or of the same one.
  ///
  /// - Returns: Null if the list was empty.
  static func move(
    _ end: Keyspace.ListEnd, to other: Keyspace.ListEnd, _ call: CommandCall, _ store: inout Store
  ) throws(CommandError) -> Reply {
    guard var source = try list(call[1], call, &store) else { return .null }
    let target = try list(call[2], call, &store)
    let element = try store.pop(1, end, of: &source).first ?? []
    if call[1] == call[2] {
      try store.push(element, other, of: &source)
      try store.save(source)
    } else {
      try store.save(source)
      var filled = try target.orNew(.list, call[2], in: call.namespace, &store)
      try store.push(element, other, of: &filled)
      try store.save(filled)
    }
    return .bulk(element)
  }

  // MARK: - By position

  /// Converts a position in a command to an index, or returns nil if there is no such element. Negative
  /// positions count from the end.
  private static func index(_ number: Int64, in list: StoredCollection) -> Int? {
    let index = number < 0 ? number + Int64(list.count) : number
    return (0..<Int64(list.count)).contains(index) ? Int(index) : nil
  }

  private static func elementAtIndex(_ call: CommandCall, _ store: inout Store) throws(CommandError) -> Reply
  {
    guard let list = try list(call.key, call, &store) else { return .null }
    guard let index = index(try call.integer(2), in: list) else { return .null }
    return .bulk(try store.element(index, of: list))
  }

  private static func elementRange(_ call: CommandCall, _ store: inout Store) throws(CommandError) -> Reply {
    let (start, stop) = (try call.integer(2), try call.integer(3))
    guard let list = try list(call.key, call, &store) else { return .array([]) }
    return .array(try store.elements(positions(start, stop, count: list.count), of: list).map { .bulk($0) })
  }

  private static func setElement(_ call: CommandCall, _ store: inout Store) throws(CommandError) -> Reply {
    guard let list = try list(call.key, call, &store) else { throw .noSuchKey }
    guard let index = index(try call.integer(2), in: list) else {
      throw CommandError("ERR index out of range")
    }
    try checkLength(call.arguments.length(of: 3))
    try store.set(call[3], at: index, of: list)
    try store.save(list)
    return .ok
  }

  private static func trimList(_ call: CommandCall, _ store: inout Store) throws(CommandError) -> Reply {
    let (start, stop) = (try call.integer(2), try call.integer(3))
    guard let list = try list(call.key, call, &store) else { return .ok }
    try store.trim(list, to: positions(start, stop, count: list.count))
    return .ok
  }

  // MARK: - By value

  /// Returns the indices of elements that equal a value, in the order of the search.
  ///
  /// - Parameters:
  ///   - isReversed: Whether the search starts at the end.
  ///   - limit: The maximum number of indices.
  ///   - visitedMax: The maximum number of elements to compare.
  private static func indices(
    of element: ArraySlice<UInt8>, in list: StoredCollection, isReversed: Bool = false, limit: Int,
    visitedMax: Int = .max, _ store: inout Store
  ) throws(CommandError) -> [Int] {
    var found: [Int] = []
    guard isReversed else {
      try store.visitElements(of: list, from: 0) { index, other in
        if other[...] == element { found.append(index) }
        return found.count < limit && index + 1 < visitedMax
      }
      return found
    }
    // The stores only scan forwards, so the search moves back in portions.
    let first = max(list.count - visitedMax, 0)
    var end = list.count
    while end > first, found.count < limit {
      let (start, known) = (max(end - 1_024, first), found.count)
      try store.visitElements(of: list, from: start) { index, other in
        if other[...] == element { found.append(index) }
        return index + 1 < end
      }
      found[known...].reverse()
      end = start
    }
    return Array(found.prefix(limit))
  }

  private static func removeElements(_ call: CommandCall, _ store: inout Store) throws(CommandError) -> Reply
  {
    let count = try call.integer(2)
    guard var list = try list(call.key, call, &store) else { return .integer(0) }
    let limit = count == 0 ? Int.max : Int(clamping: count.magnitude)
    let found = try indices(
      of: call.arguments.slice(3), in: list, isReversed: count < 0, limit: limit, &store)
    guard !found.isEmpty else { return .integer(0) }
    try store.remove(found.sorted(), of: &list)
    try store.save(list)
    return .integer(Int64(found.count))
  }

  private static func insertElement(_ call: CommandCall, _ store: inout Store) throws(CommandError) -> Reply {
    let word = call.option(2)
    guard ["BEFORE", "AFTER"].contains(word) else { throw .syntax }
    guard var list = try list(call.key, call, &store) else { return .integer(0) }
    guard let index = try indices(of: call.arguments.slice(3), in: list, limit: 1, &store).first else {
      return .integer(-1)
    }
    try checkLength(call.arguments.length(of: 4))
    try store.insert(call[4], at: word == "BEFORE" ? index : index + 1, of: &list)
    try store.save(list)
    return .integer(Int64(list.count))
  }

  private static func findElement(_ call: CommandCall, _ store: inout Store) throws(CommandError) -> Reply {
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
    let found = try indices(
      of: call.arguments.slice(2), in: list, isReversed: rank < 0, limit: wanted.addingClamped(skipped),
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
  func listEnd(_ index: Int) throws(CommandError) -> Keyspace.ListEnd {
    switch option(index) {
    case "LEFT": .left
    case "RIGHT": .right
    default: throw .syntax
    }
  }
}
