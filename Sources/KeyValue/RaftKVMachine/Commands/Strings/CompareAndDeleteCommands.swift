import RaftCore

/// A condition on the current value of a string, for SET and DELEX.
enum ValueCondition: String {
  case equal = "IFEQ"
  case unequal = "IFNE"
  case equalDigest = "IFDEQ"
  case unequalDigest = "IFDNE"

  /// Compares the string at a call's key with one of its arguments. An absent key equals nothing.
  func holds(for call: CommandCall, wordAt index: Int, _ store: inout Keyspace) throws(CommandError) -> Bool {
    // The reply tells about the value. A plain SET needs only the permission to write.
    do throws(PermissionDenial) {
      try call.context.userPermissions?.checkKey(call[1], .all, &store.meter)
    } catch {
      throw CommandError(error.text)
    }
    let (word, wantsEqual) = (call.arguments.slice(index), self == .equal || self == .equalDigest)
    let comparesBytes = self == .equal || self == .unequal
    // One more byte shows that a longer value differs.
    let length = comparesBytes && store.rules.worksByPages ? word.count + 1 : .max
    guard let value = try StoredString.find(call.key, upTo: length, in: call.namespace, &store)?.value else {
      return !wantsEqual
    }
    if comparesBytes { return (value.payload[...] == word) == wantsEqual }
    guard word.count == 16 else { throw CommandError("ERR must be exactly 16 hexadecimal characters") }
    let digest = try CompareAndDeleteCommands.digest(ofBytes: value.payload.count, &store) {
      XXH3.hash(value.payload)
    }
    return (digest == word.keyword.lowercased()) == wantsEqual
  }
}

/// The commands that release a lock without a script: DELEX and DIGEST of Redis 8.4, and DELIFEQ of Valkey 9.
enum CompareAndDeleteCommands {
  static let all: [CommandInfo] = [
    CommandInfo("delex", -2, "write fast @string", keys: .one, run: deleteIf),
    CommandInfo("delifeq", 3, "write fast @string", keys: .one, run: deleteIfEqual),
    CommandInfo("digest", 2, "readonly fast @string", keys: .one, run: showDigest),
  ]

  private static func deleteIf(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    guard call.count == 2 || call.count == 4 else { throw call.wrongArity }
    if call.count == 4, let header = try store.header(namespace: call.namespace, key: call.key) {
      guard header.kind.isString else {
        throw CommandError("ERR Key should be of string type if conditions are specified")
      }
      guard let condition = ValueCondition(rawValue: call.option(2)) else {
        throw CommandError("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE")
      }
      guard try condition.holds(for: call, wordAt: 3, &store) else { return .integer(0) }
    }
    return .integer(try store.remove(namespace: call.namespace, key: call.key) ? 1 : 0)
  }

  private static func deleteIfEqual(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError)
    -> Reply
  {
    guard try ValueCondition.equal.holds(for: call, wordAt: 2, &store) else { return .integer(0) }
    try store.remove(namespace: call.namespace, key: call.key)
    return .integer(1)
  }

  private static func showDigest(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    var hash: UInt64 = 0
    guard let found = try store.find(call.namespace, call.key, upTo: .max, { hash = XXH3.hash(borrowed: $1) })
    else {
      return .null
    }
    guard found.header.kind.isString else { throw .wrongType }
    return .bulk(try digest(ofBytes: found.count, &store) { hash })
  }

  fileprivate static func digest(ofBytes count: Int, _ store: inout Keyspace, _ hash: () -> UInt64)
    throws(CommandError) -> String
  {
    try store.meter.charge(WorkMeter.visitUnits + 2 * count)
    let digits = String(hash(), radix: 16)
    return String(repeating: "0", count: 16 - digits.utf8.count) + digits
  }
}
