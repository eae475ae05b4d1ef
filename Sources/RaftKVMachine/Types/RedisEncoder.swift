import RaftCore
import RaftRDB
import RaftStateMachine

/// Writes a value in the format of Redis, for DUMP and for exports.
package enum RedisEncoder {
  package typealias Visitor = (_ rest: ArraySlice<UInt8>, _ value: Bytes) -> Void
  /// Visits the records whose stored keys start with a prefix, in order. The visitor gets the rest of each key.
  package typealias Scan = (_ prefix: Bytes, Visitor) throws(CommandError) -> Void

  /// The byte after the string in the dump of a JSON value. Redis restores such a dump as a string.
  static let jsonMark = UInt8(ascii: "J")

  /// Returns the kind that Redis has for a value; nil if it has none.
  package static func kind(of value: StoredValue) -> RDBKind? {
    switch value.kind {
    case .string, .json: .string
    case .list: .list
    case .set: .set
    case .sortedSet: .sortedSet
    case .hash: .hash
    case .stream: .stream
    case .bloomFilter: nil
    }
  }

  /// Whether a value is a hash whose fields have expiry times, for which Redis 7.0 has no place.
  package static func losesExpiries(_ value: StoredValue) -> Bool {
    StoredCollection(value, namespace: [], key: Bytes())?.fieldExpiry != nil
  }

  /// The records of a snapshot, as the source of a tree.
  private struct ScannedPages: PageSource {
    let scan: Scan
    var spareLeaf = PageCopy(number: 0, count: 0, bytes: [])

    func lendRecord(_ number: UInt64, of collection: StoredCollection, to read: (BorrowedBytes) -> Void)
      throws(CommandError)
    {
      var found: Bytes?
      try scan(collection.stored(page: number)) { _, record in found = record }
      guard let found else { throw .damagedCollection }
      found.lend(read)
    }

    func noteVisits(units: Int, keptBytes: Int) {}
  }

  /// Writes a value from the records of a snapshot.
  package static func export(
    _ value: StoredValue, in namespace: Bytes, at time: UInt64, _ offset: TimeOffset, to writer: RDBWriter,
    scan: @escaping Scan
  ) throws(CommandError) {
    var pages = ScannedPages(scan: scan)
    let record = StoredCollection(value, namespace: namespace, key: Bytes())
    try write(value, in: namespace, at: time, offset, to: writer) { prefix, visit throws(CommandError) in
      guard let record, let section = StoredCollection.Section(rawValue: prefix[record.restOffset - 1]) else {
        return
      }
      let hasRecords = try TreeReader.visit(section, of: record, from: .empty, &pages) { key, value in
        visit(key.slice, value.array)
        return true
      }
      if hasRecords { try scan(prefix, visit) }
    }
  }

  /// Writes what follows the type and the key. It leaves out the fields that have expired by `time`.
  ///
  /// - Parameter scan: Also visits the entries of a tree, as if they had records.
  static func write(
    _ value: StoredValue, in namespace: Bytes, at time: UInt64, _ offset: TimeOffset, to writer: RDBWriter,
    scan: Scan
  )
    throws(CommandError)
  {
    guard let record = StoredCollection(value, namespace: namespace, key: Bytes()) else {
      return writer.write(value.payload)
    }
    guard record.kind != .stream else { return try write(stream: record, offset, to: writer, scan: scan) }
    func put(_ member: Bytes, _ value: Bytes) {
      if record.kind != .list { writer.write(member) }
      if record.kind == .list || record.kind == .hash { writer.write(value) }
      if record.kind == .sortedSet { writer.write(score: StoredSortedSet.score(value)) }
    }
    if record.isPacked {
      let members = MemberTable(record).packedMembers(at: time)
      writer.write(length: UInt64(members.count))
      for (member, value) in members { put(member, value) }
      return
    }
    var expired = Set<ArraySlice<UInt8>>()
    if record.fieldExpiry ?? .max <= time {
      try scan(record.stored(.fieldExpiries).array) { field, expiry in
        if expiry.count == 8, expiry.bigEndian(at: 0) <= time { expired.insert(Bytes(field)[...]) }
      }
    }
    writer.write(length: UInt64(clamping: record.count - expired.count))
    var count = expired.count
    try scan(record.stored(.members).array) { rest, value in
      guard !expired.contains(rest.dropFirst(StoredCollection.hashBytes)) else { return }
      count += 1
      put(Bytes(rest.dropFirst(StoredCollection.hashBytes)), value)
    }
    guard count == record.count else {
      throw CommandError("ERR a collection has \(count) members, but its key counts \(record.count)")
    }
  }

  private static func write(
    stream record: StoredCollection, _ offset: TimeOffset, to writer: RDBWriter, scan: Scan
  )
    throws(CommandError)
  {
    var stream = RDBStreamWriter(writer)
    try scan(record.stored(.order).array) { _, entry in stream.plan(bytes: entry.count) }
    try scan(record.stored(.order).array) { place, entry in
      stream.add(StreamID(Bytes(place)).inRedis, StreamEntry.words(entry), bytes: entry.count)
    }
    var (stored, groups) = ([StreamGroup](), [RDBStreamWriter.Group]())
    try scan(record.stored(.groups).array) { name, value in stored.append(StreamGroup(Bytes(name), value)) }
    for group in stored {
      var (pending, consumers) = ([PendingEntry](), [RDBStreamWriter.Group.Consumer]())
      try scan(record.stored(.pending, group.prefix).array) { pending.append(PendingEntry(Bytes($0), $1)) }
      let owned = PendingEntry.byConsumer(pending)
      try scan(record.stored(.consumers, group.prefix).array) { name, seen in
        let own = (owned[Bytes(name)] ?? []).map {
          (id: $0.id.inRedis, time: offset.date(of: $0.time), count: $0.count)
        }
        consumers.append((Bytes(name), seen.count == 8 ? offset.date(of: seen.littleEndian(at: 0)) : 0, own))
      }
      groups.append(.init(group.name, last: group.last.inRedis, read: group.read, consumers: consumers))
    }
    let state = StreamState(record.details)
    stream.finish(
      last: state.last.inRedis, deleted: state.deleted.inRedis, added: state.added, groups: groups)
  }
}

extension StreamID {
  fileprivate var inRedis: RDBStreamID { RDBStreamID(time, number) }

  init(_ id: RDBStreamID) { self.init(time: id.time, number: id.number) }
}
