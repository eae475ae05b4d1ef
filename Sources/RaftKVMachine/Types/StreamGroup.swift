import RaftCore

/// A group of consumers that share the entries of a stream.
struct StreamGroup {
  let name: Bytes
  /// The ID of the last entry that the group received.
  var last: StreamID
  /// The number of entries that the group has received; nil if unknown.
  var read: UInt64?

  init(_ name: Bytes, last: StreamID, read: UInt64?) {
    (self.name, self.last, self.read) = (name, last, read)
  }

  init(_ name: Bytes, _ value: Bytes) {
    self.name = name
    last = StreamID(Bytes(value.prefix(17)))
    let number = value.count == 25 ? value.littleEndian(at: 17) : .max
    read = number == .max ? nil : number
  }

  var value: Bytes {
    var value = last.place
    value.append(littleEndian: read ?? .max)
    return value
  }

  /// The prefix for the keys of its consumers and pending entries.
  var prefix: Bytes {
    var prefix: Bytes = []
    prefix.append(bigEndian: UInt64(name.count))
    return prefix + name
  }
}

/// An entry that a consumer has received but not acknowledged.
struct PendingEntry {
  let id: StreamID
  var consumer: Bytes
  /// The time of the last delivery, in milliseconds since 1970.
  var time: UInt64
  /// The number of deliveries.
  var count: UInt64

  init(_ id: StreamID, consumer: Bytes, time: UInt64, count: UInt64) {
    (self.id, self.consumer, self.time, self.count) = (id, consumer, time, count)
  }

  init(_ place: Bytes, _ value: Bytes) {
    id = StreamID(place)
    time = value.count >= 16 ? value.littleEndian(at: 0) : 0
    count = value.count >= 16 ? value.littleEndian(at: 8) : 0
    consumer = Bytes(value.dropFirst(16))
  }

  var value: Bytes {
    var value: Bytes = []
    value.append(littleEndian: time)
    value.append(littleEndian: count)
    return value + consumer
  }

  /// Groups entries for lookups by consumer. Searching all of them for each consumer takes quadratic time.
  static func byConsumer(_ entries: [PendingEntry]) -> [Bytes: [PendingEntry]] {
    Dictionary(grouping: entries, by: { $0.consumer })
  }
}

// Groups are part of the stream, and are removed with it. For clients that watch the key, changes to groups
// don't count as changes.
extension StoredStream {
  func group(_ name: Bytes, _ store: inout Keyspace) throws(CommandError) -> StreamGroup? {
    try store.member(record.stored(.groups, name)).map { StreamGroup(name, $0) }
  }

  func groups(_ store: inout Keyspace) throws(CommandError) -> [StreamGroup] {
    var found: [StreamGroup] = []
    try store.visit(.groups, of: record) { name, value in
      found.append(StreamGroup(Bytes(name), value))
      return true
    }
    return found
  }

  func save(_ group: StreamGroup, _ store: inout Keyspace) throws(CommandError) {
    try store.setMember(record.stored(.groups, group.name), to: group.value)
  }

  /// Removes a group with its consumers and pending entries.
  func remove(_ group: StreamGroup, _ store: inout Keyspace) throws(CommandError) {
    for entry in try pending(of: group, &store) { try removePending(entry.id, of: group, &store) }
    for consumer in try consumers(of: group, &store) {
      _ = try remove(consumer: consumer.name, of: group, &store)
    }
    try store.removeMember(record.stored(.groups, group.name))
  }

  // MARK: - Consumers

  /// Records the current time as the consumer's last activity.
  ///
  /// - Returns: Whether the consumer is new.
  @discardableResult
  func see(
    _ consumer: Bytes, of group: StreamGroup, _ store: inout Keyspace
  ) throws(CommandError) -> Bool {
    var seen: Bytes = []
    seen.append(littleEndian: store.time)
    let isNew = try store.setMember(record.stored(.consumers, group.prefix + consumer), to: seen) == nil
    if isNew { note("xgroup-createconsumer", &store) }
    return isNew
  }

  /// Records a change to a group, for keyspace events and waiting clients.
  func note(_ name: String, _ store: inout Keyspace) {
    store.note(.groupChanged, record.namespace, record.key, named: name)
  }

  func consumers(of group: StreamGroup, _ store: inout Keyspace) throws(CommandError) -> [(
    name: Bytes, seen: UInt64
  )] {
    var found: [(name: Bytes, seen: UInt64)] = []
    let prefix = group.prefix
    try store.visit(.consumers, of: record, from: prefix, to: prefix.afterAllWithPrefix) { key, value in
      found.append((Bytes(key.dropFirst(prefix.count)), value.count == 8 ? value.littleEndian(at: 0) : 0))
      return true
    }
    return found
  }

  /// Removes a consumer, but not its pending entries, and returns whether it existed.
  func remove(consumer: Bytes, of group: StreamGroup, _ store: inout Keyspace) throws(CommandError) -> Bool {
    try store.removeMember(record.stored(.consumers, group.prefix + consumer)) != nil
  }

  // MARK: - Pending entries

  func pending(
    _ id: StreamID, of group: StreamGroup, _ store: inout Keyspace
  ) throws(CommandError) -> PendingEntry? {
    try store.member(record.stored(.pending, group.prefix + id.place)).map { PendingEntry(id.place, $0) }
  }

  func set(
    _ entry: PendingEntry, of group: StreamGroup, _ store: inout Keyspace
  )
    throws(CommandError)
  {
    try store.setMember(record.stored(.pending, group.prefix + entry.id.place), to: entry.value)
  }

  @discardableResult
  func removePending(
    _ id: StreamID, of group: StreamGroup, _ store: inout Keyspace
  ) throws(CommandError) -> Bool {
    try store.removeMember(record.stored(.pending, group.prefix + id.place)) != nil
  }

  /// Returns the pending entries of a group, in the order of their IDs.
  ///
  /// - Parameters:
  ///   - places: The range of entries.
  ///   - limit: The maximum number of entries.
  ///   - isWanted: Whether to include an entry.
  func pending(
    of group: StreamGroup, at places: OrderRange = OrderRange(), limit: Int = .max, _ store: inout Keyspace,
    where isWanted: (PendingEntry) -> Bool = { _ in true }
  ) throws(CommandError) -> [PendingEntry] {
    guard limit > 0 else { return [] }
    var found: [PendingEntry] = []
    let prefix = group.prefix
    try store.visit(
      .pending, of: record, from: prefix + places.lower,
      to: places.upper.map { prefix + $0 } ?? prefix.afterAllWithPrefix
    ) { key, value in
      let entry = PendingEntry(Bytes(key.dropFirst(prefix.count)), value)
      if isWanted(entry) { found.append(entry) }
      return found.count < limit
    }
    return found
  }
}
