import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// A group of consumers that share the entries of a stream.
struct StreamConsumerGroup {
  let name: Bytes
  /// The ID of the last entry that the group received.
  var last: StreamID
  /// The number of entries that the group has received; nil if unknown.
  var read: UInt64?
  /// The state of the indexes of its pending entries. It has a record of its own.
  var progress = StreamIndexProgress()

  init(_ name: Bytes, last: StreamID, read: UInt64?) {
    (self.name, self.last, self.read) = (name, last, read)
  }

  init(_ name: Bytes, _ value: Bytes) {
    self.name = name
    last = value.count < 17 ? .zero : StreamID(time: value.bigEndian(at: 1), number: value.bigEndian(at: 9))
    let number = value.count == 25 ? value.littleEndian(at: 17) : .max
    read = number == .max ? nil : number
  }

  var value: InlineBytes {
    InlineBytes(upTo: 25) {
      last.appendPlace(to: &$0)
      $0.append(littleEndian: read ?? .max)
    }
  }

  /// The prefix for the keys of its consumers and pending entries.
  var prefix: Bytes { Bytes(upTo: 8 + name.count) { Self.writePrefix(of: name, to: &$0) } }

  static func writePrefix(of name: Bytes, to key: inout ByteArrayBuilder) {
    key.append(bigEndian: UInt64(name.count))
    key.append(name)
  }
}

// Groups are part of the stream, and are removed with it. For clients that watch the key, changes to groups
// don't count as changes.
extension StoredStream {
  /// Tells exports that the groups may change. Every command that changes one looks it up first, by name or among all.
  private func noteUseOfGroups(_ store: inout Keyspace) {
    if !store.meter.isQuery {
      store.history.groupUses.note(record.key, in: record.namespace, at: store.revision)
    }
  }

  func group(_ name: Bytes, _ store: inout Keyspace) throws(CommandError) -> StreamConsumerGroup? {
    noteUseOfGroups(&store)
    guard let value = try store.member(record.stored(.groups, name)) else { return nil }
    var group = StreamConsumerGroup(name, value)
    try readProgress(of: &group, &store)
    return group
  }

  private func readProgress(of group: inout StreamConsumerGroup, _ store: inout Keyspace) throws(CommandError)
  {
    guard store.rules.indexesConsumers else { return }
    if let value = try store.member(progressKey(of: group)) { group.progress = StreamIndexProgress(value) }
  }

  private func progressKey(of group: StreamConsumerGroup) -> InlineBytes {
    record.stored(.pending, StreamConsumerIndexKeys(of: group).progress)
  }

  func groups(_ store: inout Keyspace) throws(CommandError) -> [StreamConsumerGroup] {
    noteUseOfGroups(&store)
    var found: [StreamConsumerGroup] = []
    try store.visit(.groups, of: record) { name, value in
      found.append(StreamConsumerGroup(Bytes(name), value))
      return true
    }
    for place in found.indices { try readProgress(of: &found[place], &store) }
    return found
  }

  func save(_ group: StreamConsumerGroup, _ store: inout Keyspace) throws(CommandError) {
    try store.setMember(record.stored(.groups, group.name), to: group.value)
  }

  /// Stores a new group, and returns its empty list of pending entries.
  @discardableResult
  func add(_ group: StreamConsumerGroup, _ store: inout Keyspace) throws(CommandError)
    -> StreamPendingEntryList
  {
    try save(group, &store)
    var pending = StreamPendingEntryList(of: group, in: self)
    try pending.save(&store)
    return pending
  }

  /// Removes a group with its consumers and pending entries.
  func remove(_ group: StreamConsumerGroup, _ store: inout Keyspace) throws(CommandError) {
    if store.rules.worksByPages {
      try store.removeMembers(in: .pending, of: record, prefix: group.prefix)
      try store.removeMembers(in: .pending, of: record, prefix: StreamConsumerIndexKeys(of: group).prefix)
      try store.removeMembers(in: .consumers, of: record, prefix: group.prefix)
      try store.removeMember(record.stored(.groups, group.name))
      return
    }
    var pending = StreamPendingEntryList(of: group, in: self)
    for entry in try pending.entries(&store) { try pending.remove(entry.id, &store) }
    try pending.save(&store)
    if store.rules.indexesConsumers { try store.removeMember(progressKey(of: group)) }
    for consumer in try consumers(of: group, &store) {
      _ = try remove(consumer: consumer.name, of: group, &store)
    }
    try store.removeMember(record.stored(.groups, group.name))
  }

  // MARK: - Consumers

  private func key(of consumer: Bytes, _ group: StreamConsumerGroup) -> InlineBytes {
    record.stored(.consumers, upTo: 8 + group.name.count + consumer.count) {
      StreamConsumerGroup.writePrefix(of: group.name, to: &$0)
      $0.append(consumer)
    }
  }

  func has(consumer: Bytes, of group: StreamConsumerGroup, _ store: inout Keyspace) throws(CommandError)
    -> Bool
  {
    try store.hasMember(key(of: consumer, group))
  }

  /// Records the current time as that of the consumer's last request.
  ///
  /// - Parameter isServed: Whether the consumer has got new entries, or has claimed some.
  /// - Returns: Whether the consumer is new.
  @discardableResult
  func see(
    _ consumer: Bytes, of group: StreamConsumerGroup, isServed: Bool, _ store: inout Keyspace
  ) throws(CommandError) -> Bool {
    let key = key(of: consumer, group)
    if store.rules.indexesConsumers {
      let activity = activityKey(of: consumer, group)
      if isServed {
        try store.removeMember(activity)
      } else if try !store.hasMember(activity) {
        let formerlySeen = try store.member(key)
        try store.setMember(activity, to: formerlySeen ?? [])
      }
    }
    let isNew = try store.setMember(key, to: InlineBytes(littleEndian: store.time)) == nil
    if isNew { note("xgroup-createconsumer", &store) }
    return isNew
  }

  /// Records a request that has found no entries. Since Redis 7.2, that also creates its consumer.
  func seeInVain(
    _ consumer: Bytes, of group: StreamConsumerGroup, mayCreate: Bool = true, _ store: inout Keyspace
  )
    throws(CommandError)
  {
    guard store.rules.indexesConsumers else { return }
    let creates = mayCreate && store.rules.followsRedis74
    if !creates, try !has(consumer: consumer, of: group, &store) { return }
    try see(consumer, of: group, isServed: false, &store)
  }

  /// Returns the time when a consumer was last served; nil if it never was.
  func lastServed(
    _ consumer: (name: Bytes, seen: UInt64), of group: StreamConsumerGroup, _ store: inout Keyspace
  )
    throws(CommandError) -> UInt64?
  {
    guard let value = try store.member(activityKey(of: consumer.name, group)) else { return consumer.seen }
    return value.count == 8 ? value.littleEndian(at: 0) as UInt64 : nil
  }

  private func activityKey(of consumer: Bytes, _ group: StreamConsumerGroup) -> InlineBytes {
    record.stored(.pending, StreamConsumerIndexKeys(of: group).activity(of: consumer))
  }

  /// Records a change to a group, for keyspace events and waiting clients.
  func note(_ name: String, _ store: inout Keyspace) {
    store.note(.groupChanged, record.namespace, record.key, named: name)
  }

  func consumers(of group: StreamConsumerGroup, _ store: inout Keyspace) throws(CommandError) -> [(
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
  func remove(consumer: Bytes, of group: StreamConsumerGroup, _ store: inout Keyspace) throws(CommandError)
    -> Bool
  {
    if store.rules.indexesConsumers { try store.removeMember(activityKey(of: consumer, group)) }
    return try store.removeMember(key(of: consumer, group)) != nil
  }
}
