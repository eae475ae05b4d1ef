import RaftCore

/// The commands that take an element from the first of several keys that has one. Commands that start with
/// `B` wait until there is one. Here, they reply that there is nothing, and the connection runs them again
/// when that may have changed.
enum MultiKeyPopCommands {
  static let all: [CommandInfo] = [
    CommandInfo(
      "lmpop", -4, "write @list", keys: .countedFirst,
      run: { call, store throws(CommandError) in try popFromLists(call, from: 1, &store) }),
    CommandInfo(
      "blmpop", -5, "write blocking @list", keys: .counted,
      run: { call, store throws(CommandError) in
        _ = try call.timeout(1)
        return try popFromLists(call, from: 2, &store)
      }),
    CommandInfo(
      "zmpop", -4, "write @sortedset", keys: .countedFirst,
      run: { call, store throws(CommandError) in try popFromSortedSets(call, from: 1, &store) }),
    CommandInfo(
      "bzmpop", -5, "write blocking @sortedset", keys: .counted,
      run: { call, store throws(CommandError) in
        _ = try call.timeout(1)
        return try popFromSortedSets(call, from: 2, &store)
      }),
    CommandInfo(
      "blpop", -3, "write blocking @list", keys: .beforeTimeout,
      run: { call, store throws(CommandError) in try popFirst(call, .left, &store) }),
    CommandInfo(
      "brpop", -3, "write blocking @list", keys: .beforeTimeout,
      run: { call, store throws(CommandError) in try popFirst(call, .right, &store) }),
    CommandInfo(
      "blmove", 6, "write denyoom blocking @list", keys: .two,
      run: { call, store throws(CommandError) in
        let (end, other) = (try call.listEnd(3), try call.listEnd(4))
        _ = try call.timeout(5)
        return try ListCommands.move(end, to: other, call, &store)
      }),
    CommandInfo(
      "brpoplpush", 4, "write denyoom blocking @list", keys: .two,
      run: { call, store throws(CommandError) in
        _ = try call.timeout(3)
        return try ListCommands.move(.right, to: .left, call, &store)
      }),
    CommandInfo(
      "bzpopmin", -3, "write fast blocking @sortedset", keys: .beforeTimeout,
      run: { call, store throws(CommandError) in try popFirstScored(call, isHighest: false, &store) }),
    CommandInfo(
      "bzpopmax", -3, "write fast blocking @sortedset", keys: .beforeTimeout,
      run: { call, store throws(CommandError) in try popFirstScored(call, isHighest: true, &store) }),
  ]

  // MARK: - One element

  private static func popFirst(
    _ call: CommandCall, _ end: StoredList.End, _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    _ = try call.timeout(call.count - 1)
    for index in 1..<call.count - 1 {
      guard var list = try ListCommands.list(call[index], call, &store) else { continue }
      let element = try list.pop(1, end, &store).first ?? []
      try list.save(&store)
      return .array([.bulk(call[index]), .bulk(element)])
    }
    return .nullArray
  }

  private static func popFirstScored(
    _ call: CommandCall, isHighest: Bool, _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    _ = try call.timeout(call.count - 1)
    for index in 1..<call.count - 1 {
      guard let set = try StoredSortedSet.find(call[index], in: call.namespace, &store),
        let member = try set.pop(1, isHighest: isHighest, &store).first
      else { continue }
      return .array([.bulk(call[index]), .bulk(member.member), ScoreText.reply(member.score, by: call.rules)])
    }
    return .nullArray
  }

  // MARK: - Several elements

  /// The arguments of such a command, starting with the number of keys.
  private struct Request {
    let keys: [Bytes]
    let isSecond: Bool
    var count = 1

    /// - Parameter words: The names of the two ends.
    init(_ call: CommandCall, from first: Int, _ words: (String, String)) throws(CommandError) {
      guard let number = NumberText.integer(call.arguments.slice(first)), number > 0 else {
        throw CommandError("ERR numkeys should be greater than 0")
      }
      let place = Int64(first) + 1
      guard number < Int64(call.count) - place else { throw .syntax }
      let end = Int(place + number)
      keys = call.arguments[Int(place)..<end].map { $0 }
      switch call.option(end) {
      case words.0: isSecond = false
      case words.1: isSecond = true
      default: throw .syntax
      }
      guard end + 1 < call.count else { return }
      guard end + 3 == call.count, call.option(end + 1) == "COUNT" else { throw .syntax }
      guard let count = NumberText.integer(call.arguments.slice(end + 2)), count > 0 else {
        throw CommandError("ERR count should be greater than 0")
      }
      self.count = Int(count)
    }
  }

  private static func popFromLists(
    _ call: CommandCall, from first: Int, _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    let request = try Request(call, from: first, ("LEFT", "RIGHT"))
    store.command = request.isSecond ? "rpop" : "lpop"
    for key in request.keys {
      guard var list = try ListCommands.list(key, call, &store) else { continue }
      let elements = try list.pop(request.count, request.isSecond ? .right : .left, &store)
      try list.save(&store)
      return .array([.bulk(key), .array(elements.map { .bulk($0) })])
    }
    return .nullArray
  }

  private static func popFromSortedSets(
    _ call: CommandCall, from first: Int, _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    let request = try Request(call, from: first, ("MIN", "MAX"))
    store.command = request.isSecond ? "zpopmax" : "zpopmin"
    for key in request.keys {
      guard let set = try StoredSortedSet.find(key, in: call.namespace, &store) else { continue }
      let members = try set.pop(request.count, isHighest: request.isSecond, &store)
      let pairs = members.map { $0.pair(by: call.rules) }
      return .array([.bulk(key), .array(pairs.map { .array([$0.key, $0.value]) })])
    }
    return .nullArray
  }
}

extension CommandCall {
  /// The maximum time to wait in milliseconds, which is a century.
  private static let waitMax = 3.2e12

  /// Parses an argument as the time to wait in milliseconds; 0 for no limit.
  func timeout(_ index: Int) throws(CommandError) -> UInt64 {
    guard let seconds = ScoreText.parse(arguments.slice(index)), seconds.isFinite else {
      throw CommandError("ERR timeout is not a float or out of range")
    }
    guard seconds >= 0 else { throw CommandError("ERR timeout is negative") }
    guard seconds * 1_000 <= Self.waitMax else { throw CommandError("ERR timeout is out of range") }
    return UInt64((seconds * 1_000).rounded(.up))
  }
}

extension KeyPositions {
  /// All arguments except the last one.
  static let beforeTimeout = Self(first: 1, last: -2, step: 1)
}
