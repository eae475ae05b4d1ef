import RaftCore
import RaftRDB
import RaftStateMachine

/// The dumps that Redis writes and reads.
enum RedisDump {
  /// Returns the dump of a value, or nil if Redis has no such kind.
  static func of(_ value: StoredValue, _ call: CommandCall, _ store: inout Keyspace) throws(CommandError)
    -> Bytes?
  {
    guard let kind = RedisEncoder.kind(of: value) else { return nil }
    let writer = RDBWriter()
    writer.begin(kind, key: nil)
    let record = StoredCollection(value, namespace: call.namespace, key: call.key)
    if let record, record.isPacked { try store.meter.charge(record.packed.units(copying: record.count)) }
    try RedisEncoder.write(value, in: call.namespace, at: store.time, store.timeOffset, to: writer) {
      prefix, visit throws(CommandError) in
      guard let record, let section = StoredCollection.Section(rawValue: prefix[record.restOffset - 1])
      else { return }
      let lower = Bytes(prefix.dropFirst(record.restOffset))
      var (units, bytes) = (0, 0)
      let (unitsLeft, limit) = (store.meter.unitsLeft, store.meter.replyLimit)
      try store.visit(section, of: record, from: lower, to: lower.afterAllWithPrefix) {
        rest, value throws(CommandError) in
        // Otherwise, a list of gigabytes would be packed whole before the reply is refused.
        bytes += value.count + 1
        try limit.check(bytes)
        // Each word of a stream entry is packed on its own, and may be empty.
        units += section == .order ? StreamEntry.wordCount(value) * 2 * WorkMeter.wordUnits : 0
        guard units <= unitsLeft else { return false }
        visit(rest.dropFirst(lower.count), value)
        return true
      }
      try store.meter.charge(units)
    }
    return writer.finishDump(mark: value.kind == .json ? RedisEncoder.jsonMark : nil)
  }

  /// Stores the value of a dump under the key of the call.
  static func restore(_ dump: RDBDump, expiry: UInt64?, _ call: CommandCall, _ store: inout Keyspace)
    throws(CommandError)
  {
    var value = Restored(try emptyCollection(dump.kind, call, &store))
    var (mark, failure) = (UInt8?.none, CommandError?.none)
    do {
      mark = try dump.read { try value.take($0, &store) }
    } catch {
      failure = error as? CommandError ?? badFormat
    }
    // A dump that was over its budget has used up that of the entry too.
    try store.meter.charge(dump.isOverBudget ? .max : dump.work)
    if let failure { throw failure }
    if var record = value.record {
      guard record.count > 0 || record.kind == .stream else { throw badFormat }
      if record.kind == .sortedSet {
        var set = StoredSortedSet(record)
        try set.endBulk(&store)
        record = set.record
      }
      record.expiry = expiry
      try store.updateFieldExpiry(of: &record)
      return try store.save(record)
    }
    let isJSON = mark == RedisEncoder.jsonMark
    let string = StoredValue(kind: isJSON ? .json : .string, payload: value.string, expiry: expiry)
    if isJSON { try store.meter.charge(8 * value.string.count) }
    guard !isJSON || StoredValue.isReadable(string.encoded) else { throw badFormat }
    try store.set(string, namespace: call.namespace, key: call.key)
  }

  fileprivate static var badFormat: CommandError { CommandError("ERR Bad data format") }

  private static func emptyCollection(_ kind: RDBKind?, _ call: CommandCall, _ store: inout Keyspace)
    throws(CommandError) -> StoredCollection?
  {
    let stored: StoredValue.Kind
    switch kind {
    case .string: return nil
    case .list: stored = .list
    case .set: stored = .set
    case .sortedSet: stored = .sortedSet
    case .hash: stored = .hash
    case .stream: stored = .stream
    case .module, nil: throw badFormat
    }
    return try store.newCollection(stored, call.key, in: call.namespace)
  }
}

/// A value that grows by the items of a dump. The reader has checked that they suit its kind and each other.
private struct Restored {
  private(set) var record: StoredCollection?
  private(set) var string = Bytes()
  private var group = StreamGroup([], [])
  private var pending: PendingList?
  private var consumer = Bytes()
  /// The members so far. The collection is new, so no others need a look-up in the store. A dump may repeat one.
  private var members = Set<Bytes>()

  init(_ record: StoredCollection?) { self.record = record }

  mutating func take(_ item: RDBItem, _ store: inout Keyspace) throws(CommandError) {
    switch (item, record) {
    case (.skipped(let reason), _): throw CommandError("ERR the dump can't be restored: \(reason)")
    case (.string(let value), _):
      try store.meter.checkLength(value.count)
      string = value
    case (.element(let element), let record?) where record.kind == .list:
      var list = StoredList(record)
      try list.push(element, .right, &store)
      self.record = list.record
    case (.element(let member), let record?):
      var set = StoredSet(record)
      try set.add(member[...], isAbsent: members.insert(member).inserted, keepsOrder: true, &store)
      self.record = set.record
    case (.scored(let member, let score), let record?):
      var set = StoredSortedSet(record)
      let isAbsent = members.insert(member).inserted
      let former = isAbsent ? nil : try set.score(of: member, &store)
      try set.set(ScoredMember(member, score), formerly: former, isAbsent: isAbsent, isInBulk: true, &store)
      self.record = set.record
    case (.field(let field, let value, let expiry), let record?):
      var hash = StoredHash(record)
      try hash.set(field[...], to: value, isAbsent: members.insert(field).inserted, &store)
      if let expiry {
        try hash.setExpiry(
          store.timeOffset.fieldExpiry(at: max(expiry, 1)), of: field[...], keepsOrder: true, &store)
      }
      self.record = hash.record
    case (_, let record?):
      var stream = StoredStream(record)
      try take(item, into: &stream, &store)
      self.record = stream.record
    case (_, nil): throw RedisDump.badFormat
    }
  }

  private mutating func take(_ item: RDBItem, into stream: inout StoredStream, _ store: inout Keyspace)
    throws(CommandError)
  {
    switch item {
    case .entry(let id, let words): try stream.append(StreamEntry.encoded(words), as: StreamID(id), &store)
    case .streamState(let last, let deleted, let added):
      var state = StreamState()
      (state.last, state.deleted, state.added) = (StreamID(last), StreamID(deleted), added)
      stream.state = state
    case .group(let name, let last, let read):
      guard try stream.group(name, &store) == nil else { throw RedisDump.badFormat }
      group = StreamGroup(name, last: StreamID(last), read: read)
      pending = try stream.add(group, &store)
    case .consumer(let name, let seen):
      consumer = name
      var time = Bytes()
      time.append(littleEndian: store.timeOffset.logTime(of: seen))
      try store.setMember(stream.record.stored(.consumers, group.prefix + name), to: time)
    case .pending(let id, let date, let count):
      let time = store.timeOffset.logTime(of: date)
      try pending?.deliver([PendingEntry(StreamID(id), consumer: consumer, time: time, count: count)], &store)
      try pending?.save(&store)
    default: throw RedisDump.badFormat
    }
  }
}
