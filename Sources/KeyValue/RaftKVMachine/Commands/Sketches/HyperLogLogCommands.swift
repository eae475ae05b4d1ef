import RaftCore

/// The commands that count distinct elements.
enum HyperLogLogCommands {
  static let all: [CommandInfo] = [
    CommandInfo("pfadd", -2, "write denyoom fast @hyperloglog", keys: .one, run: addElements),
    CommandInfo(
      "pfcount", -2, "readonly @hyperloglog", keys: .all,
      run: { call, store throws(CommandError) in .integer(try estimate(call, &store)) }),
    CommandInfo("pfmerge", -2, "write denyoom @hyperloglog", keys: .all, run: mergeCounts),
  ]

  private static func addElements(
    _ call: CommandCall, _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    // A closure that used `call` would get a copy of it.
    let (words, elements, rules) = (call.arguments, 2..<call.count, store.rules)
    // Most elements raise no register, and then need no copy of the count.
    var payload: Bytes?
    let old = try call.lend(1) { key throws(CommandError) in
      try store.find(call.namespace, key, upTo: .max) { _, bytes in
        let staysSame =
          HyperLogLog.isDense(bytes, rules: rules)
          && elements.allSatisfy {
            words.withWord($0) { HyperLogLog.covers(BorrowedBytes($0), in: bytes) }
          }
        if !staysSame { payload = bytes.array }
      }?.header
    }
    guard old?.kind.isString ?? true else { throw .wrongType }
    try store.meter.charge(HyperLogLog.readingWork)
    var count =
      try old == nil
      ? HyperLogLog() : payload.take().map { bytes throws(CommandError) in try Self.count(bytes, &store) }
    var isChanged = old == nil
    for index in elements {
      try store.meter.charge(50 + words.length(of: index))
      if words.withWord(index, { count?.insert(borrowed: BorrowedBytes($0)) }) == true {
        isChanged = true
      }
    }
    guard isChanged, let count else { return .integer(0) }
    try StoredString.set(count.bytes, expiry: old?.expiry, call.key, in: call.namespace, &store)
    return .integer(1)
  }

  private static func estimate(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Int64 {
    guard let count = try merged(call, &store) else { return 0 }
    try store.meter.charge(HyperLogLog.visitingWork)
    return count.estimate
  }

  private static func mergeCounts(
    _ call: CommandCall, _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    let count = try merged(call, &store) ?? HyperLogLog()
    let old = try StoredString.find(call.key, in: call.namespace, &store)
    try StoredString.set(count.bytes, expiry: old?.expiry, call.key, in: call.namespace, &store)
    return .ok
  }

  /// Merges all counts in the call into one, or returns nil if there are none.
  private static func merged(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError)
    -> HyperLogLog?
  {
    var merged: HyperLogLog?
    for key in call.arguments.dropFirst() {
      guard let value = try StoredString.find(key, in: call.namespace, &store) else { continue }
      try store.meter.charge(HyperLogLog.readingWork + HyperLogLog.visitingWork)
      let next = try count(value.payload, &store)
      if merged == nil {
        merged = next
      } else {
        merged?.merge(next)
      }
    }
    return merged
  }

  private static func count(_ bytes: Bytes, _ store: inout Keyspace) throws(CommandError) -> HyperLogLog {
    let isSparse = store.rules.readsSparseCounts && HyperLogLog.isSparse(bytes)
    if isSparse { try store.meter.charge(HyperLogLog.visitingWork) }
    let count = isSparse ? HyperLogLog(sparse: bytes) : HyperLogLog(bytes, rules: store.rules)
    guard let count else {
      throw .wrongType("Key is not a valid HyperLogLog string value.")
    }
    return count
  }
}
