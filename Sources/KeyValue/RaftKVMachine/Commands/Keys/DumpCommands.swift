import RaftCore
import RaftRDB
import RaftStateMachine

/// DUMP and RESTORE, which copy a value to another key, also between clusters and to and from Redis. Version 0.3 had
/// only a format of its own, which remains for Bloom filters. It consists of a mark, the kind of the value, the value or
/// its members with their lengths, and a checksum (8 bytes, little-endian).
package enum DumpCommands {
  static let all: [CommandInfo] = [
    CommandInfo("dump", 2, "readonly @keyspace", keys: .one, run: dump),
    CommandInfo("restore", -4, "write denyoom @keyspace @dangerous", keys: .one, run: restore),
  ]

  private static let dumpMark = Bytes("RN1".utf8)

  private static func dump(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    guard let value = try store.value(namespace: call.namespace, key: call.key) else { return .null }
    if let dump = try ExpiringHashDump.dump(value, call, &store) { return dump }
    if call.rules.exchangesDumps, let bytes = try RedisDump.of(value, call, &store) {
      try store.meter.replyLimit.check(bytes.count + 1)
      try store.meter.charge(2 * bytes.count)
      return .bulk(bytes)
    }
    var writer = ByteWriter()
    writer.writeRaw(dumpMark[...])
    writer.write(value.kind.rawValue)
    if let collection = StoredCollection(value, namespace: call.namespace, key: call.key) {
      for part in try parts(of: collection, &store) { writer.write(part) }
    } else {
      writer.write(value.payload)
    }
    let bytes = writer.bytes
    try store.meter.replyLimit.check(bytes.count + 1)
    try store.meter.charge(2 * bytes.count)
    return .bulk(sealed(dump: bytes))
  }

  /// Appends the checksum of the dump's format.
  package static func sealed(dump: consuming Bytes) -> Bytes {
    guard dump.starts(with: dumpMark) || dump.starts(with: ExpiringHashDump.mark) else {
      return RDBDump.sealed(dump)
    }
    dump.append(littleEndian: ByteHash.hash(dump, seed: 0))
    return dump
  }

  /// Returns a form of a dump that is the same at all feature levels. Below level 12, documents are dumped as strings.
  package static func comparable(_ dump: Bytes) -> Bytes {
    var text: Bytes?
    if dump.first == RDBDump.moduleType {
      _ = try? RDBDump(dump)?.read { if case .document(let found) = $0 { text = found } }
    }
    guard let text else { return dump }
    let writer = RDBWriter()
    writer.begin(.string, key: nil)
    writer.write(text)
    return writer.finishDump(mark: RDBValueEncoder.jsonMark)
  }

  private static func parts(of collection: StoredCollection, _ store: inout Keyspace) throws(CommandError)
    -> [Bytes]
  {
    switch collection.kind {
    case .list: try StoredList(collection).elements(0..<collection.count, &store)
    case .set: try StoredSet(collection).members(&store)
    case .stream: try parts(ofStream: collection, &store)
    default: try CollectionMemberAccessor(collection).all(&store).flatMap { [$0.field, $0.value] }
    }
  }

  private static let streamSections: [StoredCollection.RecordKind] = [.order, .groups, .consumers, .pending]

  /// Returns the state of a stream, and then the section, key and value of each of its records.
  private static func parts(ofStream stream: StoredCollection, _ store: inout Keyspace) throws(CommandError)
    -> [Bytes]
  {
    var parts = [stream.details]
    for section in streamSections {
      try store.visit(section, of: stream) { rest, value in
        parts += [[section.rawValue], Bytes(rest), value]
        return true
      }
    }
    return parts
  }

  // MARK: - RESTORE

  private static var damaged: CommandError { CommandError("ERR DUMP payload version or checksum are wrong") }

  private static func restore(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    var (replaces, isAbsolute, hasAge) = (false, false, false)
    var index = 4
    while index < call.count {
      switch call.option(index) {
      case "REPLACE": replaces = true
      case "ABSTTL": isAbsolute = true
      // The data doesn't record when a key was last read.
      case "IDLETIME" where index + 1 < call.count && !hasAge, "FREQ" where index + 1 < call.count && !hasAge:
        hasAge = true
        guard try call.integer(index + 1) >= 0 else {
          throw CommandError("ERR Invalid IDLETIME value, must be >= 0")
        }
        index += 1
      default: throw .syntax
      }
      index += 1
    }
    let isTaken = try store.contains(namespace: call.namespace, key: call.key)
    guard replaces || !isTaken else {
      throw CommandError("BUSYKEY Target key name already exists.")
    }
    let milliseconds = try call.integer(2)
    guard milliseconds >= 0 else { throw CommandError("ERR Invalid TTL value, must be >= 0") }
    let (sum, overflow) = UInt64(milliseconds).addingReportingOverflow(isAbsolute ? 0 : store.time)
    let time = isAbsolute ? store.timeOffset.logTime(of: sum) : sum
    let expiry = milliseconds == 0 ? nil : overflow ? UInt64.max : time
    if try ExpiringHashDump.restore(call, expiry: expiry, &store) { return .ok }
    if call.rules.exchangesDumps, !call.arguments.slice(3).starts(with: dumpMark) {
      try store.meter.charge(2 * call.arguments.length(of: 3))
      guard let dump = RDBDump(call[3], workMax: store.meter.unitsLeft) else { throw damaged }
      try RedisDump.restore(dump, expiry: expiry, call, &store)
      return .ok
    }
    let (kind, parts) = try content(of: call[3], &store)
    guard let collection = try filled(kind, with: parts, call, &store) else {
      let value = StoredValue(kind: kind, payload: parts.first ?? [], expiry: expiry)
      guard parts.count == 1,
        kind == .bloomFilter ? BloomFilter(value.payload) != nil : StoredValue.isReadable(value.encoded)
      else { throw damaged }
      try store.set(value, namespace: call.namespace, key: call.key)
      return .ok
    }
    guard collection.count > 0 || kind == .stream else { throw damaged }
    var expiring = collection
    expiring.expiry = expiry
    try store.save(expiring)
    return .ok
  }

  /// Reads the output of DUMP.
  private static func content(
    of bytes: Bytes, _ store: inout Keyspace
  ) throws(CommandError) -> (kind: StoredValue.Kind, parts: [Bytes]) {
    let end = bytes.count - 8
    try store.meter.charge(2 * bytes.count)
    guard end > dumpMark.count, bytes.starts(with: dumpMark),
      bytes.littleEndian(at: end) == ByteHash.hash(Bytes(bytes[..<end]), seed: 0),
      let kind = StoredValue.Kind(rawValue: bytes[dumpMark.count])
    else { throw damaged }
    var reader = ByteReader(bytes, in: dumpMark.count + 1..<end)
    var parts: [Bytes] = []
    while reader.remaining > 0 {
      try store.meter.charge(WorkMeter.wordUnits)
      guard let part = try? reader.readBytes() else { throw damaged }
      parts.append(part)
    }
    return (kind, parts)
  }

  /// Creates a collection from its members. Returns nil if the kind isn't a collection.
  private static func filled(
    _ kind: StoredValue.Kind, with parts: [Bytes], _ call: CommandCall, _ store: inout Keyspace
  ) throws(CommandError) -> StoredCollection? {
    guard kind.isCollection else { return nil }
    let record = try store.newCollection(kind, call.key, in: call.namespace)
    guard kind != .hash && kind != .sortedSet || parts.count % 2 == 0 else { throw damaged }
    switch kind {
    case .list:
      var list = StoredList(record)
      for part in parts { try list.push(part, .right, &store) }
      return list.record
    case .set:
      var set = StoredSet(record)
      for part in parts { try set.add(part[...], &store) }
      return set.record
    case .stream:
      var stream = StoredStream(record)
      try fill(&stream, with: parts, &store)
      return stream.record
    case .hash:
      var hash = StoredHash(record)
      for place in stride(from: 0, to: parts.count, by: 2) {
        try hash.set(parts[place][...], to: parts[place + 1], &store)
      }
      return hash.record
    default:
      var set = StoredSortedSet(record)
      for place in stride(from: 0, to: parts.count, by: 2) {
        let member = ScoredMember(parts[place], StoredSortedSet.score(parts[place + 1]))
        guard !member.score.isNaN else { throw damaged }
        let former = try set.score(of: member.member, &store)
        try set.set(member, formerly: former, isInBulk: true, &store)
      }
      try set.endBulk(&store)
      return set.record
    }
  }

  /// Fills a new stream. Any client can compute the checksum, so the parts may be made up. Counter-example to
  /// trusting them: a state of the wrong length makes the record unreadable, and with it every later snapshot.
  private static func fill(_ stream: inout StoredStream, with parts: [Bytes], _ store: inout Keyspace)
    throws(CommandError)
  {
    guard parts.count % 3 == 1, parts[0].count == StreamState.bytes else { throw damaged }
    let state = StreamState(parts[0])
    guard state.added <= Int64.max else { throw damaged }
    stream.state = state
    var previous = StreamID.zero
    for place in stride(from: 1, to: parts.count, by: 3) {
      let (key, value) = (parts[place + 1], parts[place + 2])
      guard let section = streamSections.first(where: { parts[place] == [$0.rawValue] }) else {
        throw damaged
      }
      guard section == .order else {
        if section == .pending {
          let group = StreamConsumerGroup(Bytes(key.dropFirst(8).dropLast(17)), [])
          guard key == group.prefix + StreamID(Bytes(key.suffix(17))).place else { throw damaged }
        }
        try store.setMember(stream.record.stored(section, key), to: value)
        continue
      }
      let id = StreamID(key)
      guard previous < id, id <= state.last, UInt64(stream.count) < state.added else { throw damaged }
      previous = id
      try stream.restore(value, as: id, &store)
    }
  }
}
