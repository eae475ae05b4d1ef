import RaftCore
import RaftStateMachine

/// The commands of Redis 8 that read or write the fields of a hash, and change their lifetime in the same step.
enum HashFieldGetSetExCommands {
  static let all: [CommandInfo] = [
    CommandInfo("hsetex", -6, "write denyoom fast @hash", keys: .one, run: set),
    CommandInfo("hgetex", -5, "write fast @hash", keys: .one, run: getAndExpire),
    CommandInfo("hgetdel", -5, "write fast @hash", keys: .one, run: getAndDelete),
  ]

  /// The arguments of HSETEX and HGETEX after the key.
  private struct Request {
    /// The positions of the fields.
    var fields: [Int] = []
    var expiry: UInt64?
    /// Whether the request has KEEPTTL or PERSIST in place of a time.
    var hasWordForTime = false
    /// Whether all fields must exist, or none; nil if there is no condition.
    var mustExist: Bool?
    /// The same for the key.
    var keyMustExist: Bool?

    init(_ call: CommandCall, hasValues: Bool, now: UInt64, _ offset: LogToWallClockOffset)
      throws(CommandError)
    {
      let (wordForTime, width) = hasValues ? ("KEEPTTL", 2) : ("PERSIST", 1)
      let hasKeyConditions = hasValues && call.rules.followsRedis88
      var index = 2
      while index < call.count {
        let word = call.option(index)
        index += 1
        switch word {
        case "FIELDS" where fields.isEmpty:
          guard index < call.count else { throw call.wrongArity }
          guard let count = NumberText.integer(call.arguments.slice(index)), count > 0
          else {
            throw CommandError("ERR invalid number of fields")
          }
          guard count <= (call.count - index - 1) / width else {
            throw CommandError("ERR wrong number of arguments")
          }
          fields = (0..<Int(count)).map { index + 1 + $0 * width }
          index += 1 + fields.count * width
        case "FNX" where hasValues, "FXX" where hasValues:
          guard mustExist == nil else {
            throw CommandError("ERR Only one of FXX or FNX arguments can be specified")
          }
          mustExist = word == "FXX"
        case "NX" where hasKeyConditions, "XX" where hasKeyConditions:
          guard keyMustExist != (word == "NX") else { throw .syntax }
          keyMustExist = word == "XX"
        case "EX", "PX", "EXAT", "PXAT", wordForTime:
          guard expiry == nil, !hasWordForTime else {
            throw CommandError(
              "ERR Only one of EX, PX, EXAT, PXAT or \(wordForTime) arguments can be specified")
          }
          hasWordForTime = word == wordForTime
          if hasWordForTime { continue }
          guard index < call.count else { throw CommandError("ERR missing expire time") }
          expiry = try FieldExpiryCommands.time(
            call, at: index, unit: word.hasPrefix("E") ? 1_000 : 1, from: word.hasSuffix("AT") ? nil : now,
            offset)
          index += 1
        default:
          throw CommandError(
            CommandTable.oneLine("ERR unknown argument: \(call.arguments.slice(index - 1).keyword)"))
        }
      }
      guard !fields.isEmpty else { throw CommandError("ERR missing FIELDS argument") }
    }
  }

  private static func set(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let request = try Request(call, hasValues: true, now: store.time, store.timeOffset)
    store.expect(additions: request.fields.count)
    var hash = try StoredHash.findOrCreate(call.key, in: call.namespace, &store)
    if request.keyMustExist == hash.record.isNew { return .integer(0) }
    if let mustExist = request.mustExist {
      for index in request.fields where try hash.contains(call.arguments.slice(index), &store) != mustExist {
        return .integer(0)
      }
    }
    let hasPassed = request.expiry ?? .max <= store.time
    for index in request.fields {
      let field = call.arguments.slice(index)
      try hash.set(field, to: call.arguments.slice(index + 1), keepsExpiry: request.hasWordForTime, &store)
      if hasPassed {
        _ = try hash.remove(field, &store)
      } else if let expiry = request.expiry {
        try hash.setExpiry(expiry, of: field, &store)
      }
    }
    store.command = request.expiry == nil ? "hset" : hasPassed ? "hset|hdel" : "hset|hexpire"
    // Counter-example to saving a new hash without fields: that removes the record of an expired collection under the
    // same key, and leaves its members for ever.
    if hash.count > 0 || !hash.record.isNew { try hash.save(&store) }
    return .integer(1)
  }

  private static func getAndExpire(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply
  {
    let hash = try StoredHash.find(call.key, in: call.namespace, &store)
    let request = try Request(call, hasValues: false, now: store.time, store.timeOffset)
    let hasPassed = request.expiry ?? .max <= store.time
    store.command = request.expiry == nil ? "hpersist" : hasPassed ? "hdel" : "hexpire"
    return try values(of: request.fields, call, hash, &store) { field, hash, store throws(CommandError) in
      if hasPassed { return try hash.remove(field, &store) }
      if request.expiry == nil {
        guard request.hasWordForTime, try store.expiry(ofField: field, in: hash.record) != nil else {
          return false
        }
      }
      try hash.setExpiry(request.expiry, of: field, &store)
      return true
    }
  }

  private static func getAndDelete(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply
  {
    let hash = try StoredHash.find(call.key, in: call.namespace, &store)
    store.command = "hdel"
    return try values(of: Array(try FieldExpiryCommands.fields(call, at: 2)), call, hash, &store) {
      field, hash, store throws(CommandError) in try hash.remove(field, &store)
    }
  }

  /// Returns the values of fields, and runs `change` for each one that exists. If that returns true, saves the hash.
  private static func values(
    of fields: [Int], _ call: CommandCall, _ hash: StoredHash?, _ store: inout Keyspace,
    _ change: (ArraySlice<UInt8>, inout StoredHash, inout Keyspace) throws(CommandError) -> Bool
  ) throws(CommandError) -> Reply {
    guard var hash else { return .array(fields.map { _ in .null }) }
    var (reply, isChanged) = (SizeLimitedReplyList(store.meter), false)
    for index in fields {
      let field = call.arguments.slice(index)
      let value = try hash.value(of: field, &store)
      try reply.append(value.map { .bulk($0) } ?? .null)
      if value != nil, try change(field, &hash, &store) { isChanged = true }
    }
    if isChanged { try hash.save(&store) }
    return .array(reply.items)
  }
}
