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

extension Keyspace {
  mutating func group(_ name: Bytes, of stream: StoredCollection) throws(CommandError) -> StreamGroup? {
    try member(stream.stored(.groups, name)).map { StreamGroup(name, $0) }
  }

  mutating func groups(of stream: StoredCollection) throws(CommandError) -> [StreamGroup] {
    var found: [StreamGroup] = []
    try visit(.groups, of: stream) { name, value in
      found.append(StreamGroup(Bytes(name), value))
      return true
    }
    return found
  }

  mutating func save(_ group: StreamGroup, of stream: StoredCollection) throws(CommandError) {
    try setMember(stream.stored(.groups, group.name), to: group.value)
  }

  /// Removes a group with its consumers and pending entries.
  mutating func remove(_ group: StreamGroup, of stream: StoredCollection) throws(CommandError) {
    for entry in try pending(of: group, in: stream) { try removePending(entry.id, of: group, in: stream) }
    for consumer in try consumers(of: group, in: stream) {
      try removeMember(stream.stored(.consumers, group.prefix + consumer.name))
    }
    try removeMember(stream.stored(.groups, group.name))
  }

  // MARK: - Consumers

  /// Records the current time as the consumer's last activity.
  ///
  /// - Returns: Whether the consumer is new.
  @discardableResult
  mutating func see(
    _ consumer: Bytes, of group: StreamGroup, in stream: StoredCollection
  ) throws(CommandError) -> Bool {
    var seen: Bytes = []
    seen.append(littleEndian: time)
    let isNew = try setMember(stream.stored(.consumers, group.prefix + consumer), to: seen) == nil
    if isNew { note("xgroup-createconsumer", in: stream) }
    return isNew
  }

  /// Records a change to a group, for keyspace events and waiting clients.
  fileprivate mutating func note(_ name: String, in stream: StoredCollection) {
    note(.groupChanged, stream.namespace, stream.key, named: name)
  }

  mutating func consumers(
    of group: StreamGroup, in stream: StoredCollection
  ) throws(CommandError) -> [(name: Bytes, seen: UInt64)] {
    var found: [(name: Bytes, seen: UInt64)] = []
    let prefix = group.prefix
    try visit(.consumers, of: stream, from: prefix, to: prefix.afterAllWithPrefix) { key, value in
      found.append((Bytes(key.dropFirst(prefix.count)), value.count == 8 ? value.littleEndian(at: 0) : 0))
      return true
    }
    return found
  }

  // MARK: - Pending entries

  mutating func pending(
    _ id: StreamID, of group: StreamGroup, in stream: StoredCollection
  ) throws(CommandError) -> PendingEntry? {
    try member(stream.stored(.pending, group.prefix + id.place)).map { PendingEntry(id.place, $0) }
  }

  mutating func set(_ entry: PendingEntry, of group: StreamGroup, in stream: StoredCollection)
    throws(CommandError)
  {
    try setMember(stream.stored(.pending, group.prefix + entry.id.place), to: entry.value)
  }

  @discardableResult
  mutating func removePending(
    _ id: StreamID, of group: StreamGroup, in stream: StoredCollection
  ) throws(CommandError) -> Bool {
    try removeMember(stream.stored(.pending, group.prefix + id.place)) != nil
  }

  /// Returns the pending entries of a group, in the order of their IDs.
  ///
  /// - Parameters:
  ///   - places: The range of entries.
  ///   - limit: The maximum number of entries.
  ///   - isWanted: Whether to include an entry.
  mutating func pending(
    of group: StreamGroup, in stream: StoredCollection, at places: PlaceRange = PlaceRange(),
    limit: Int = .max,
    where isWanted: (PendingEntry) -> Bool = { _ in true }
  ) throws(CommandError) -> [PendingEntry] {
    guard limit > 0 else { return [] }
    var found: [PendingEntry] = []
    let prefix = group.prefix
    try visit(
      .pending, of: stream, from: prefix + places.lower,
      to: places.upper.map { prefix + $0 } ?? prefix.afterAllWithPrefix
    ) { key, value in
      let entry = PendingEntry(Bytes(key.dropFirst(prefix.count)), value)
      if isWanted(entry) { found.append(entry) }
      return found.count < limit
    }
    return found
  }
}

extension CommandInterpreter {
  /// The commands that create and remove groups.
  static let groupCommands: [CommandInfo] = [
    CommandInfo(
      "xgroup", -2, "@logged @stream",
      subcommands: ["create", "createconsumer", "delconsumer", "destroy", "setid"].map {
        CommandInfo(
          "xgroup|\($0)", $0 == "create" || $0 == "setid" ? -5 : $0 == "destroy" ? 4 : 5,
          groupFlags(of: $0), keys: KeyPositions(first: 2, last: 2, step: 1))
      }, run: changeGroup),
    CommandInfo("xack", -4, "write fast @stream", keys: .one, run: acknowledge),
  ]

  private static func groupFlags(of subcommand: String) -> String {
    subcommand.hasPrefix("create") ? "write denyoom @stream" : "write @stream"
  }

  /// Returns the group in a command, and its stream.
  ///
  /// - Throws: An error if the group doesn't exist.
  static func group(
    _ name: Bytes, _ key: Bytes, _ call: CommandCall, _ store: inout Store
  ) throws(CommandError) -> (stream: StoredCollection, group: StreamGroup) {
    guard let stream = try stream(key, call, &store), let group = try store.group(name, of: stream) else {
      throw CommandError(
        "NOGROUP No such key '\(String(decoding: key.prefix(256), as: UTF8.self))' or consumer group "
          + "'\(String(decoding: name.prefix(256), as: UTF8.self))'"
          + (call.info.name == "xreadgroup" ? " in XREADGROUP with GROUP option" : ""))
    }
    return (stream, group)
  }

  private static func changeGroup(_ call: CommandCall, _ store: inout Store) throws(CommandError) -> Reply {
    let info = call.info.part(for: call.arguments)
    guard info !== call.info else {
      throw CommandError(CommandTable.unknownSubcommand(call[1], of: call.info))
    }
    guard info.accepts(argumentCount: call.count) else { throw .arity(info.name) }
    let word = call.option(1)
    let (found, name) = (try stream(call[2], call, &store), call[3])
    if word == "CREATE" { return try createGroup(name, found, call, &store) }
    guard let stream = found else {
      throw .groupWithoutStream
    }
    guard var group = try store.group(name, of: stream) else {
      guard word != "DESTROY" else { return .integer(0) }
      throw .noGroup(name, call[2])
    }
    switch word {
    case "DESTROY":
      try store.remove(group, of: stream)
      store.note("xgroup-destroy", in: stream)
      return .integer(1)
    case "CREATECONSUMER": return .integer(try store.see(call[4], of: group, in: stream) ? 1 : 0)
    case "DELCONSUMER":
      let consumer = call[4]
      let entries = try store.pending(of: group, in: stream) { $0.consumer == consumer }
      for entry in entries { try store.removePending(entry.id, of: group, in: stream) }
      if try store.removeMember(stream.stored(.consumers, group.prefix + consumer)) != nil {
        store.note("xgroup-delconsumer", in: stream)
      }
      return .integer(Int64(entries.count))
    default:
      (group.last, group.read) = try position(call, stream)
      try store.save(group, of: stream)
      store.note("xgroup-setid", in: stream)
      return .ok
    }
  }

  /// Parses the arguments of CREATE and SETID that set the position of a group.
  private static func position(
    _ call: CommandCall, _ stream: StoredCollection?
  ) throws(CommandError) -> (last: StreamID, read: UInt64?) {
    var (read, index) = (UInt64?.none, 5)
    while index < call.count {
      switch call.option(index) {
      case "MKSTREAM" where call.option(1) == "CREATE": index += 1
      case "ENTRIESREAD" where index + 1 < call.count:
        let number = try call.integer(index + 1)
        guard number >= -1 else { throw CommandError("ERR value for ENTRIESREAD must be positive or -1") }
        read = number < 0 ? nil : UInt64(number)
        index += 2
      default: throw .syntax
      }
    }
    if call.arguments.slice(4).elementsEqual("$".utf8) { return (stream?.stream.last ?? .zero, read) }
    if call.arguments.slice(4).elementsEqual("-".utf8) { return (.zero, read) }
    if call.arguments.slice(4).elementsEqual("+".utf8) { return (.last, read) }
    return (try StreamID(call.arguments.slice(4)), read)
  }

  private static func createGroup(
    _ name: Bytes, _ found: StoredCollection?, _ call: CommandCall, _ store: inout Store
  ) throws(CommandError) -> Reply {
    let position = try position(call, found)
    let makesStream = (5..<max(call.count, 5)).contains { call.option($0) == "MKSTREAM" }
    guard found != nil || makesStream else {
      throw .groupWithoutStream
    }
    var stream = try found.orNew(.stream, call[2], in: call.namespace, &store)
    guard try store.group(name, of: stream) == nil else {
      throw CommandError("BUSYGROUP Consumer Group name already exists")
    }
    try store.save(StreamGroup(name, last: position.last, read: position.read), of: stream)
    store.note("xgroup-create", in: stream)
    if found == nil {
      stream.stream = StreamState()
      try store.save(stream)
    }
    return .ok
  }

  private static func acknowledge(_ call: CommandCall, _ store: inout Store) throws(CommandError) -> Reply {
    guard let stream = try stream(call.key, call, &store), let group = try store.group(call[2], of: stream)
    else {
      return .integer(0)
    }
    var ids: [StreamID] = []
    for index in 3..<call.count { ids.append(try StreamID(call.arguments.slice(index))) }
    var count: Int64 = 0
    for id in ids where try store.removePending(id, of: group, in: stream) { count += 1 }
    return .integer(count)
  }
}

extension CommandError {
  fileprivate static var groupWithoutStream: Self {
    Self(
      "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM "
        + "option to create an empty stream automatically.")
  }

  static func noGroup(_ name: Bytes, _ key: Bytes) -> Self {
    Self(
      "NOGROUP No such consumer group '\(String(decoding: name.prefix(256), as: UTF8.self))' for key name "
        + "'\(String(decoding: key.prefix(256), as: UTF8.self))'")
  }
}
