import RaftCore
import RaftJSON
import RaftRDB
import RaftStateMachine

/// The dumps that Redis writes and reads.
enum RedisDump {
  /// Returns the dump of a value, or nil if Redis has no such kind.
  static func of(_ value: StoredValue, _ call: CommandCall, _ store: inout Keyspace) throws(CommandError)
    -> Bytes?
  {
    guard let kind = RDBValueEncoder.kind(of: value) else { return nil }
    let writer = RDBWriter()
    if value.kind == .json, call.rules.exchangesDocuments,
      try store.meter.withJSONWork({ try RDBValueEncoder.isDocument(value, &$0) })
    {
      writer.begin(.module, key: nil)
      writer.write(document: value.payload)
      return writer.finishDump()
    }
    let record = StoredCollection(value, namespace: call.namespace, key: call.key)
    writer.begin(kind, key: nil, isWholeStream: try needsWholeStream(value, record, &store))
    if let record, record.isPacked { try store.meter.charge(record.packed.units(copying: record.count)) }
    try RDBValueEncoder.write(value, in: call.namespace, at: store.time, store.timeOffset, to: writer) {
      prefix, visit throws(CommandError) in
      guard let record, let section = StoredCollection.RecordKind(rawValue: prefix[record.restOffset - 1])
      else { return }
      let lower = Bytes(prefix.dropFirst(record.restOffset))
      var (units, bytes) = (0, 0)
      let (unitsLeft, limit) = (store.meter.unitsLeft, store.meter.replyLimit)
      try store.lendItems(section, of: record, from: lower, to: lower.afterAllWithPrefix) {
        rest, value throws(CommandError) in
        // Otherwise, a list of gigabytes would be packed whole before the reply is refused.
        bytes += value.count + 1
        try limit.check(bytes)
        // Each word of a stream entry is packed on its own, and may be empty.
        units += section == .order ? StreamEntryCodec.wordCount(value) * 2 * WorkMeter.wordUnits : 0
        guard units <= unitsLeft else { return false }
        visit(rest.part(from: lower.count), value)
        return true
      }
      try store.meter.charge(units)
    }
    return writer.finishDump(mark: value.kind == .json ? RDBValueEncoder.jsonMark : nil)
  }

  private static func needsWholeStream(
    _ value: StoredValue, _ record: StoredCollection?, _ store: inout Keyspace
  )
    throws(CommandError) -> Bool
  {
    guard store.rules.followsRedis88, let record else { return false }
    // The dump reads these records again, and must not need more memory than at earlier levels.
    let gathered = store.meter.gatheredBytes
    defer { store.meter.forgetGathered(since: gathered) }
    return try RDBValueEncoder.needsWholeStream(value, in: record.namespace) {
      prefix, visit throws(CommandError) in
      guard let section = StoredCollection.RecordKind(rawValue: prefix[record.restOffset - 1]) else { return }
      let lower = Bytes(prefix.dropFirst(record.restOffset))
      try store.visit(section, of: record, from: lower, to: lower.afterAllWithPrefix) { rest, value in
        visit(rest.dropFirst(lower.count), value)
        return true
      }
    }
  }

  /// Stores the value of a dump under the key of the call.
  static func restore(_ dump: RDBDump, expiry: UInt64?, _ call: CommandCall, _ store: inout Keyspace)
    throws(CommandError)
  {
    guard call.rules.followsRedis88 || !dump.hasLaterType else { throw badFormat }
    var value = RestoreValueBuilder(try emptyCollection(dump.kind, call, &store), by: store.rules)
    var (mark, failure) = (UInt8?.none, CommandError?.none)
    do {
      mark = try dump.read { try value.take($0, &store) }
    } catch {
      failure = error as? CommandError ?? badFormat
    }
    // A dump that was over its budget has used up that of the entry too.
    try store.meter.charge(dump.isOverBudget ? .max : dump.work)
    if let failure { throw failure }
    try value.finish(&store)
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
    if dump.kind == .module {
      let text = try store.meter.withJSONWork { try JSONText(parsing: value.string, keepsRepeats: true, &$0) }
      return try StoredDocument(text: text, expiry: expiry).save(call.key, in: call.namespace, &store)
    }
    let isJSON = mark == RDBValueEncoder.jsonMark
    let string = StoredValue(kind: isJSON ? .json : .string, payload: value.string, expiry: expiry)
    if isJSON { try store.meter.charge(8 * value.string.count) }
    guard !isJSON || StoredValue.isReadable(string.encoded) else { throw badFormat }
    try store.set(string, namespace: call.namespace, key: call.key)
  }

  static var badFormat: CommandError { CommandError("ERR Bad data format") }

  private static func emptyCollection(_ kind: RDBKind?, _ call: CommandCall, _ store: inout Keyspace)
    throws(CommandError) -> StoredCollection?
  {
    let stored: StoredValue.Kind
    switch kind {
    case .string: return nil
    case .module where call.rules.exchangesDocuments: return nil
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
