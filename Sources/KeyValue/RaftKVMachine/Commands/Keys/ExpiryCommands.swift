import RaftCore
import RaftStateMachine

/// The commands for the expiry of keys.
enum ExpiryCommands {
  static let all: [CommandInfo] = [
    CommandInfo(
      "expire", -3, "write fast @keyspace", keys: .one,
      run: { call, store throws(CommandError) in try expire(call, .seconds, isRelative: true, &store) }),
    CommandInfo(
      "pexpire", -3, "write fast @keyspace", keys: .one,
      run: { call, store throws(CommandError) in try expire(call, .milliseconds, isRelative: true, &store) }),
    CommandInfo(
      "expireat", -3, "write fast @keyspace", keys: .one,
      run: { call, store throws(CommandError) in try expire(call, .seconds, isRelative: false, &store) }),
    CommandInfo(
      "pexpireat", -3, "write fast @keyspace", keys: .one,
      run: { call, store throws(CommandError) in try expire(call, .milliseconds, isRelative: false, &store) }),
    CommandInfo(
      "ttl", 2, "readonly fast @keyspace", keys: .one,
      run: { call, store throws(CommandError) in try expiry(call, .seconds, isRelative: true, &store) }),
    CommandInfo(
      "pttl", 2, "readonly fast @keyspace", keys: .one,
      run: { call, store throws(CommandError) in try expiry(call, .milliseconds, isRelative: true, &store) }),
    CommandInfo(
      "expiretime", 2, "readonly fast @keyspace", keys: .one,
      run: { call, store throws(CommandError) in try expiry(call, .seconds, isRelative: false, &store) }),
    CommandInfo(
      "pexpiretime", 2, "readonly fast @keyspace", keys: .one,
      run: { call, store throws(CommandError) in try expiry(call, .milliseconds, isRelative: false, &store) }),
    CommandInfo("persist", 2, "write fast @keyspace", keys: .one, run: persist),
  ]

  /// Returns the remaining time of a key, or the date of its expiry. The result is -2 if the key is absent,
  /// and -1 if it doesn't expire.
  private static func expiry(
    _ call: CommandCall, _ unit: TimeUnit, isRelative: Bool, _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    guard let header = try store.header(namespace: call.namespace, key: call.key) else { return .integer(-2) }
    guard let expiry = header.expiry else { return .integer(-1) }
    let left = Int64(
      clamping: isRelative ? expiry - store.currentTime(before: expiry) : store.timeOffset.date(of: expiry))
    guard unit == .seconds else { return .integer(left) }
    // Rounds to the nearest second, without a sum that could overflow.
    return .integer(left / 1000 + (left % 1000 >= 500 ? 1 : 0))
  }

  private static func persist(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    guard let header = try store.header(namespace: call.namespace, key: call.key), header.expiry != nil else {
      return .integer(0)
    }
    return try setExpiry(nil, isPaged: header.isPaged, call, &store)
  }

  private static func setExpiry(
    _ expiry: UInt64?, isPaged: Bool, _ call: CommandCall, _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    if isPaged {
      try store.moveHead(of: call.key, to: call.key, expiry: expiry, in: call.namespace)
      return .integer(1)
    }
    guard let value = try store.value(namespace: call.namespace, key: call.key) else { return .integer(0) }
    // Counter-example to charging for a new value: a script renews a packed hash with each change, and soon exceeds
    // the limit on memory, although undoing keeps only the former time.
    if value.expiry != nil, expiry ?? 0 > store.time,
      var record = StoredCollection(value, namespace: call.namespace, key: call.key),
      record.isPacked || record.hasTree
    {
      record.expiry = expiry
      try store.save(record)
    } else {
      try store.set(value.kind, value.payload, expiry: expiry, namespace: call.namespace, key: call.key)
    }
    return .integer(1)
  }

  private static func expire(
    _ call: CommandCall, _ unit: TimeUnit, isRelative: Bool, _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    let condition = try ExpiryCondition(call, from: 3)
    let number = try call.integer(2)
    let (scaled, overflow) = number.multipliedReportingOverflow(by: unit == .seconds ? 1000 : 1)
    var (sum, overflowed) = scaled.addingReportingOverflow(isRelative ? Int64(clamping: store.time) : 0)
    guard !overflow, !overflowed else { throw .invalidExpiry(call.info.name) }
    if !isRelative, sum > 0 { sum = Int64(clamping: store.timeOffset.logTime(of: UInt64(sum))) }
    guard let header = try store.header(namespace: call.namespace, key: call.key),
      condition.allows(sum, insteadOf: header.expiry)
    else { return .integer(0) }
    // A time before 1970 is in the past like any other.
    return try setExpiry(UInt64(max(sum, 0)), isPaged: header.isPaged, call, &store)
  }
}

/// The options of EXPIRE, which are conditions on the current expiry.
private struct ExpiryCondition {
  private var isNone = false
  private var isSome = false
  private var isLess = false
  private var isGreater = false

  init(_ call: borrowing CommandCall, from first: Int) throws(CommandError) {
    for index in first..<max(call.count, first) {
      switch call.option(index) {
      case "NX": isNone = true
      case "XX": isSome = true
      case "GT": isLess = true
      case "LT": isGreater = true
      default:
        let shown = call[index].prefix(call.rules.limitsOptions ? 256 : .max)
        throw CommandError("ERR Unsupported option \(String(decoding: shown, as: UTF8.self))")
      }
    }
    guard !isNone || !(isSome || isLess || isGreater) else {
      throw CommandError("ERR NX and XX, GT or LT options at the same time are not compatible")
    }
    guard !(isLess && isGreater) else {
      throw CommandError("ERR GT and LT options at the same time are not compatible")
    }
  }

  /// Whether the new expiry is allowed. A key without an expiry counts as expiring later than any other.
  func allows(_ expiry: Int64, insteadOf old: UInt64?) -> Bool {
    guard let old else { return !isSome && !isLess }
    guard !isNone else { return false }
    return (!isLess || expiry > Int64(clamping: old)) && (!isGreater || expiry < Int64(clamping: old))
  }
}
