import RaftCore
import RaftScript
import RaftText

/// The commands for functions, which are stored with the data.
///
/// A user with a single namespace loads into that namespace, and only such users call those functions. Counter-example to going
/// by the selected namespace: an admin selects it and calls a function, which runs a team's code with the admin's permissions.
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

  // MARK: - Scopes

  /// Returns the functions of the caller's only namespace; nil if it may use several.
  @inline(__always)
  private static func own(of call: CommandCall) -> StoredFunctions? {
    guard let namespace = call.context.userPermissions?.soleNamespace, call.rules.scopesNamespaces else {
      return nil
    }
    return StoredFunctions(CodeScope(namespace: namespace))
  }

  /// Returns the functions that the caller may change.
  private static func changeable(by call: CommandCall) throws(CommandError) -> StoredFunctions {
    if let own = own(of: call) { return own }
    guard call.context.userPermissions?.isConfined != true || !call.rules.scopesNamespaces else {
      throw CommandError(PermissionDenial.sharedFunctions.text)
    }
    return StoredFunctions(.shared)
  }

  /// Returns the functions that the caller sees in lists, those that take precedence first. An owner sees only its own.
  private static func listed(for call: CommandCall) -> [StoredFunctions] {
    guard let own = own(of: call) else { return [StoredFunctions(.shared)] }
    return call.context.ownedNamespace == nil ? [own, StoredFunctions(.shared)] : [own]
  }

  // MARK: - Calling

  private static func callFunction(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply
  {
    try store.meter.charge(2 * WorkMeter.lookupUnits)
    var (stored, found) = (StoredFunctions(.shared), (name: Bytes, record: Bytes)?.none)
    if let own = own(of: call) {
      try store.meter.charge(WorkMeter.lookupUnits)
      found = try own.function(named: call[1], &store)
      if found != nil { stored = own }
    }
    if found == nil { found = try stored.function(named: call[1], &store) }
    guard let (name, record) = found, let flag = record.first else {
      throw CommandError("ERR Function not found")
    }
    let isReadOnly = flag == 1
    guard isReadOnly || call.info.isWrite else {
      throw CommandError("ERR Can not execute a script with write flag using *_ro command.")
    }
    guard let count = NumberText.integer(call.arguments.slice(2)) else {
      throw CommandError("ERR Bad number of keys provided")
    }
    let keyCount = try ScriptCommands.checked(keyCount: count, of: call)
    let text = stored.text(of: record[1...], store) ?? []
    let library = try ScriptCommands.compile(
      try FunctionLibrary(text, by: call.rules).body, isKnown: true, call, &store)
    store.beginUndo()
    return try ScriptHost.lend(
      &store, for: call, isReadOnly: isReadOnly || !call.info.isWrite
    ) { host throws(CommandError) in
      try host.run(name, of: library, with: call.arguments, keyCount: keyCount)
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
    case "DELETE": return try delete(call, &store)
    case "FLUSH":
      guard call.count == 2 || call.count == 3 && ["SYNC", "ASYNC"].contains(call.option(2)) else {
        throw CommandError("ERR FUNCTION FLUSH only supports SYNC|ASYNC option")
      }
      let stored = try changeable(by: call)
      let count = try stored.removeAll(&store)
      try stored.conclude(count > 0 ? "flushed" : nil, &store)
      return .ok
    case "STATS":
      var counts: [Int64] = []
      for table in [StoredTable.libraries, StoredTable.functions] {
        var names: Set<Bytes> = []
        for stored in listed(for: call) { names.formUnion(try stored.names(in: table, &store)) }
        counts.append(Int64(names.count))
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

  private static func delete(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let stored = try changeable(by: call)
    store.beginUndo()
    guard try stored.remove(library: call[2], &store) != nil else {
      let isShared = listed(for: call).dropFirst().first?.contains(library: call[2], store) == true
      throw CommandError(isShared ? PermissionDenial.sharedFunctions.text : "ERR Library not found")
    }
    try stored.conclude("deleted library \(call[2].quotedName) from", &store)
    return .ok
  }

  private static func load(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let replaces = call.count == 4 && call.option(2) == "REPLACE"
    guard call.count == 3 || replaces else {
      throw CommandError("ERR Unknown option given: \(String(decoding: call[2].prefix(64), as: UTF8.self))")
    }
    let (stored, text) = (try changeable(by: call), call[call.count - 1])
    let library = try FunctionLibrary(text, by: call.rules)
    let compiled = try ScriptCommands.compile(library.body, call, &store)
    store.beginUndo()
    guard !stored.contains(library: library.name, store) || replaces else {
      throw CommandError("ERR Library '\(String(decoding: library.name, as: UTF8.self))' already exists")
    }
    let former = call.rules.followsRedis74 ? try stored.functions(of: library.name, &store).map(\.name) : []
    let formerText = try stored.remove(library: library.name, &store)
    let (reply, registered) = try ScriptHost.lend(&store, for: call, isReadOnly: true) {
      host throws(CommandError) in
      (try host.load(compiled), host.registered)
    }
    if case .error(let text) = reply {
      throw CommandError("ERR Error registering functions: \(CommandError(text).message)")
    }
    guard !registered.isEmpty else { throw CommandError("ERR No functions registered") }
    try stored.add(library: library.name, text: text, with: registered, replacing: former, &store)
    // Some applications load their library again with every connection.
    let action =
      formerText == nil
      ? "added library \(library.name.quotedName) to" : "replaced library \(library.name.quotedName) in"
    try stored.conclude(formerText == text ? nil : action, &store)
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
    var (libraries, seen) = ([Reply](), Set<Bytes>())
    for stored in listed(for: call) {
      for name in try stored.names(in: .libraries, &store) where seen.insert(name).inserted {
        guard try pattern?.matches(folded(name), charging: &store.meter) ?? true else { continue }
        let functions = try describeFunctions(of: name, in: stored, call, &store)
        var facts: [Reply.Pair] = [
          .init(.bulk("library_name"), .bulk(name)), .init(.bulk("engine"), .bulk("LUA")),
          .init(.bulk("functions"), .array(functions)),
        ]
        if hasCode, let text = stored.text(of: name, store) {
          try store.meter.charge(text.count)
          facts.append(.init(.bulk("library_code"), .bulk(text)))
        }
        libraries.append(.map(facts))
      }
    }
    return .array(libraries)
  }

  private static func describeFunctions(
    of library: Bytes, in stored: StoredFunctions, _ call: CommandCall, _ store: inout Keyspace
  ) throws(CommandError) -> [Reply] {
    let registered =
      call.rules.completesReplies ? try registrations(of: library, in: stored, call, &store) : []
    let byName = Dictionary(registered.map { ($0.name, $0) }) { first, _ in first }
    return try stored.functions(of: library, &store).map { name, flag in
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
  private static func registrations(
    of library: Bytes, in stored: StoredFunctions, _ call: CommandCall, _ store: inout Keyspace
  )
    throws(CommandError) -> [RegisteredLuaFunction]
  {
    try store.meter.charge(WorkMeter.lookupUnits)
    let text = stored.text(of: library, store) ?? []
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
