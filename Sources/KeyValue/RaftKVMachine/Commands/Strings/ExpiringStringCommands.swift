import RaftCore

/// The commands of Redis 8 that change strings and their lifetime in one step.
enum ExpiringStringCommands {
  static let all: [CommandInfo] = [
    CommandInfo("msetex", -4, "write denyoom @string", keys: .countedPairs, run: setMany),
    CommandInfo("increx", -2, "write denyoom fast @string", keys: .one, run: increment),
  ]

  private static func setMany(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    guard let count = call.arguments.integer(1), (1...Int64(Int32.max)).contains(count) else {
      throw CommandError("ERR invalid numkeys value")
    }
    let end = 2 + 2 * Int(count)
    guard end <= call.count else { throw CommandError("ERR wrong number of key-value pairs") }
    let options = try SetOptions(call, from: end, allowing: .setMany)
    let expiry = try options.expiry(for: call, at: store.time, store.timeOffset)
    var expiries: [UInt64?] = []
    for index in stride(from: 2, to: end, by: 2) {
      let key = call.arguments.slice(index)
      let found = options.asksForPresence ? try store.header(namespace: call.namespace, key: key) : nil
      if found == nil ? options.onlyIfPresent : options.onlyIfAbsent { return .integer(0) }
      expiries.append(options.keepsExpiry ? found?.expiry : expiry)
    }
    if expiry != nil { store.command = "msetex|expire" }
    for (index, expiry) in zip(stride(from: 2, to: end, by: 2), expiries) {
      let (key, value) = (call.arguments.slice(index), call.arguments.slice(index + 1))
      try store.meter.checkLength(value.count)
      try store.set(.string, value, expiry: expiry, namespace: call.namespace, key: key)
    }
    return .integer(1)
  }

  private static func increment(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let request = try BoundedIncrement(call, &store)
    let old = try StoredString.find(call.key, upTo: StringCommands.longestFloat, in: call.namespace, &store)?
      .value
    let (text, reply) = try request.apply(to: old?.payload, &store)
    guard let text else { return reply }
    var (expiry, name) = (old?.expiry, request.isFloat ? "incrbyfloat" : "incrby")
    if let new = request.expiry, expiry == nil || !request.keepsOldExpiry {
      (expiry, name) = (new, name + "|expire")
    } else if request.persists, expiry != nil {
      (expiry, name) = (nil, name + "|persist")
    }
    store.command = name
    if expiry ?? .max > store.time {
      // A JSON number stays one.
      try store.set(old?.kind ?? .string, text, expiry: expiry, namespace: call.namespace, key: call.key)
    } else {
      try store.remove(namespace: call.namespace, key: call.key)
    }
    return reply
  }
}
