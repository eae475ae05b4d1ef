import RaftCore
import RaftRDB
import RaftStateMachine

/// The dump of a hash whose fields expire, for which the format of Redis 7.0 has no room. It consists of a mark,
/// each field with its value and its expiry (0 for none), and a checksum.
package enum ExpiringHashDump {
  static let mark = Bytes("RNH1".utf8)

  /// Returns the reply to DUMP, or nil if the value isn't such a hash.
  static func dump(_ value: StoredValue, _ call: CommandCall, _ store: inout Keyspace) throws(CommandError)
    -> Reply?
  {
    guard let record = StoredCollection(value, namespace: call.namespace, key: call.key),
      record.fieldExpiry != nil
    else { return nil }
    let fields = try StoredHash(record).fields(&store)
    guard !fields.isEmpty else { return .null }
    var writer = ByteWriter()
    writer.writeRaw(mark[...])
    for (field, value) in fields {
      writer.write(field)
      writer.write(value)
      let expiry = try store.expiry(ofField: field[...], in: record) ?? 0
      writer.write(min(store.timeOffset.date(of: expiry), Keyspace.fieldExpiryMax))
    }
    let bytes = writer.bytes
    try store.meter.replyLimit.check(bytes.count + 1)
    try store.meter.charge(2 * bytes.count)
    return .bulk(DumpCommands.sealed(dump: bytes))
  }

  /// Returns the fields in a node's reply to DUMP; nil if it has another format.
  package static func items(of dump: Bytes) -> [RDBValueItem]? {
    guard dump.starts(with: mark), dump.count > mark.count + 8 else { return nil }
    var (items, reader) = ([RDBValueItem](), ByteReader(dump, in: mark.count..<dump.count - 8))
    while reader.remaining > 0 {
      guard let field = try? reader.readBytes(), let value = try? reader.readBytes(),
        let time = try? reader.readUInt64()
      else { return nil }
      items.append(.field(field, value, expiry: time == 0 ? nil : time))
    }
    return items
  }

  /// Stores the dump of RESTORE, or returns false if it has another format.
  static func restore(_ call: CommandCall, expiry: UInt64?, _ store: inout Keyspace) throws(CommandError)
    -> Bool
  {
    guard store.rules.expiresFields, call.arguments.slice(3).starts(with: mark) else { return false }
    let damaged = CommandError("ERR DUMP payload version or checksum are wrong")
    let bytes = call[3]
    let end = bytes.count - 8
    try store.meter.charge(2 * bytes.count)
    guard end > mark.count, bytes.littleEndian(at: end) == ByteHash.hash(Bytes(bytes[..<end]), seed: 0) else {
      throw damaged
    }
    var record = try store.newCollection(.hash, call.key, in: call.namespace)
    record.expiry = expiry
    var (hash, reader) = (StoredHash(record), ByteReader(bytes, in: mark.count..<end))
    while reader.remaining > 0 {
      guard let field = try? reader.readBytes(), let value = try? reader.readBytes(),
        let time = try? reader.readUInt64(), time <= Keyspace.fieldExpiryMax
      else { throw damaged }
      try hash.set(field[...], to: value, &store)
      if time > 0 {
        try hash.setExpiry(store.timeOffset.fieldExpiry(at: time), of: field[...], keepsOrder: true, &store)
      }
    }
    try hash.save(&store)
    return true
  }
}
