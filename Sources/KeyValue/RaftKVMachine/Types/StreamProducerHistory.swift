import RaftCore
import RaftRDB
import RaftStateMachine

import struct RaftSystem.ByteArrayBuilder

/// The settings and counts of a ``StreamProducerHistory``. Its record has each number in 8 bytes, little-endian.
struct StreamProducerSummary: Equatable {
  static let highestSeconds: UInt64 = 86_400
  static let highestCount: UInt64 = 10_000

  /// The age of an entry's ID at which its message is forgotten.
  var seconds = RDBProducerHistory.defaultLimit
  /// The most messages of one producer.
  var countMax = RDBProducerHistory.defaultLimit
  /// The numbers of messages that were ever added, and recognized as repetitions.
  var added: UInt64 = 0
  var repeated: UInt64 = 0
  /// The numbers of producers and messages that have records.
  var producerCount: UInt64 = 0
  var messageCount: UInt64 = 0
  /// The number of the latest message, which orders those of a producer.
  var lastNumber: UInt64 = 0

  init(_ value: Bytes? = nil) {
    guard let value, value.count == 56 else { return }
    (seconds, countMax) = (value.littleEndian(at: 0), value.littleEndian(at: 8))
    (added, repeated) = (value.littleEndian(at: 16), value.littleEndian(at: 24))
    (producerCount, messageCount) = (value.littleEndian(at: 32), value.littleEndian(at: 40))
    lastNumber = value.littleEndian(at: 48)
  }

  var value: InlineBytes {
    InlineBytes(upTo: 56) {
      for number in [seconds, countMax, added, repeated, producerCount, messageCount, lastNumber] {
        $0.append(littleEndian: number)
      }
    }
  }

  /// Whether the message of an entry is forgotten at a date.
  func hasExpired(_ id: StreamID, at date: UInt64) -> Bool {
    date >= id.time && (date - id.time) / 1_000 >= seconds
  }
}

/// The latest messages of each producer of a stream, with the IDs that XADD gave them. Each change saves itself.
///
/// The records are in the section of pending entries. A key has the byte 254, with which no group's prefix starts, and a ``Kind``.
/// An expired message counts as absent, and later additions remove its records.
struct StreamProducerHistory {
  typealias Name = (producer: Bytes, message: Bytes)

  enum Kind: UInt8 {
    /// The ``StreamProducerSummary``.
    case summary
    /// From the producer and the message to the entry's place and the message's number.
    case byName
    /// From the producer and the number to the place and the message.
    case byProducer
    /// From the place and the number to the producer and the message.
    case byTime
    /// From the producer to the number of its messages.
    case count

    var prefix: Bytes { [0xFE, rawValue] }
  }

  /// The most expired messages that an addition removes, and that XINFO leaves out of its counts.
  private static let reclaimedMax = 8
  private static let discountedMax = 10_000

  private let record: StoredCollection
  private var summary: StreamProducerSummary

  init(of stream: StoredStream, _ store: inout Keyspace) throws(CommandError) {
    record = stream.record
    summary = StreamProducerSummary(try store.member(record.stored(.pending, Kind.summary.prefix)))
  }

  private func key(_ kind: Kind, _ rest: Bytes = []) -> InlineBytes {
    record.stored(.pending, kind.prefix + rest)
  }

  private static func bytes(_ number: UInt64) -> Bytes { Bytes(upTo: 8) { $0.append(bigEndian: number) } }

  /// Returns a producer with its length, followed by other bytes.
  private static func joined(_ producer: Bytes, _ rest: Bytes = []) -> Bytes {
    bytes(UInt64(producer.count)) + producer + rest
  }

  /// Undoes ``joined(_:_:)``.
  static func split(_ bytes: Bytes) -> Name {
    let length = bytes.count < 8 ? 0 : Int(clamping: bytes.bigEndian(at: 0) as UInt64)
    return (Bytes(bytes.dropFirst(8).prefix(length)), Bytes(bytes.dropFirst(8).dropFirst(length)))
  }

  // MARK: - Reading

  /// Returns the ID that a message got; nil if it's unknown or forgotten.
  func id(of name: Name, _ store: inout Keyspace) throws(CommandError) -> StreamID? {
    guard let value = try store.member(key(.byName, Self.joined(name.producer, name.message))) else {
      return nil
    }
    let id = StreamID(Bytes(value.prefix(17)))
    return summary.hasExpired(id, at: store.date) ? nil : id
  }

  /// Returns the summary without the expired messages.
  func currentSummary(_ store: inout Keyspace) throws(CommandError) -> StreamProducerSummary {
    var (current, seen) = (summary, [Bytes: UInt64]())
    for name in try expired(
      upTo: Self.discountedMax, at: store.timeOffset.date(of: store.currentTime), &store)
    {
      seen[name.producer, default: 0] += 1
      current.messageCount &-= 1
      if try seen[name.producer] == count(of: name.producer, &store) { current.producerCount &-= 1 }
    }
    return current
  }

  private func expired(upTo limit: Int, at date: UInt64, _ store: inout Keyspace) throws(CommandError)
    -> [Name]
  {
    guard summary.messageCount > 0 else { return [] }
    var names: [Name] = []
    let prefix = Kind.byTime.prefix
    try store.visit(.pending, of: record, from: prefix, to: prefix.afterAllWithPrefix) { key, value in
      guard summary.hasExpired(StreamID(Bytes(key.dropFirst(prefix.count).prefix(17))), at: date) else {
        return false
      }
      names.append(Self.split(value))
      return names.count < limit
    }
    return names
  }

  private func count(of producer: Bytes, _ store: inout Keyspace) throws(CommandError) -> UInt64 {
    guard let value = try store.member(key(.count, producer)), value.count == 8 else { return 0 }
    return value.littleEndian(at: 0)
  }

  // MARK: - Changing

  /// Returns the ID that a message got, and counts it as a repetition; nil if it's new.
  mutating func repetition(of name: Name, _ store: inout Keyspace) throws(CommandError) -> StreamID? {
    guard let id = try id(of: name, &store) else { return nil }
    summary.repeated &+= 1
    try save(&store)
    return id
  }

  /// Remembers a message, in place of the producer's oldest one if it has too many.
  mutating func add(_ name: Name, as id: StreamID, _ store: inout Keyspace) throws(CommandError) {
    for old in try expired(upTo: Self.reclaimedMax, at: store.date, &store) + [name] {
      try remove(old, &store)
    }
    (summary.added, summary.lastNumber) = (summary.added &+ 1, summary.lastNumber &+ 1)
    let (whole, number) = (Self.joined(name.producer, name.message), Self.bytes(summary.lastNumber))
    try store.addMember(key(.byName, whole), id.place + number)
    try store.addMember(key(.byProducer, Self.joined(name.producer, number)), id.place + name.message)
    try store.addMember(key(.byTime, id.place + number), whole)
    if try changeCount(of: name.producer, isAdded: true, &store) > summary.countMax {
      var oldest = Bytes()
      try store.visit(.pending, of: record, from: Kind.byProducer.prefix + Self.joined(name.producer)) {
        _, value in
        oldest = Bytes(value.dropFirst(17))
        return false
      }
      try remove((name.producer, oldest), &store)
    }
    try save(&store)
  }

  private mutating func remove(_ name: Name, _ store: inout Keyspace) throws(CommandError) {
    guard let value = try store.removeMember(key(.byName, Self.joined(name.producer, name.message))) else {
      return
    }
    try store.removeMember(key(.byProducer, Self.joined(name.producer, Bytes(value.suffix(8)))))
    try store.removeMember(key(.byTime, value))
    _ = try changeCount(of: name.producer, isAdded: false, &store)
  }

  /// Counts a message in or out, and returns the new number of its producer.
  private mutating func changeCount(of producer: Bytes, isAdded: Bool, _ store: inout Keyspace)
    throws(CommandError)
    -> UInt64
  {
    let (former, change) = (try count(of: producer, &store), isAdded ? 1 : UInt64.max)
    let count = former &+ change
    summary.messageCount &+= change
    if former == 0 || count == 0 { summary.producerCount &+= change }
    if count == 0 {
      try store.removeMember(key(.count, producer))
    } else {
      try store.setMember(key(.count, producer), to: InlineBytes(littleEndian: count))
    }
    return count
  }

  /// Changes the settings, and returns whether they differ. As in Redis, that forgets all messages.
  mutating func configure(seconds: UInt64?, countMax: UInt64?, _ store: inout Keyspace) throws(CommandError)
    -> Bool
  {
    let former = summary
    (summary.seconds, summary.countMax) = (seconds ?? former.seconds, countMax ?? former.countMax)
    guard summary != former else { return false }
    for kind in [Kind.byName, .byProducer, .byTime, .count] where summary.messageCount > 0 {
      try store.removeMembers(in: .pending, of: record, prefix: kind.prefix)
    }
    (summary.producerCount, summary.messageCount) = (0, 0)
    try save(&store)
    return true
  }

  mutating func restoreCounts(added: UInt64, repeated: UInt64, _ store: inout Keyspace) throws(CommandError) {
    (summary.added, summary.repeated) = (added, repeated)
    try save(&store)
  }

  private func save(_ store: inout Keyspace) throws(CommandError) {
    try store.setMember(key(.summary), to: summary.value)
  }
}
