import RaftCore
import RaftRDB
import RaftStateMachine

/// A value that grows by the items of a dump. The reader has checked that they suit its kind and each other.
struct RestoreValueBuilder {
  private(set) var record: StoredCollection?
  /// Its kind. Asking the record for that would copy it for each item.
  private let kind: StoredValue.Kind?
  private(set) var string = Bytes()
  /// The members of a hash, a set or a sorted set that are still to be stored; nil once they go in one by one.
  private var batch: CollectionMemberBatch?
  /// The memory that is held for them.
  private var batchBytes = 0
  /// The memory of a member in the batch, beyond its bytes. Only a sorted set needs a second copy of the rows.
  private let rowBytes: Int
  private var appender = TreeAppender()
  private var group = StreamConsumerGroup([], [])
  private var pending: StreamPendingEntryList?
  /// The consumer of the next pending entries; nil if they are released.
  private var consumer: Bytes?
  /// The members so far, unless some were stored as a batch. No others need a look-up in the store. A dump may repeat one.
  private var members: Set<Bytes>? = []

  init(_ record: StoredCollection?, by rules: Rules) {
    (self.record, kind) = (record, record?.kind)
    rowBytes = record?.kind != .sortedSet && rules.boundsPageCosts ? 56 : WorkMeter.recordBytes
    if rules.worksByPages, let kind = record?.kind, kind != .list, kind != .stream {
      batch = CollectionMemberBatch()
    }
  }

  mutating func take(_ item: RDBValueItem, _ store: inout Keyspace) throws(CommandError) {
    switch item {
    case .releases where !store.rules.followsRedis88: return try take(.consumer([], seen: 0), &store)
    case .producerLimits, .message, .messageCounts: guard store.rules.followsRedis88 else { return }
    default: break
    }
    guard try !postpone(item, &store) else { return }
    try finish(&store)
    try add(item, &store)
  }

  /// Keeps an item that can be stored together with others, and returns whether it has.
  private mutating func postpone(_ item: RDBValueItem, _ store: inout Keyspace) throws(CommandError) -> Bool {
    switch item {
    case .element(let element) where kind == .list: return try append(element, at: .empty, &store)
    case .entry(let id, let words) where record?.changesByPages(by: store.rules) == true:
      return try StreamID(id).inlinePlace.borrow { place throws(CommandError) in
        try append(StreamEntryCodec.encoded(words), at: place, &store)
      }
    case .element(let member):
      guard try holdInBatch(member.count, &store) else { return false }
      batch?.add(member)
    case .scored(let member, let score):
      guard try holdInBatch(member.count, &store) else { return false }
      batch?.add(member, score: score)
    case .field(let field, let value, expiry: nil):
      guard try holdInBatch(field.count + value.count, &store) else { return false }
      batch?.add(field, value: value)
    default: return false
    }
    return true
  }

  private mutating func append(_ value: some ByteString, at key: BorrowedBytes, _ store: inout Keyspace)
    throws(CommandError)
    -> Bool
  {
    let isAdded = try record?.append(value, at: key, with: &appender, &store)
    return isAdded == true
  }

  /// A long item ends the batch, because it would be in memory twice.
  private mutating func holdInBatch(_ bytes: Int, _ store: inout Keyspace) throws(CommandError) -> Bool {
    guard case .some = batch, bytes < LeafEntry.keyBytesMax else { return false }
    try store.meter.charge(WorkMeter.wordUnits + bytes)
    try store.meter.hold(rowBytes + bytes)
    batchBytes += rowBytes + bytes
    return true
  }

  /// Stores the items that were kept back.
  mutating func finish(_ store: inout Keyspace) throws(CommandError) {
    guard store.rules.worksByPages, var record else { return }
    try appender.finish(&record, &store)
    self.record = record
    let count = batch?.count ?? 0
    if CollectionBuilder.takes(count, of: record.kind, by: store.rules) {
      store.meter.release(batchBytes - count * rowBytes)
      self.record = try CollectionBuilder.build(record, from: batch.take() ?? CollectionMemberBatch(), &store)
      members = nil
      return
    }
    guard let batch = batch.take() else { return }
    store.meter.release(batchBytes)
    try batch.visit(0..<batch.count) { [kind = record.kind] _, key, value throws(CommandError) in
      let member = key.part(from: StoredCollection.hashBytes).array
      switch kind {
      case .set: try add(.element(member), &store)
      case .hash: try add(.field(member, value.array, expiry: nil), &store)
      default: try add(.scored(member, StoredSortedSet.score(value)), &store)
      }
    }
  }

  private mutating func isNew(_ member: Bytes) -> Bool { members?.insert(member).inserted ?? false }

  private mutating func add(_ item: RDBValueItem, _ store: inout Keyspace) throws(CommandError) {
    switch (item, record) {
    case (.skipped(let reason), _): throw CommandError("ERR the dump can't be restored: \(reason)")
    case (.string(let value), _), (.document(let value), _):
      try store.meter.checkLength(value.count)
      string = value
    case (.element(let element), let record?) where record.kind == .list:
      var list = StoredList(record)
      try list.push(element, .right, &store)
      self.record = list.record
    case (.element(let member), let record?):
      var set = StoredSet(record)
      try set.add(member[...], isAbsent: isNew(member), keepsOrder: true, &store)
      self.record = set.record
    case (.scored(let member, let score), let record?):
      var set = StoredSortedSet(record)
      let isAbsent = isNew(member)
      let former = isAbsent ? nil : try set.score(of: member, &store)
      try set.set(ScoredMember(member, score), formerly: former, isAbsent: isAbsent, isInBulk: true, &store)
      self.record = set.record
    case (.field(let field, let value, let expiry), let record?):
      var hash = StoredHash(record)
      try hash.set(field[...], to: value, isAbsent: isNew(field), &store)
      if let expiry {
        try hash.setExpiry(
          store.timeOffset.fieldExpiry(at: max(expiry, 1)), of: field[...], keepsOrder: true, &store)
      }
      self.record = hash.record
    case (_, let record?):
      var stream = StoredStream(record)
      try add(item, to: &stream, &store)
      self.record = stream.record
    case (_, nil): throw RedisDump.badFormat
    }
  }

  private mutating func add(_ item: RDBValueItem, to stream: inout StoredStream, _ store: inout Keyspace)
    throws(CommandError)
  {
    switch item {
    case .entry(let id, let words):
      try stream.append(StreamEntryCodec.encoded(words), as: StreamID(id), &store)
    case .streamState(let last, let deleted, let added):
      var state = StreamState()
      (state.last, state.deleted, state.added) = (StreamID(last), StreamID(deleted), added)
      stream.state = state
    case .group(let name, let last, let read):
      guard try stream.group(name, &store) == nil else { throw RedisDump.badFormat }
      group = StreamConsumerGroup(name, last: StreamID(last), read: read)
      pending = try stream.add(group, &store)
    case .consumer(let name, let seen):
      consumer = name
      var time = Bytes()
      time.append(littleEndian: store.timeOffset.logTime(of: seen))
      try store.setMember(stream.record.stored(.consumers, group.prefix + name), to: time)
    case .pending(let id, let date, let count):
      let time = store.timeOffset.logTime(of: date)
      let owned = consumer.map { StreamPendingEntry(StreamID(id), consumer: $0, time: time, count: count) }
      try pending?.deliver([owned ?? StreamPendingEntry(released: StreamID(id), count: count)], &store)
      try pending?.save(&store)
    case .releases: consumer = nil
    default: try Self.add(item, toProducersOf: stream, &store)
    }
  }

  private static func add(_ item: RDBValueItem, toProducersOf stream: StoredStream, _ store: inout Keyspace)
    throws(CommandError)
  {
    var history = try StreamProducerHistory(of: stream, &store)
    switch item {
    case .producerLimits(let seconds, let count)
    where (1...StreamProducerSummary.highestSeconds).contains(seconds)
      && (1...StreamProducerSummary.highestCount).contains(count):
      _ = try history.configure(seconds: seconds, countMax: count, &store)
    case .message(let name, let producer, let id): try history.add((producer, name), as: StreamID(id), &store)
    case .messageCounts(let added, let repeated):
      try history.restoreCounts(added: added, repeated: repeated, &store)
    default: throw RedisDump.badFormat
    }
  }
}

extension StoredCollection {
  /// Adds an entry to the end of the tree, if that takes whole pages. As a method, it spares the builder a copy of its record.
  fileprivate mutating func append(
    _ value: some ByteString, at key: BorrowedBytes, with appender: inout TreeAppender,
    _ store: inout Keyspace
  ) throws(CommandError) -> Bool {
    guard changesByPages(by: store.rules) else { return false }
    try value.borrow { value throws(CommandError) in try appender.add(key, value, to: &self, &store) }
    return true
  }
}
