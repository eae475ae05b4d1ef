import RaftCore
import RaftStateMachine

/// The commands of Redis 7.4 for the expiry of the fields of hashes. Each one answers with a number for each field.
enum FieldExpiryCommands {
  static let all: [CommandInfo] = [
    setting("hexpire", unit: 1_000, isRelative: true), setting("hpexpire", unit: 1, isRelative: true),
    setting("hexpireat", unit: 1_000, isRelative: false), setting("hpexpireat", unit: 1, isRelative: false),
    reading("httl", unit: 1_000, isRelative: true), reading("hpttl", unit: 1, isRelative: true),
    reading("hexpiretime", unit: 1_000, isRelative: false),
    reading("hpexpiretime", unit: 1, isRelative: false),
    CommandInfo("hpersist", -5, "write fast @hash", keys: .one, run: persist),
  ]

  private static let (noField, noExpiry, unchanged, changed, removed): (Int64, Int64, Int64, Int64, Int64) = (
    -2, -1, 0, 1, 2
  )

  /// - Parameter unit: The unit of the time in milliseconds.
  private static func setting(_ name: String, unit: UInt64, isRelative: Bool) -> CommandInfo {
    CommandInfo(
      name, -6, "write denyoom fast @hash", keys: .one,
      run: { call, store throws(CommandError) in
        try expire(call, unit: unit, from: isRelative ? store.time : nil, &store)
      })
  }

  private static func reading(_ name: String, unit: UInt64, isRelative: Bool) -> CommandInfo {
    CommandInfo(
      name, -5, "readonly fast @hash", keys: .one,
      run: { call, store throws(CommandError) in
        let hash = try StoredHash.find(call.key, in: call.namespace, &store)
        return try answer(try fields(call, at: 2), call, hash, &store) { _, expiry, _, store in
          guard let expiry else { return noExpiry }
          let milliseconds =
            isRelative ? expiry - store.currentTime(before: expiry) : store.timeOffset.date(of: expiry)
          return Int64((milliseconds + unit - 1) / unit)
        }
      })
  }

  /// Parses an argument as an expiry. Without a `start`, it is a date.
  static func time(
    _ call: CommandCall, at index: Int, unit: UInt64, from start: UInt64?, _ offset: LogToWallClockOffset
  ) throws(CommandError)
    -> UInt64
  {
    guard let amount = UInt64(exactly: try call.integer(index)) else {
      throw CommandError("ERR invalid expire time, must be >= 0")
    }
    guard amount <= Keyspace.fieldExpiryMax / unit, amount * unit + (start ?? 0) <= Keyspace.fieldExpiryMax
    else {
      throw .invalidExpiry(call.info.name)
    }
    return start.map { amount * unit + $0 } ?? offset.fieldExpiry(at: amount * unit)
  }

  private static func expire(_ call: CommandCall, unit: UInt64, from start: UInt64?, _ store: inout Keyspace)
    throws(CommandError) -> Reply
  {
    let hash = try StoredHash.find(call.key, in: call.namespace, &store)
    let (new, condition) = (try time(call, at: 2, unit: unit, from: start, store.timeOffset), call.option(3))
    let fields = try fields(call, at: ["NX", "XX", "GT", "LT"].contains(condition) ? 4 : 3)
    if new <= store.time { store.command = "hdel" }
    return try answer(fields, call, hash, &store) { field, old, hash, store throws(CommandError) in
      // No expiry counts as the latest one.
      switch condition {
      case "NX" where old != nil, "XX" where old == nil, "GT" where new <= old ?? .max,
        "LT" where new >= old ?? .max:
        return unchanged
      default: break
      }
      guard new > store.time else { return try hash.remove(field, &store) ? removed : noField }
      try hash.setExpiry(new, of: field, &store)
      return changed
    }
  }

  private static func persist(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let hash = try StoredHash.find(call.key, in: call.namespace, &store)
    return try answer(try fields(call, at: 2), call, hash, &store) {
      field, old, hash, store throws(CommandError) in
      guard old != nil else { return noExpiry }
      try hash.setExpiry(nil, of: field, &store)
      return changed
    }
  }

  /// Returns the positions of the fields, which follow the word FIELDS and their number.
  static func fields(_ call: CommandCall, at index: Int) throws(CommandError) -> Range<Int> {
    guard call.option(index) == "FIELDS" else {
      throw CommandError("ERR Mandatory argument FIELDS is missing or not at the right position")
    }
    guard let count = NumberText.integer(call.arguments.slice(index + 1)), count > 0 else {
      throw CommandError(
        index == 2
          ? "ERR Number of fields must be a positive integer"
          : "ERR Parameter `numFields` should be greater than 0")
    }
    guard count == call.count - index - 2 else {
      throw CommandError("ERR The `numfields` parameter must match the number of arguments")
    }
    return index + 2..<call.count
  }

  /// Runs `body` for each field that exists, with its expiry. If that has changed a field, saves the hash.
  private static func answer(
    _ fields: Range<Int>, _ call: CommandCall, _ hash: StoredHash?, _ store: inout Keyspace,
    _ body: (ArraySlice<UInt8>, UInt64?, inout StoredHash, inout Keyspace) throws(CommandError) -> Int64
  ) throws(CommandError) -> Reply {
    guard var hash else { return .array(fields.map { _ in .integer(noField) }) }
    var results: [Int64] = []
    for index in fields {
      let field = call.arguments.slice(index)
      guard try hash.contains(field, &store) else {
        results.append(noField)
        continue
      }
      // In a damaged snapshot, a field can have expired although the record of its hash says that none has.
      let expiry = try store.expiry(ofField: field, in: hash.record).map { max($0, store.time) }
      results.append(try body(field, expiry, &hash, &store))
    }
    if call.info.isWrite, results.contains(where: { $0 >= changed }) { try hash.save(&store) }
    return .array(results.map { .integer($0) })
  }
}
