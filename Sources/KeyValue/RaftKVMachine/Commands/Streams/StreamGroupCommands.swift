import RaftCore

// Groups are part of the stream, and are removed with it. For clients that watch the key, changes to groups
// don't count as changes.

/// The commands that create and remove groups.
enum StreamGroupCommands {
  static let all: [CommandInfo] = [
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
    _ name: Bytes, _ key: Bytes, _ call: CommandCall, _ store: inout Keyspace
  ) throws(CommandError) -> (stream: StoredStream, group: StreamConsumerGroup) {
    guard let stream = try StreamCommands.stream(key, call, &store),
      let group = try stream.group(name, &store)
    else {
      throw CommandError.noGroup(
        "No such key '\(String(decoding: key.prefix(256), as: UTF8.self))' or consumer group "
          + "'\(String(decoding: name.prefix(256), as: UTF8.self))'"
          + (call.info.name == "xreadgroup" ? " in XREADGROUP with GROUP option" : ""))
    }
    return (stream, group)
  }

  private static func changeGroup(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply
  {
    let info = call.info.part(for: call.arguments)
    guard info !== call.info else {
      throw CommandError(CommandTable.unknownSubcommand(call[1], of: call.info))
    }
    guard info.accepts(argumentCount: call.count) else { throw .arity(info.name) }
    let word = call.option(1)
    let (found, name) = (try StreamCommands.stream(call[2], call, &store), call[3])
    if word == "CREATE" { return try createGroup(name, found, call, &store) }
    guard let stream = found else {
      throw .groupWithoutStream
    }
    guard var group = try stream.group(name, &store) else {
      guard word != "DESTROY" else { return .integer(0) }
      throw .noGroup(name, call[2])
    }
    switch word {
    case "DESTROY":
      try stream.remove(group, &store)
      stream.note("xgroup-destroy", &store)
      return .integer(1)
    case "CREATECONSUMER":
      // A consumer that exists stays as idle as it is.
      if store.rules.followsRedis74, try stream.has(consumer: call[4], of: group, &store) {
        return .integer(0)
      }
      return .integer(try stream.see(call[4], of: group, isServed: false, &store) ? 1 : 0)
    case "DELCONSUMER":
      let consumer = call[4]
      var pending = StreamPendingEntryList(of: group, in: stream)
      let entries = try pending.entries(of: consumer, &store)
      for entry in entries { try pending.remove(entry.id, &store) }
      try pending.save(&store)
      if try stream.remove(consumer: consumer, of: group, &store) {
        stream.note("xgroup-delconsumer", &store)
      }
      return .integer(Int64(entries.count))
    default:
      (group.last, group.read) = try position(call, stream)
      try stream.save(group, &store)
      stream.note("xgroup-setid", &store)
      return .ok
    }
  }

  /// Parses the arguments of CREATE and SETID that set the position of a group.
  private static func position(
    _ call: CommandCall, _ stream: StoredStream?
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
    if call.arguments.slice(4).elementsEqual("$".utf8) { return (stream?.state.last ?? .zero, read) }
    if call.arguments.slice(4).elementsEqual("-".utf8) { return (.zero, read) }
    if call.arguments.slice(4).elementsEqual("+".utf8) { return (.last, read) }
    return (try StreamID(call.arguments.slice(4)), read)
  }

  private static func createGroup(
    _ name: Bytes, _ found: StoredStream?, _ call: CommandCall, _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    let position = try position(call, found)
    let makesStream = (5..<max(call.count, 5)).contains { call.option($0) == "MKSTREAM" }
    guard found != nil || makesStream else {
      throw .groupWithoutStream
    }
    var stream = try found.orNew(call[2], in: call.namespace, &store)
    guard try stream.group(name, &store) == nil else {
      throw CommandError("BUSYGROUP Consumer Group name already exists")
    }
    try stream.add(StreamConsumerGroup(name, last: position.last, read: position.read), &store)
    stream.note(found == nil ? "xgroup|mkstream" : "xgroup-create", &store)
    if found == nil {
      stream.state = StreamState()
      try stream.save(&store)
    }
    return .ok
  }

  private static func acknowledge(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply
  {
    guard let stream = try StreamCommands.stream(call.key, call, &store),
      let group = try stream.group(call[2], &store)
    else {
      return .integer(0)
    }
    var ids: [StreamID] = []
    for index in 3..<call.count { ids.append(try StreamID(call.arguments.slice(index))) }
    var count: Int64 = 0
    var pending = StreamPendingEntryList(of: group, in: stream)
    for id in ids where try pending.remove(id, &store) { count += 1 }
    try pending.save(&store)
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
    noGroup(
      "No such consumer group '\(String(decoding: name.prefix(256), as: UTF8.self))' for key name "
        + "'\(String(decoding: key.prefix(256), as: UTF8.self))'")
  }
}
