import RaftCore
import RaftScript

/// The connection between a running script and the store.
final class ScriptHost: LuaMemoryHost {
  private static let keysName = Bytes("KEYS".utf8)
  private static let argumentsName = Bytes("ARGV".utf8)
  private let store: UnsafeMutablePointer<Keyspace>
  private var namespace: Bytes
  private let context: CommandContext
  private let isReadOnly: Bool
  /// The protocol version that determines the types of replies.
  var version = 2
  /// The functions that the library has registered so far.
  private(set) var registered: [RegisteredLuaFunction] = []
  /// The names of those after the first ``searchedCount``, to find duplicates without a long search.
  private var laterNames: Set<Bytes> = []
  private static let searchedCount = 32
  /// Whether a library is being loaded. It can't run commands then.
  private var isLoading = false
  /// Whether the script may run commands that add data without a check. On a full node or namespace, that holds only after its first write, as in
  /// Redis. Counter-example to rejecting a later command: the script has taken a job, and can't store it elsewhere.
  var mayAddData: Bool
  /// Whether the script has ended, and must be undone, because it would add data beyond the margin of the ``ReservedRoom``.
  private var lacksRoom = false
  /// The number of times that the script has called `os.clock`.
  var clockReadings = 0
  /// Whether registered functions get their descriptions. Each FCALL registers all functions, and needs none.
  var keepsDescriptions = false
  /// The memory that the script may take in all, and whether the members' memory has lowered that.
  private var grant = (bytes: 0, isLowered: false)

  var rules: Rules { keyspace.rules }

  private var keyspace: Keyspace {
    unsafeAddress { UnsafePointer(store) }
    unsafeMutableAddress { store }
  }

  private init(_ store: UnsafeMutablePointer<Keyspace>, for call: CommandCall, isReadOnly: Bool) {
    (self.store, namespace, context, self.isReadOnly) = (store, call.namespace, call.context, isReadOnly)
    mayAddData = !store.pointee.isFull && !store.pointee.namespaces.hasSettings
  }

  /// Lends the store to a host, which must not outlive `body`. With a copy of the store, every change would
  /// duplicate the storage that it touches.
  static func lend<Value>(
    _ store: inout Keyspace, for call: CommandCall, isReadOnly: Bool,
    to body: (ScriptHost) throws(CommandError) -> Value
  ) throws(CommandError) -> Value {
    try withUnsafeMutablePointer(to: &store) { store throws(CommandError) in
      try body(ScriptHost(store, for: call, isReadOnly: isReadOnly))
    }
  }

  /// Runs a script.
  ///
  /// - Throws: An error if the script takes too much work. Its changes are undone in that case.
  func run(
    _ compiled: CompiledScript, with request: Words, keyCount: Int
  ) throws(CommandError) -> Reply {
    try run(named: "\(String(decoding: compiled.digest, as: UTF8.self)), on @user_script") {
      run throws(LuaError) in
      let (keys, arguments) = try Self.inputs(request, keyCount: keyCount, run)
      run.define(Self.keysName, as: keys)
      run.define(Self.argumentsName, as: arguments)
      return try run.reply(try run.execute(compiled.script), version: version)
    }
  }

  /// Runs a function of a library.
  func run(
    _ function: Bytes, of library: CompiledScript, with request: Words, keyCount: Int
  ) throws(CommandError) -> Reply {
    try run(named: "\(String(decoding: function, as: UTF8.self)), on @user_function") {
      run throws(LuaError) in
      try load(library, run)
      guard let found = registered.first(where: { $0.name == function }) else { return .null }
      if found.mayExceedLimit { mayAddData = true }
      let (keys, arguments) = try Self.inputs(request, keyCount: keyCount, run)
      return try run.reply(try run.call(found.body, keys, arguments), version: version)
    }
  }

  /// Returns the tables with the keys of a request, and with the arguments that follow them.
  private static func inputs(_ request: Words, keyCount: Int, _ run: LuaRun) throws(LuaError)
    -> (keys: LuaValue, arguments: LuaValue)
  {
    let rest = 3 + keyCount
    let keys = try run.makeTable(count: keyCount) { .string(request[3 + $0]) }
    let arguments = try run.makeTable(count: request.count - rest) { .string(request[rest + $0]) }
    return (.table(keys), .table(arguments))
  }

  /// Adds a function of the library. Returns false if its name is taken.
  func register(_ function: RegisteredLuaFunction) -> Bool {
    for place in 0..<min(registered.count, Self.searchedCount) where registered[place].name == function.name {
      return false
    }
    guard registered.count < Self.searchedCount || laterNames.insert(function.name).inserted else {
      return false
    }
    registered.append(function)
    return true
  }

  /// Loads a library to collect the functions that it registers.
  func load(_ library: CompiledScript) throws(CommandError) -> Reply {
    try run(named: "library, on @user_function") { run throws(LuaError) in
      try load(library, run)
      return .ok
    }
  }

  private func load(_ library: CompiledScript, _ run: LuaRun) throws(LuaError) {
    isLoading = true
    defer { isLoading = false }
    _ = try run.execute(library.script)
  }

  private func run(
    named place: @autoclosure () -> String,
    _ body: (LuaRun) throws(LuaError) -> Reply
  ) throws(CommandError) -> Reply {
    let spare = context.scripts.spareRun
    let run = spare.take(
      RedisLuaAPI.shared(by: keyspace.rules), units: keyspace.meter.unitsLeft,
      seed: keyspace.nextScriptSeed(),
      host: self)
    defer { spare.keep(run) }
    run.bytesLeft = keyspace.meter.memoryBytesLeft
    grant = (run.bytesLeft, false)
    if keyspace.meter.hasTotal { shareMemory(with: run) }
    defer { keyspace.meter.scriptBytes = 0 }
    // The words of a script's call, or of its transaction, don't tell how many members it adds.
    let additions = (keyspace.tally.expectedAdditions, keyspace.tally.placedAdditions)
    (keyspace.tally.expectedAdditions, keyspace.tally.placedAdditions) = (0, 0)
    defer { (keyspace.tally.expectedAdditions, keyspace.tally.placedAdditions) = additions }
    run.limitsLists = keyspace.rules.countsPassingMemory
    let reply: Reply
    do throws(LuaError) {
      reply = try body(run)
    } catch {
      if lacksRoom { throw .onlyReservedRoom }
      guard case .thrown(let value) = error else {
        if run.bytesLeft < 0 { try keyspace.meter.refuseScript(isOfTotal: grant.isLowered) }
        keyspace.meter.leave(0)
        try keyspace.meter.charge(1)
        return .null
      }
      reply = .error(text(of: value) + " script: \(place()):\(run.line).")
    }
    keyspace.meter.leave(run.unitsLeft)
    // Only the store itself may report that nothing was done. After such a reply, the connection sends the
    // remaining commands again.
    if reply.isOverFixedLimit { return .error("ERR the script says what only the node may say") }
    if reply.isOverSetting, keyspace.rules.takesLimitsFromSettings {
      return .error("ERR the script reports a limit")
    }
    // In a transaction, the connection would take this error for a stream without entries.
    if reply.isWaiting, case .error(let text) = reply { return .error("ERR " + text) }
    return reply
  }

  func makeRoom(for run: LuaRun, newBytes: Int, temporaryBytes: Int) throws(LuaError) {
    let uncounted = grant.bytes &- run.bytesLeft &- keyspace.meter.scriptBytes
    do throws(CommandError) {
      try keyspace.meter.makeRoom(
        for: max(uncounted, 0) &+ temporaryBytes, valueBytes: max(newBytes, temporaryBytes))
    } catch {
      throw .exhausted
    }
  }

  /// Counts the script's memory together with that of its commands, and leaves it only the rest.
  private func shareMemory(with run: LuaRun) {
    keyspace.meter.scriptBytes = grant.bytes - run.bytesLeft
    let excess = run.bytesLeft - keyspace.meter.totalBytesLeft
    guard excess > 0 else { return }
    run.bytesLeft -= excess
    grant = (grant.bytes - excess, true)
  }

  /// Returns the text of a raised error. It's cut off, because decoding it isn't charged.
  private static func message(_ bytes: Bytes) -> String {
    String(decoding: bytes.prefix(4 << 10), as: UTF8.self)
  }

  private func text(of error: LuaValue) -> String {
    if case .table(let table) = error, case .string(let text) = table["err"] {
      return Self.message(text)
    }
    if case .table = error, rules.followsRedis74 { return "ERR unknown error" }
    return "ERR " + Self.message(error.bytes ?? Bytes(error.typeName.utf8))
  }

  // MARK: - Commands

  /// The maximum size of a key in a script. It doesn't depend on the node's limits, because other replicas
  /// may have different ones.
  private static let keyBytesMax = 64 << 10

  /// Looks up a command that all replicas know. Counter-example to allowing every command of this version: during
  /// an upgrade, a script runs a new command. Only the upgraded replicas store its result.
  func command(of words: Words) -> CommandInfo? {
    CommandTable.command(of: words).flatMap {
      keyspace.rules.letsScriptsCall(commandOf: $0.level) ? $0 : nil
    }
  }

  /// Runs a command for the script.
  func perform(_ words: Words, _ run: LuaRun) throws(LuaError) -> Reply {
    guard !isLoading else { return .error("ERR redis.call can only be called inside a script invocation") }
    guard let info = command(of: words) else {
      return .error("ERR Unknown Redis command called from script")
    }
    guard info.accepts(argumentCount: words.count, by: keyspace.rules) else {
      return .error("ERR Wrong number of args calling Redis command from script")
    }
    for position in info.part(for: words).keyIndices(of: words)
    where words.length(of: position) > Self.keyBytesMax {
      return .error(
        "ERR key is too long (\(words.length(of: position)) bytes; the limit is \(Self.keyBytesMax))")
    }
    keyspace.meter.leave(run.unitsLeft)
    defer { run.unitsLeft = keyspace.meter.unitsLeft }
    if info.isConnection {
      do throws(CommandError) { try checkPermissions(words, info, &keyspace) } catch {
        return .error(error.text)
      }
      if let reply = answer(words, info.name) { return reply }
    }
    guard info.body != nil, info.isScriptable, info.part(for: words).isScriptable else {
      return Self.notAllowed
    }
    if !rules.followsRedis74, info.isBlocking, let refusal = Self.formerRefusal(of: words, info.name) {
      return refusal
    }
    guard !info.isWrite || !isReadOnly else {
      return .error("ERR Write commands are not allowed from read-only scripts.")
    }
    if !mayAddData, let refusal = refusalOfData(by: words, info) { return refusal }
    if keyspace.isBeyondSharedMargin { try checkSharedMargin(for: words, info) }
    let (mark, hasTotal) = (keyspace.mark, keyspace.meter.hasTotal)
    if hasTotal { shareMemory(with: run) }
    do throws(CommandError) {
      let reply = try CommandInterpreter.run(words, info, namespace: namespace, in: context, on: &keyspace) {
        keyspace throws(CommandError) in try checkPermissions(words, info, &keyspace)
      }
      keyspace.makeChanges()
      run.bytesLeft -= reply.bytes
      if hasTotal { shareMemory(with: run) }
      return reply.form(inVersion: version) ?? reply.withoutWaiting
    } catch {
      keyspace.goBack(to: mark)
      keyspace.meter.note(error)
      if keyspace.meter.refusal != nil { throw .exhausted }
      return .error(error.text)
    }
  }

  /// Checks for room before the script's first write.
  @inline(never)
  private func refusalOfData(by words: Words, _ info: CommandInfo) -> Reply? {
    if keyspace.isFull, info.mayGrowData(with: words) { return .error(CommandError.dataFull.text) }
    guard info.isWrite else { return nil }
    do throws(CommandError) {
      if !keyspace.hadRoomForTransaction { try info.checkRoom(for: words, in: namespace, context, &keyspace) }
    } catch {
      return .error(error.text)
    }
    mayAddData = info.flags.contains("write")
    return nil
  }

  /// Ends the script if a command adds data to a namespace without a limit. An error for that command alone would keep the
  /// script's earlier changes, such as the removal of a job that it meant to move.
  @inline(never)
  private func checkSharedMargin(for words: Words, _ info: CommandInfo) throws(LuaError) {
    guard let growing = info.growingNamespace(for: words, in: namespace, context, keyspace.databaseCount),
      !keyspace.namespaces.summary.directory.hasLimit(growing)
    else { return }
    lacksRoom = true
    throw .exhausted
  }

  private static var notAllowed: Reply { .error("ERR This Redis command is not allowed from script") }

  /// Returns the error of Redis 7.0 for a command that may block. Later versions run it without waiting.
  private static func formerRefusal(of words: Words, _ name: String) -> Reply? {
    switch name {
    case "blpop", "brpop", "blmove", "brpoplpush", "bzpopmin", "bzpopmax": return notAllowed
    case "xread", "xreadgroup":
      guard words.contains(where: { $0.keyword.uppercased() == "BLOCK" }) else { return nil }
      return .error("ERR \(name) command is not allowed with BLOCK option from scripts")
    default: return nil
    }
  }

  func mayRun(_ words: Words, _ info: CommandInfo, _ run: LuaRun) -> Bool {
    keyspace.meter.leave(run.unitsLeft)
    defer { run.unitsLeft = keyspace.meter.unitsLeft }
    do throws(CommandError) {
      try checkPermissions(words, info, &keyspace)
      return true
    } catch {
      return false
    }
  }

  /// Checks that the script's user has the permission to run a command.
  private func checkPermissions(_ words: Words, _ info: CommandInfo, _ keyspace: inout Keyspace)
    throws(CommandError)
  {
    guard let userPermissions = context.userPermissions else { return }
    // Older replicas check the permission for the command itself if they don't know the subcommand.
    let isKnown = keyspace.rules.letsScriptsCall(commandOf: info.part(for: words).level)
    do throws(PermissionDenial) {
      guard isKnown else {
        return try userPermissions.check(Words(words.prefix(1)), info, in: namespace, &keyspace.meter)
      }
      try userPermissions.check(words, info, in: namespace, &keyspace.meter)
    } catch {
      throw CommandError(error.text)
    }
  }

  /// Answers a connection command that gives the same reply on all replicas.
  private func answer(_ words: Words, _ name: String) -> Reply? {
    switch name {
    case "ping":
      if words.count > 2, rules.followsRedis74 { return .error(CommandError.arity(name).text) }
      return words.count > 1 ? .bulk(words[1]) : .status("PONG")
    case "echo": return .bulk(words[1])
    case "info" where keyspace.rules.runsThirdEdition: return RedisLuaAPI.info(words, by: keyspace.rules)
    case "time":
      return .array([.bulk("\(keyspace.date / 1_000)"), .bulk("\(keyspace.date % 1_000 * 1_000)")])
    case "select":
      do throws(CommandError) {
        namespace = try context.databases(in: keyspace).namespace(named: words[1])
      } catch {
        return .error(error.text)
      }
      return .ok
    case "wait" where rules.followsRedis74, "waitaof" where rules.followsRedis74:
      guard (1..<words.count).allSatisfy({ words.integer($0) != nil }) else {
        return .error(CommandError.notInteger.text)
      }
      // Replicas differ in what they know about each other, so none is counted.
      return name == "wait" ? .integer(0) : .array([.integer(0), .integer(0)])
    default: return nil
    }
  }
}
