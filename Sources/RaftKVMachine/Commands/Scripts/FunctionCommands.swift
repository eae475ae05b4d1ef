import RaftCore
import RaftScript
import RaftStore

import struct RaftSystem.ByteArrayBuilder

/// A function registered by a library.
struct RegisteredLuaFunction {
  let name: Bytes
  let body: LuaValue
  let flags: [Bytes]
  var description: Bytes?

  var isReadOnly: Bool { flags.contains(ScriptHeader.readOnlyFlag) }
  /// Whether it may add data on a full node.
  var mayExceedLimit: Bool { flags.contains(ScriptHeader.exceedingFlag) }
}

/// The name and source text of a library.
struct FunctionLibrary {
  let name: Bytes
  /// The text with an empty first line in place of `#!lua name=…`, so that line numbers stay correct.
  let body: Bytes

  private static let usualStart = Bytes("lua name=".utf8)

  static func isName(_ text: Bytes) -> Bool {
    !text.isEmpty && text.count <= 256
      && text.allSatisfy {
        (0x30...0x39).contains($0) || (0x41...0x5A).contains($0) || (0x61...0x7A).contains($0) || $0 == 0x5F
      }
  }

  init(_ text: Bytes, by rules: Rules) throws(CommandError) {
    guard ScriptHeader.isPresent(in: text) else { throw CommandError("ERR Missing library metadata") }
    let end = text.prefix(1_025).firstIndex(of: 0x0A) ?? text.count
    // Every call reads this line, and only the body is charged.
    guard end <= 1_024 else { throw CommandError("ERR Library metadata is longer than 1024 bytes") }
    name = try Self.name(in: text[2..<end], isLenient: rules.readsQuotedMetadata)
    body = text[end...].array
  }

  /// Returns the name in the first line of a library, after its `#!`.
  private static func name(in line: ArraySlice<UInt8>, isLenient: Bool) throws(CommandError) -> Bytes {
    // Splitting the line into words takes longer than running a short function.
    let rest = line.dropFirst(usualStart.count).array
    if line.starts(with: usualStart), isName(rest) { return rest }
    guard
      let words = isLenient
        ? InlineCommandParser.split(line)
        : line.split(whereSeparator: { $0 == 0x20 || $0 == 0x0D }).map(\.array)
    else { throw CommandError("ERR Invalid library metadata") }
    func folded(_ word: Bytes) -> Bytes { isLenient ? word.inLowercase : word }
    guard let engine = words.first, folded(engine).elementsEqual("lua".utf8) else {
      throw CommandError(
        "ERR Engine '\(String(decoding: words.first ?? [], as: UTF8.self).prefix(64))' not found")
    }
    var name: Bytes?
    for word in words.dropFirst() {
      guard folded(word).starts(with: "name=".utf8), name == nil else {
        throw CommandError(
          "ERR Invalid metadata value given: \(String(decoding: word.prefix(64), as: UTF8.self))")
      }
      name = Bytes(word.dropFirst(5))
    }
    guard let name else { throw CommandError("ERR Library name was not given") }
    guard Self.isName(name) else {
      throw CommandError(
        "ERR Library names can only contain letters, numbers, or underscores(_) and must be at least one character long"
      )
    }
    return name
  }
}

/// The commands for functions, which are stored with the data.
enum FunctionCommands {
  static let all: [CommandInfo] = [
    CommandInfo(
      "fcall", -3, "write denyoom noscript stale @scripting @functions", keys: .counted, run: callFunction),
    CommandInfo(
      "fcall_ro", -3, "readonly noscript stale @scripting @functions", keys: .counted, run: callFunction),
    CommandInfo(
      "function", -2, "@logged @functions",
      subcommands: [("delete", 3), ("flush", -2), ("kill", 2), ("list", -2), ("load", -3), ("stats", 2)].map {
        CommandInfo("function|\($0.0)", $0.1, functionFlags(of: $0.0))
      }, run: function),
  ]

  private static func functionFlags(of subcommand: String) -> String {
    if subcommand == "load" { return "denyoom noscript @write @scripting" }
    if ["kill", "stats"].contains(subcommand) { return "noscript allow_busy @scripting" }
    return ["delete", "flush"].contains(subcommand) ? "noscript @write @scripting" : "noscript @scripting"
  }

  /// The maximum size of all libraries in bytes.
  private static let libraryBytesMax = 4 << 20
  /// The maximum number of functions in all libraries. A short loop can register thousands.
  private static let functionsMax = 10_000

  // MARK: - Calling

  private static func callFunction(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply
  {
    try store.meter.charge(2 * WorkMeter.lookupUnits)
    var name = call[1]
    var record = store.backend.copy(of: key(name, in: .functions))
    // The exact name comes first, because the names in one library, or in old ones, may differ only in case.
    if record == nil, call.rules.followsRedis74, let stored = try storedSpelling(of: name, &store) {
      (name, record) = (stored, store.backend.copy(of: key(stored, in: .functions)))
    }
    guard let record, let flag = record.first else { throw CommandError("ERR Function not found") }
    let isReadOnly = flag == 1
    guard isReadOnly || call.info.isWrite else {
      throw CommandError("ERR Can not execute a script with write flag using *_ro command.")
    }
    guard let count = NumberText.integer(call.arguments.slice(2)) else {
      throw CommandError("ERR Bad number of keys provided")
    }
    let keyCount = try ScriptCommands.checked(keyCount: count, of: call)
    let text = store.backend.get(key(record[1...], in: .libraries).array) ?? []
    let library = try ScriptCommands.compile(
      try FunctionLibrary(text, by: call.rules).body, isKnown: true, call, &store)
    store.beginUndo()
    return try ScriptHost.lend(
      &store, for: call, isReadOnly: isReadOnly || !call.info.isWrite
    ) { host throws(CommandError) in
      try host.run(name, of: library, with: call.arguments, keyCount: keyCount)
    }
  }

  /// Returns the first name of a function that equals `name` except for case.
  private static func storedSpelling(of name: Bytes, _ store: inout Keyspace) throws(CommandError) -> Bytes? {
    guard FunctionLibrary.isName(name) else { return nil }
    let wanted = name.inLowercase
    return try names(in: .functions, &store).first { $0.count == wanted.count && $0.inLowercase == wanted }
  }

  private static func key(_ name: some ByteString, in table: StoredTable) -> InlineBytes {
    InlineBytes(upTo: StoredTable.prefixBytes + name.count) { key in
      table.writePrefix(to: &key)
      key.append(string: name)
    }
  }

  // MARK: - Storing

  private static func function(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let info = call.info.part(for: call.arguments)
    guard info !== call.info else {
      throw CommandError(CommandTable.unknownSubcommand(call[1], of: call.info))
    }
    guard info.accepts(argumentCount: call.count) else { throw .arity(info.name) }
    switch call.option(1) {
    case "LOAD": return try load(call, &store)
    case "LIST": return try list(call, &store)
    case "DELETE":
      store.beginUndo()
      guard try remove(library: call[2], &store) else { throw CommandError("ERR Library not found") }
      return .ok
    case "FLUSH":
      guard call.count == 2 || call.count == 3 && ["SYNC", "ASYNC"].contains(call.option(2)) else {
        throw CommandError("ERR FUNCTION FLUSH only supports SYNC|ASYNC option")
      }
      let count = try countFunctions(&store)
      try store.meter.charge(2 * WorkMeter.clearUnits + count * WorkMeter.visitUnits)
      store.beginUndo()
      for table in [StoredTable.libraries, StoredTable.functions] {
        store.backend.delete(from: table.prefix, to: table.end)
      }
      return .ok
    case "STATS":
      var counts: [Int64] = []
      for table in [StoredTable.libraries, StoredTable.functions] {
        counts.append(Int64(try names(in: table, &store).count))
      }
      let engine = Reply.map([
        .init(.bulk("libraries_count"), .integer(counts[0])),
        .init(.bulk("functions_count"), .integer(counts[1])),
      ])
      return .map([
        .init(.bulk("running_script"), .null), .init(.bulk("engines"), .map([.init(.bulk("LUA"), engine)])),
      ])
    // No function can be running here, because each one finishes before the next command starts.
    default: throw CommandError("NOTBUSY No scripts in execution right now.")
    }
  }

  /// Counts the functions, but only up to the limit, so that any number of them can be flushed.
  private static func countFunctions(_ store: inout Keyspace) throws(CommandError) -> Int {
    var count = 0
    store.backend.scan(from: StoredTable.functions.prefix, to: StoredTable.functions.end, upTo: 0) { _, _ in
      count += 1
      return count < functionsMax
    }
    try store.meter.charge(count * WorkMeter.visitUnits)
    return count
  }

  private static func names(
    in table: StoredTable, _ store: inout Keyspace
  ) throws(CommandError) -> [Bytes] {
    let limit = store.meter.unitsLeft / WorkMeter.visitUnits
    var names: [Bytes] = []
    store.backend.scan(from: table.prefix, to: table.end, upTo: 0) { key, _ in
      names.append(Bytes(key.dropFirst(StoredTable.prefixBytes)))
      return names.count <= limit
    }
    try store.meter.charge(names.count * WorkMeter.visitUnits)
    return names
  }

  /// Returns the functions of a library, with their keys and stored values.
  private static func functions(of library: Bytes, _ store: inout Keyspace) throws(CommandError) -> [(
    name: Bytes, flag: UInt8
  )] {
    var (found, visited) = ([(name: Bytes, flag: UInt8)](), 0)
    store.backend.scan(from: StoredTable.functions.prefix, to: StoredTable.functions.end) { key, value in
      visited += 1
      if value.dropFirst() == library[...] {
        found.append((Bytes(key.dropFirst(StoredTable.prefixBytes)), value.first ?? 0))
      }
      return true
    }
    try store.meter.charge(visited * WorkMeter.visitUnits)
    return found
  }

  private static func remove(library: Bytes, _ store: inout Keyspace) throws(CommandError) -> Bool {
    guard let text = store.backend.replace(nil, for: StoredTable.libraries.prefix + library) else {
      return false
    }
    try store.meter.charge(text.count)
    for function in try functions(of: library, &store) {
      store.backend.delete(StoredTable.functions.prefix + function.name)
    }
    return true
  }

  private static func load(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let replaces = call.count == 4 && call.option(2) == "REPLACE"
    guard call.count == 3 || replaces else {
      throw CommandError("ERR Unknown option given: \(String(decoding: call[2].prefix(64), as: UTF8.self))")
    }
    let text = call[call.count - 1]
    let library = try FunctionLibrary(text, by: call.rules)
    let compiled = try ScriptCommands.compile(library.body, call, &store)
    store.beginUndo()
    let isThere = store.backend.part(0..<0, of: StoredTable.libraries.prefix + library.name) != nil
    guard !isThere || replaces else {
      throw CommandError("ERR Library '\(String(decoding: library.name, as: UTF8.self))' already exists")
    }
    let former = call.rules.followsRedis74 ? try functions(of: library.name, &store).map(\.name) : []
    _ = try remove(library: library.name, &store)
    let (reply, registered) = try ScriptHost.lend(&store, for: call, isReadOnly: true) {
      host throws(CommandError) in
      (try host.load(compiled), host.registered)
    }
    if case .error(let text) = reply {
      throw CommandError("ERR Error registering functions: \(CommandError(text).message)")
    }
    guard !registered.isEmpty else { throw CommandError("ERR No functions registered") }
    guard try countFunctions(&store) + registered.count <= functionsMax else {
      throw CommandError("ERR all libraries together may have \(functionsMax) functions")
    }
    var bytes = text.count
    store.backend.scan(from: StoredTable.libraries.prefix, to: StoredTable.libraries.end, upTo: 0) {
      _, value in
      bytes += value.total
      return true
    }
    guard bytes <= libraryBytesMax else {
      throw CommandError("ERR all libraries together may have \(libraryBytesMax) bytes")
    }
    try store.meter.charge(text.count + (registered.count + 1) * WorkMeter.changeUnits)
    // A library from before this rule can still be replaced, although another one has its names in another case.
    let others = call.rules.followsRedis74 ? try names(in: .functions, &store) : []
    let taken = Set(others.map(\.inLowercase)).subtracting(former.map(\.inLowercase))
    for function in registered {
      let key = StoredTable.functions.prefix + function.name
      guard store.backend.part(0..<0, of: key) == nil, !taken.contains(function.name.inLowercase) else {
        throw CommandError("ERR Function \(String(decoding: function.name, as: UTF8.self)) already exists")
      }
      store.backend.put([function.isReadOnly ? 1 : 0] + library.name, for: key)
    }
    store.backend.put(text, for: StoredTable.libraries.prefix + library.name)
    return .bulk(library.name)
  }

  private static func list(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    func folded(_ word: Bytes) -> Bytes { call.rules.followsRedis74 ? word.inLowercase : word }
    var (pattern, hasCode, index) = (GlobPattern?.none, false, 2)
    while index < call.count {
      switch call.option(index) {
      case "WITHCODE": hasCode = true
      case "LIBRARYNAME" where index + 1 < call.count:
        index += 1
        pattern = GlobPattern(folded(call[index]))
      default:
        throw CommandError("ERR Unknown argument \(String(decoding: call[index].prefix(64), as: UTF8.self))")
      }
      index += 1
    }
    try store.meter.charge(GlobPattern.work(toRead: call.arguments))
    var libraries: [Reply] = []
    for name in try names(in: StoredTable.libraries, &store)
    where try pattern?.matches(folded(name), charging: &store.meter) ?? true {
      let functions = try describeFunctions(of: name, call, &store)
      var facts: [Reply.Pair] = [
        .init(.bulk("library_name"), .bulk(name)), .init(.bulk("engine"), .bulk("LUA")),
        .init(.bulk("functions"), .array(functions)),
      ]
      if hasCode, let text = store.backend.get(StoredTable.libraries.prefix + name) {
        try store.meter.charge(text.count)
        facts.append(.init(.bulk("library_code"), .bulk(text)))
      }
      libraries.append(.map(facts))
    }
    return .array(libraries)
  }

  private static func describeFunctions(of library: Bytes, _ call: CommandCall, _ store: inout Keyspace)
    throws(CommandError) -> [Reply]
  {
    let registered = call.rules.completesReplies ? try registrations(of: library, call, &store) : []
    let byName = Dictionary(registered.map { ($0.name, $0) }) { first, _ in first }
    return try functions(of: library, &store).map { name, flag in
      let flags = byName[name]?.flags ?? (flag == 1 ? [ScriptHeader.readOnlyFlag] : [])
      let texts = ScriptHeader.flags.filter { flags.contains($0) }.map { String(decoding: $0, as: UTF8.self) }
      let description = byName[name]?.description.map { Reply.bulk($0) }
      return .map([
        .init(.bulk("name"), .bulk(name)), .init(.bulk("description"), description ?? .null),
        .init(.bulk("flags"), .set(texts.map { .status($0) })),
      ])
    }
  }

  /// Runs a stored library as FCALL does, because only its text has the descriptions and all flags.
  private static func registrations(of library: Bytes, _ call: CommandCall, _ store: inout Keyspace)
    throws(CommandError) -> [RegisteredLuaFunction]
  {
    try store.meter.charge(WorkMeter.lookupUnits)
    let text = store.backend.get(StoredTable.libraries.prefix + library) ?? []
    do throws(CommandError) {
      let body = try FunctionLibrary(text, by: call.rules).body
      let compiled = try ScriptCommands.compile(body, isKnown: true, call, &store)
      let registered = try ScriptHost.lend(&store, for: call, isReadOnly: true) { host throws(CommandError) in
        host.keepsDescriptions = true
        _ = try host.load(compiled)
        return host.registered
      }
      try store.meter.hold(registered.reduce(0) { $0 + ($1.description?.count ?? 0) })
      return registered
    } catch {
      if store.meter.hasRefused { throw error }
      // A library that no longer compiles must still be listed, so that an operator can find and replace it.
      return []
    }
  }
}

extension [UInt8] {
  fileprivate var inLowercase: Bytes { map { $0 &- 0x41 < 26 ? $0 + 0x20 : $0 } }
}
