import RaftCore
import RaftJSON
import RaftRDB
import RaftStateMachine

/// Writes a value in the format of Redis, for DUMP and for exports.
package enum RDBValueEncoder {
  package typealias Visitor = (_ rest: ArraySlice<UInt8>, _ value: Bytes) -> Void
  /// Visits the records whose stored keys start with a prefix, in order. The visitor gets the rest of each key.
  package typealias Scan = (_ prefix: Bytes, Visitor) throws(CommandError) -> Void
  /// Does the same without copies, and also visits the entries of pages, as if they had records.
  typealias Items = (_ prefix: Bytes, (_ rest: BorrowedBytes, _ value: BorrowedBytes) -> Void)
    throws(CommandError) -> Void

  /// The byte after the string in the dump of a JSON value. Redis restores such a dump as a string.
  package static let jsonMark = UInt8(ascii: "J")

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

  /// Whether a value is an array or an object that Redis can load as a document. Counters and other scalars stay strings
  /// there, so that INCR works on them.
  package static func isDocument(_ value: StoredValue, _ work: inout JSONWork) throws -> Bool {
    guard value.kind == .json,
      value.payload.first == UInt8(ascii: "{") || value.payload.first == UInt8(ascii: "[")
    else {
      return false
    }
    do { return try JSONText(stored: value.payload, &work).suitsRedis(&work) } catch JSONFailure.tooDeep {
      return false
    }
  }

  /// Whether a value is a hash whose fields have expiry times, for which Redis 7.0 has no place.
  package static func losesExpiries(_ value: StoredValue) -> Bool {
    StoredCollection(value, namespace: [], key: Bytes())?.fieldExpiry != nil
  }

  /// Whether a value is a stream with released entries or producers, for which only Redis 8.8 has a place.
  package static func needsWholeStream(_ value: StoredValue, in namespace: Bytes, scan: Scan)
    throws(CommandError) -> Bool
  {
    guard value.kind == .stream, let record = StoredCollection(value, namespace: namespace, key: Bytes())
    else {
      return false
    }
    var (isNeeded, groups) = (false, [StreamConsumerGroup]())
    try scan(record.stored(.pending, StreamProducerHistory.Kind.summary.prefix).array) { _, _ in
      isNeeded = true
    }
    try scan(record.stored(.groups).array) { name, value in
      groups.append(StreamConsumerGroup(Bytes(name), value))
    }
    for group in groups where !isNeeded {
      try scan(record.stored(.pending, StreamConsumerIndexKeys(of: group).progress).array) { _, value in
        isNeeded = StreamIndexProgress(value).releasedCount > 0
      }
    }
    return isNeeded
  }

  /// The records of a snapshot, as the source of a tree.
  private struct SnapshotPageSource: PageSource {
    let scan: Scan
    var spareLeaf = LoadedTreePage(number: 0, count: 0, bytes: [])

    func lendIfStored(_ number: UInt64, of collection: StoredCollection, to read: (BorrowedBytes) -> Void)
      throws(CommandError) -> Bool
    {
      var found: Bytes?
      try scan(collection.stored(page: number)) { _, record in found = record }
      found?.lend(read)
      return found != nil
    }

    func noteVisits(units: Int, keptBytes: Int) {}
  }

  /// Writes a value from the records of a snapshot.
  package static func export(
    _ value: StoredValue, in namespace: Bytes, at time: UInt64, _ offset: LogToWallClockOffset,
    to writer: RDBWriter,
    scan: @escaping Scan
  ) throws(CommandError) {
    var pages = SnapshotPageSource(scan: scan)
    let record = StoredCollection(value, namespace: namespace, key: Bytes())
    try write(value, in: namespace, at: time, offset, to: writer) { prefix, visit throws(CommandError) in
      guard let record, let section = StoredCollection.RecordKind(rawValue: prefix[record.restOffset - 1])
      else {
        return
      }
      func pass(_ key: BorrowedBytes, _ value: BorrowedBytes) -> Bool {
        visit(key, value)
        return true
      }
      if section == .members, record.staleScores != nil {
        try TreeReader.visit(0..<record.count, in: record, &pages) { place, mark throws(CommandError) in
          let score = InlineBytes(littleEndian: ScoredMember.score(at: place, mark).bitPattern)
          return try StoredCollection.key(ofMember: place.part(from: 8)).borrow(with: score, pass)
        }
        return
      }
      if section == .members { try BucketReader.visit(from: .empty, in: record, &pages, pass) }
      if try TreeReader.visit(section, of: record, from: .empty, &pages, pass) {
        try scan(prefix) { rest, value in rest.lend { rest in value.lend { visit(rest, $0) } } }
      }
    }
  }

  /// Writes what follows the type and the key. It leaves out the fields that have expired by `time`.
  static func write(
    _ value: StoredValue, in namespace: Bytes, at time: UInt64, _ offset: LogToWallClockOffset,
    to writer: RDBWriter,
    scan: Items
  )
    throws(CommandError)
  {
    guard let record = StoredCollection(value, namespace: namespace, key: Bytes()) else {
      return writer.write(value.payload)
    }
    guard record.kind != .stream else { return try write(stream: record, offset, to: writer, scan: scan) }
    let kind = record.kind
    func put(_ member: BorrowedBytes, _ value: BorrowedBytes) {
      if kind != .list { writer.write(member.memory) }
      if kind == .list || kind == .hash { writer.write(value.memory) }
      if kind == .sortedSet { writer.write(score: StoredSortedSet.score(value)) }
    }
    if record.isPacked {
      let members = CollectionMemberAccessor(record).packedMembers(at: time)
      writer.write(length: UInt64(members.count))
      for (member, value) in members { member.lend { member in value.lend { put(member, $0) } } }
      return
    }
    var expired = Set<Bytes>()
    if record.fieldExpiry ?? .max <= time {
      try scan(record.stored(.fieldExpiries).array) { field, expiry in
        if expiry.count == 8, expiry.littleEndian(at: 0).byteSwapped <= time { expired.insert(field.array) }
      }
    }
    writer.write(length: UInt64(clamping: record.count - expired.count))
    var count = expired.count
    try scan(record.stored(.members).array) { rest, value in
      let member = rest.part(from: StoredCollection.hashBytes)
      guard expired.isEmpty || !expired.contains(member.array) else { return }
      count += 1
      put(member, value)
    }
    guard count == record.count else {
      throw CommandError("ERR a collection has \(count) members, but its key counts \(record.count)")
    }
  }

  private static func write(
    stream record: StoredCollection, _ offset: LogToWallClockOffset, to writer: RDBWriter, scan: Items
  )
    throws(CommandError)
  {
    var (stream, words) = (RDBStreamValueWriter(writer), [Bytes]())
    try scan(record.stored(.order).array) { _, entry in stream.plan(bytes: entry.count) }
    try scan(record.stored(.order).array) { place, entry in
      StreamEntryCodec.copyWords(of: entry, to: &words)
      stream.add(StreamID(borrowed: place).inRedis, words, bytes: entry.count)
    }
    var (stored, groups) = ([StreamConsumerGroup](), [RDBStreamValueWriter.Group]())
    try scan(record.stored(.groups).array) { name, value in
      stored.append(StreamConsumerGroup(name.array, value.array))
    }
    for group in stored {
      var (owned, released) = ([Bytes: [RDBStreamValueWriter.Group.Pending]](), [StreamPendingEntry]())
      var (value, consumers) = (Bytes(), [RDBStreamValueWriter.Group.Consumer]())
      try scan(record.stored(.pending, group.prefix).array) {
        $1.copy(to: &value)
        let entry = StreamPendingEntry(StreamID(borrowed: $0), value)
        guard let owner = entry.owner else { return released.append(entry) }
        owned[owner, default: []].append((entry.id.inRedis, offset.date(of: entry.time), entry.count))
      }
      try scan(record.stored(.consumers, group.prefix).array) { name, seen in
        let date = seen.count == 8 ? offset.date(of: seen.littleEndian(at: 0)) : 0
        consumers.append((name.array, date, owned[name.array] ?? []))
      }
      let free = released.sorted { $0.order < $1.order }.map {
        (id: $0.id.inRedis, time: UInt64(0), count: $0.count)
      }
      groups.append(
        .init(
          group.name, last: group.last.inRedis, read: group.read, consumers: consumers, released: free))
    }
    let state = StreamState(record.details)
    stream.finish(
      last: state.last.inRedis, deleted: state.deleted.inRedis, added: state.added, groups: groups,
      history: writer.isInWholeStream ? try history(of: record, scan: scan) : RDBProducerHistory())
  }

  private static func history(of record: StoredCollection, scan: Items) throws(CommandError)
    -> RDBProducerHistory
  {
    var history = RDBProducerHistory()
    try scan(record.stored(.pending, StreamProducerHistory.Kind.summary.prefix).array) { _, value in
      let summary = StreamProducerSummary(value.array)
      (history.limits, history.counts) = (
        (summary.seconds, summary.countMax), (summary.added, summary.repeated)
      )
    }
    try scan(record.stored(.pending, StreamProducerHistory.Kind.byProducer.prefix).array) { key, value in
      let producer = StreamProducerHistory.split(key.array).producer
      if history.producers.last?.name != producer { history.producers.append((producer, [])) }
      let id = StreamID(value.part(upTo: 17).array)
      history.producers[history.producers.count - 1].messages.append((value.part(from: 17).array, id.inRedis))
    }
    return history
  }
}

extension StreamID {
  fileprivate var inRedis: RDBStreamID { RDBStreamID(time, number) }

  init(_ id: RDBStreamID) { self.init(time: id.time, number: id.number) }
}
