import RaftCore
import RaftScript

/// The commands for scripts. All replicas run each script, with the same result.
enum ScriptCommands {
  static let all: [CommandInfo] = [
    CommandInfo(
      "eval", -3, "write denyoom noscript stale @scripting", keys: .counted,
      run: { call, store throws(CommandError) in try evaluate(call[1], call, &store) }),
    CommandInfo(
      "evalsha", -3, "write denyoom noscript stale @scripting", keys: .counted, run: evaluateStored),
    CommandInfo(
      "eval_ro", -3, "readonly noscript stale @scripting", keys: .counted,
      run: { call, store throws(CommandError) in try evaluate(call[1], call, &store) }),
    CommandInfo(
      "evalsha_ro", -3, "readonly noscript stale @scripting", keys: .counted, run: evaluateStored),
    CommandInfo(
      "script", -2, "write noscript @scripting",
      subcommands: [
        CommandInfo("script|exists", -3, "noscript @scripting"),
        CommandInfo("script|flush", -2, "noscript @scripting"),
        CommandInfo("script|kill", 2, "noscript allow_busy @scripting"),
        CommandInfo("script|load", 3, "noscript stale @scripting"),
        CommandInfo("script|show", 3, "noscript stale @scripting"),
      ], run: script),
  ]

  /// Runs the script with the digest in the request.
  private static func evaluateStored(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError)
    -> Reply
  {
    try store.meter.charge(WorkMeter.lookupUnits)
    // Counter-example to reading the whole text each time: BullMQ calls a script of 23 KB for each job of a transaction.
    if store.meter.knownScripts.count > 0, call.arguments.length(of: 1) == 40,
      let script = store.meter.knownScripts[call[1]],
      let head = call.context.storedScripts.head(named: script.digest, store)
    {
      return try evaluate(head, isStored: true, compiled: script, call, &store)
    }
    guard let (text, isResting) = call.context.storedScripts.find(call.arguments.slice(1), store) else {
      if call.rules.followsRedis74, call.arguments.length(of: 1) == 40 {
        _ = try checked(keyCount: try call.integer(2), of: call)
      }
      throw CommandError("NOSCRIPT No matching script. Please use EVAL.")
    }
    try store.meter.charge(text.count)
    return try evaluate(text, isStored: !isResting, call, &store)
  }

  /// Runs a script. If it's stored and `compiled`, the head of its text is enough.
  private static func evaluate(
    _ text: Bytes, isStored: Bool = false, compiled: CompiledScript? = nil, _ call: CommandCall,
    _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    let keyCount = try checked(keyCount: try call.integer(2), of: call)
    let header = try ScriptHeader(text)
    if header.mayExceedLimit == false, !header.isReadOnly, call.info.isWrite || store.isFull {
      try store.checkRoom(forScriptIn: call.namespace)
    }
    let compiled = if let compiled { compiled } else { try compile(text, isKnown: isStored, call, &store) }
    store.beginUndo()
    if call.info.isWrite {
      try call.context.storedScripts.keep(text, named: compiled.digest, isStored: isStored, &store)
    }
    let isReadOnly = header.isReadOnly || !call.info.isWrite
    return try ScriptHost.lend(&store, for: call, isReadOnly: isReadOnly) {
      host throws(CommandError) in
      if header.mayExceedLimit == true { host.mayAddData = true }
      return try host.run(compiled, with: call.arguments, keyCount: keyCount)
    }
  }

  /// Returns the number of keys that a call declares, if the call has that many.
  static func checked(keyCount: Int64, of call: CommandCall) throws(CommandError) -> Int {
    guard keyCount <= Int64(call.count - 3) else {
      throw CommandError("ERR Number of keys can't be greater than number of args")
    }
    guard keyCount >= 0 else { throw CommandError("ERR Number of keys can't be negative") }
    return Int(keyCount)
  }

  /// Compiles a script. The cost is the same whether or not this node has it in its cache, because other
  /// nodes may not. Only a few scripts that the same entry has just compiled are assumed to be there.
  ///
  /// Counter-example to charging for each call: a transaction runs a script of 10 KB for each of 40 jobs, and
  /// exceeds the budget after 33 of them.
  static func compile(
    _ text: Bytes, isKnown: Bool = false, _ call: CommandCall, _ store: inout Keyspace
  ) throws(CommandError) -> CompiledScript {
    if let script = try compileFree(text, isKnown: isKnown, call, &store) { return script }
    try store.meter.memoryLimit.check(LuaScript.bytes(of: text))
    let isPaid = text.count <= CompiledScriptCache.textBytesMax && store.meter.compiledScripts.contains(text)
    try store.meter.charge(isPaid ? WorkMeter.lookupUnits + 16 * text.count : LuaScript.units(of: text))
    do throws(LuaSyntaxError) {
      let script = try call.context.scripts.script(for: text, by: call.rules)
      if !isPaid {
        if store.meter.compiledScripts.count == 8 { store.meter.compiledScripts = [] }
        store.meter.compiledScripts.append(text)
      }
      return script
    } catch {
      throw CommandError("ERR Error compiling script (new function): \(error.text)")
    }
  }

  /// Returns a script that the cluster has stored, or nil if the entry has to pay for compiling it.
  ///
  /// Only as many are free in one entry as fit into a node's cache. Counter-example: a transaction calls 4 MiB of
  /// scripts in turn, and every call compiles one without paying.
  private static func compileFree(
    _ text: Bytes, isKnown: Bool, _ call: CommandCall, _ store: inout Keyspace
  ) throws(CommandError) -> CompiledScript? {
    guard store.rules.compilesKnownScriptsFree, text.count <= CompiledScriptCache.textBytesMax else {
      return nil
    }
    try store.meter.charge(WorkMeter.lookupUnits + 2 * text.count)
    guard let script = try? call.context.scripts.script(for: text, by: call.rules) else { return nil }
    guard store.meter.knownScripts[script.digest] == nil else { return script }
    guard store.meter.knownScripts.count < CompiledScriptCache.countMax / 2,
      store.meter.knownScriptBytes + text.count <= CompiledScriptCache.bytesMax / 2,
      isKnown || call.context.storedScripts.contains(script.digest, store)
    else { return nil }
    store.meter.knownScripts.insert(script, for: script.digest)
    store.meter.knownScriptBytes += text.count
    return script
  }

  private static func script(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let word = call.option(1)
    guard let info = call.info.subcommands.first(where: { $0.name == "script|" + word.lowercased() }),
      word != "SHOW" || call.rules.followsRedis88
    else {
      throw CommandError(CommandTable.unknownSubcommand(call[1], of: call.info))
    }
    guard info.accepts(argumentCount: call.count) else { throw .arity(info.name) }
    switch word {
    case "LOAD":
      if call.rules.followsRedis74 { _ = try ScriptHeader(call[2]) }
      let compiled = try compile(call[2], call, &store)
      store.beginUndo()
      try call.context.storedScripts.load(call[2], named: compiled.digest, &store)
      return .bulk(compiled.digest)
    case "EXISTS":
      var found: [Reply] = []
      for place in 2..<call.count {
        try store.meter.charge(WorkMeter.lookupUnits)
        let text = call.context.storedScripts.find(call.arguments.slice(place), store)?.text
        try store.meter.charge(text?.count ?? 0)
        found.append(.integer(text == nil ? 0 : 1))
      }
      return .array(found)
    case "SHOW":
      try store.meter.charge(WorkMeter.lookupUnits)
      guard let text = call.context.storedScripts.find(call.arguments.slice(2), store)?.text else {
        throw CommandError("NOSCRIPT No matching script.")
      }
      try store.meter.charge(text.count)
      return .bulk(text)
    case "FLUSH":
      guard call.count == 2 || call.count == 3 && ["SYNC", "ASYNC"].contains(call.option(2)) else {
        throw CommandError("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
      }
      try store.meter.charge(WorkMeter.clearUnits)
      store.beginUndo()
      call.context.storedScripts.removeAll(&store)
      return .ok
    // No script can be running here, because each one finishes before the next command starts.
    default: throw CommandError("NOTBUSY No scripts in execution right now.")
    }
  }
}
