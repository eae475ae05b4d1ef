import RaftCore

// Requests about the connection or the node, and requests that can't be executed.

extension RESPConnection {
  typealias Begun = (step: Step, underway: Underway)

  /// Runs a request that doesn't access data, or returns the step that it starts.
  mutating func perform(_ request: Words, _ facts: () -> RESPFacts) -> Begun? {
    let name = Self.lowered(request[0])
    // A browser may have been tricked into sending a request to this port.
    if name == "post" || name == "host:" {
      close()
      return nil
    }
    guard let info = CommandTable.command(of: request) else {
      refuse(CommandTable.unknownCommand(request))
      return nil
    }
    lastCommand = info.part(for: request)
    if let fault = fault(of: request, info) {
      if let begun = confirmDenial(of: request, info, facts) { return begun }
      name == "exec" ? abort(fault) : refuse(fault)
      return nil
    }
    if queue != nil, !["exec", "discard", "multi", "watch", "quit", "reset"].contains(name),
      // These commands are answered at once, even in a transaction.
      !name.hasSuffix("subscribe")
    {
      enqueue(request, name)
      return nil
    }
    switch name {
    case "multi": beginTransaction()
    case "exec": return endTransaction(facts)
    case "discard": discard()
    case "watch": return watch(request)
    case "namespaces": return (.namespaces, .namespaces)
    case "reset": reset()
    case "subscribe", "unsubscribe", "psubscribe", "punsubscribe": changeSubscriptions(request, name)
    case "auth", "hello", "acl":
      if let step = accessStep(for: request, name, facts) { return (.access(step), .access(request)) }
      writer.write(reply(to: request, name, facts))
    case "quit":
      writer.write(.ok)
      close()
    default:
      var reply = reply(to: request, name, facts)
      if reply.bytes > AnswerLimit.replyBytes { reply = .error(AnswerLimit.tooLong.text) }
      // The answer to the command that turns replies off is suppressed. The answer to the one that turns them
      // on isn't.
      if let mode = session.replyMode { setReplyMode(mode) }
      writer.write(reply)
      if session.isKilled { close() }
    }
    return nil
  }

  static func lowered(_ word: Bytes) -> String { word.keyword.lowercased() }

  private mutating func refuse(_ text: String) {
    if queue != nil { isAborted = true }
    writer.write(.error(text))
  }

  // MARK: - Transactions

  private mutating func beginTransaction() {
    guard queue == nil else { return writer.write(.error("ERR MULTI calls can not be nested")) }
    queue = []
    writer.write(.ok)
  }

  private mutating func enqueue(_ request: Words, _ name: String) {
    guard (queue?.count ?? 0) < options.transactionCountMax, queuedBytes < options.requestBytesMax else {
      return refuse("ERR the transaction is too large")
    }
    guard name != "namespaces", name != "acl", !needsPassword(request, name) else {
      return refuse("ERR \(name.uppercased()) is not allowed in transactions")
    }
    queuedBytes += Self.memory(of: request)
    queue?.append(request)
    writer.write(.status("QUEUED"))
  }

  /// Rejects EXEC. That also ends the transaction.
  private mutating func abort(_ fault: String) {
    forgetTransaction()
    let reason = fault.hasPrefix("ERR ") ? String(fault.dropFirst(4)) : fault
    writer.write(.error("EXECABORT Transaction discarded because of: \(reason)"))
  }

  private mutating func endTransaction(_ facts: () -> RESPFacts) -> Begun? {
    guard let queued = queue else {
      writer.write(.error("ERR EXEC without MULTI"))
      return nil
    }
    let (isAborted, watched) = (isAborted, watched.keys)
    forgetTransaction()
    guard !isAborted else {
      writer.write(.error("EXECABORT Transaction discarded because of previous errors."))
      return nil
    }
    // Settings changed in the transaction apply to its later commands. They persist only if the transaction
    // runs.
    let before = session
    var (calls, items): ([KeyValueCall], [Queued]) = ([], [])
    var meter = WorkMeter()
    for request in queued {
      if CommandTable.command(of: request)?.isConnection ?? true {
        let reply = queuedReply(to: request, facts, &meter)
        items.append(
          .answered(RESPWriter.encoded(reply, version: session.version), version: session.version))
      } else {
        calls.append(KeyValueCall(namespace: session.namespace, arguments: request))
        items.append(.call(channel: Self.channel(of: request)))
      }
    }
    let after = session
    session = before
    return (.transaction(calls, watched: watched), .transaction(items, after))
  }

  /// The commands that describe the node, and so take far longer than others without data.
  private static let describing: Set<String> = ["client", "command", "config", "info", "pubsub", "slowlog"]
  private static let describingUnits = 256 << 10

  /// Answers a command of a transaction. Other clients can't run in between, so the work is limited.
  private mutating func queuedReply(to request: Words, _ facts: () -> RESPFacts, _ meter: inout WorkMeter)
    -> Reply
  {
    let name = Self.lowered(request[0])
    do throws(CommandError) {
      if Self.describing.contains(name) { try meter.charge(Self.describingUnits) }
    } catch {
      return .error(error.text)
    }
    return meter.admitted(reply(to: request, name, facts))
  }

  private mutating func discard() {
    guard queue != nil else { return writer.write(.error("ERR DISCARD without MULTI")) }
    forgetTransaction()
    writer.write(.ok)
  }

  private mutating func forgetTransaction() {
    queue = nil
    queuedBytes = 0
    isAborted = false
    watched = WatchedKeys()
  }

  private mutating func watch(_ request: Words) -> Begun? {
    guard queue == nil else {
      writer.write(.error("ERR WATCH inside MULTI is not allowed"))
      return nil
    }
    guard watched.count + request.count - 1 <= options.watchedMax else {
      refuse("ERR too many keys are watched; the limit is \(options.watchedMax)")
      return nil
    }
    let keys = request.dropFirst().map { WatchedKey(namespace: session.namespace, key: $0, version: 0) }
    return (.watch(keys), .watch)
  }

  private mutating func reset() {
    forgetTransaction()
    leaveAll()
    session = RESPSession(library: session.library, libraryVersion: session.libraryVersion)
    setReplyMode(.on)
    writer.write(.status("RESET"))
  }

  // MARK: - Immediate answers

  private mutating func reply(to request: Words, _ name: String, _ facts: () -> RESPFacts) -> Reply {
    switch name {
    case "ping": return ping(request)
    case "echo": return .bulk(request[1])
    case "select": return select(request[1])
    case "hello": return hello(request, facts())
    // If a password is needed, AUTH is a step of its own.
    case "auth": return request.count == 3 ? .ok : .error("ERR syntax error")
    case "acl": return accessControl(request, facts)
    case "client": return client(request, facts())
    case "command": return Self.command(request)
    case "config": return config(request, facts)
    case "slowlog": return slowLog(request)
    case "latency": return Self.latency(request)
    case "info":
      let text = facts().information(request.dropFirst().map(Self.lowered), statistics)
      return .verbatim(format: "txt", text: Bytes(text.utf8))
    case "time":
      let time = facts().wallMicroseconds
      return .array([.bulk("\(time / 1_000_000)"), .bulk("\(time % 1_000_000)")])
    case "unwatch":
      watched = WatchedKeys()
      return .ok
    case "wait": return wait(request, facts())
    case "pubsub": return describeChannels(request)
    case "cluster":
      return .error(
        "ERR This instance has cluster support disabled: any node takes any request, and passes it on")
    case "replicaof", "slaveof":
      return .error(
        "ERR \(name.uppercased()) is not needed: all nodes hold the same; nodes join with raftnode --peers")
    case "readonly", "readwrite": return .error("ERR This instance has cluster support disabled")
    default: return .error(CommandTable.unknownCommand(request))
    }
  }

  private func ping(_ request: Words) -> Reply {
    switch request.count {
    case 1...2 where session.version == 2 && subscriptions.count > 0:
      .array([.bulk("pong"), .bulk(request.count == 2 ? request[1] : [])])
    case 1: .status("PONG")
    case 2: .bulk(request[1])
    default: .error("ERR wrong number of arguments for 'ping' command")
    }
  }

  /// Answers WAIT. An acknowledged write is on a majority of the nodes, including this node or the leader.
  private func wait(_ request: Words, _ facts: RESPFacts) -> Reply {
    guard NumberText.integer(request[1]) != nil else {
      return .error("ERR value is not an integer or out of range")
    }
    guard let timeout = NumberText.integer(request[2]) else {
      return .error("ERR timeout is not an integer or out of range")
    }
    guard timeout >= 0 else { return .error("ERR timeout is negative") }
    return .integer(Int64((facts.otherVoters + 1) / 2))
  }

  private mutating func select(_ word: Bytes) -> Reply {
    guard word.count <= 1_024, !word.isEmpty else { return .error("ERR invalid DB index") }
    if let number = NumberText.integer(word) {
      guard let named = CommandTable.namespace(ofDatabase: Int(number)) else {
        return .error("ERR DB index is out of range")
      }
      session.namespace = named
      session.database = Int(number)
    } else {
      session.namespace = word
      session.database = 0
    }
    return .ok
  }

  private mutating func hello(_ request: Words, _ facts: RESPFacts) -> Reply {
    var version = session.version
    if request.count > 1 {
      guard let asked = NumberText.integer(request[1]) else {
        return .error("ERR Protocol version is not an integer or out of range")
      }
      guard asked == 2 || asked == 3 else { return .error("NOPROTO unsupported protocol version") }
      version = Int(asked)
    }
    var position = 2
    while position < request.count {
      switch Self.lowered(request[position]) {
      case "setname" where position + 1 < request.count:
        guard Self.isName(request[position + 1]) else { return .error(Self.badName) }
        session.name = request[position + 1]
        position += 2
      default:
        return .error(
          "ERR Syntax error in HELLO option '\(String(decoding: request[position], as: UTF8.self))'")
      }
    }
    guard isLoggedIn else { return .error(Self.helloNeedsLogin) }
    session.version = version
    return .map([
      .init(.bulk("server"), .bulk("redis")), .init(.bulk("version"), .bulk(RESPFacts.version)),
      .init(.bulk("proto"), .integer(Int64(version))), .init(.bulk("id"), .integer(Int64(id))),
      .init(.bulk("mode"), .bulk("standalone")), .init(.bulk("role"), .bulk("master")),
      .init(.bulk("modules"), .array([])),
    ])
  }
}

// MARK: - Command table

extension CommandTable {
  /// The commands that a connection answers itself.
  static let connections: [CommandInfo] = [
    connection("ping", -1, "fast @connection"),
    connection("echo", 2, "loading stale fast @connection"),
    connection("quit", -1, "noscript loading stale fast no_auth allow_busy @connection"),
    connection("reset", 1, "noscript loading stale fast no_auth allow_busy @connection"),
    connection("hello", -1, "noscript loading stale fast no_auth allow_busy @connection"),
    connection("auth", -2, "noscript loading stale fast no_auth allow_busy @connection"),
    connection("select", 2, "loading stale fast @connection"),
    connection("client", -2, "", subcommands: clientCommands),
    connection(
      "command", -1, "loading stale @connection",
      subcommands: parts(of: "command", "count docs getkeys info list", "loading stale @connection")),
    connection(
      "config", -2, "",
      subcommands: parts(of: "config", "get resetstat rewrite set", "admin noscript loading stale")),
    connection("acl", -2, "", subcommands: userCommands),
    connection("info", -1, "loading stale @dangerous"),
    connection(
      "latency", -2, "",
      subcommands: parts(
        of: "latency", "doctor histogram history latest reset", "admin noscript loading stale")),
    connection(
      "slowlog", -2, "", subcommands: parts(of: "slowlog", "get len reset", "admin loading stale")),
    connection("time", 1, "loading stale fast"),
    connection("multi", 1, "noscript loading stale fast allow_busy @transaction"),
    connection("exec", 1, "noscript loading stale skip_slowlog @transaction"),
    connection("discard", 1, "noscript loading stale fast allow_busy @transaction"),
    connection("watch", -2, "noscript loading stale fast allow_busy @transaction", keys: .all),
    connection("unwatch", 1, "noscript loading stale fast allow_busy @transaction"),
    connection("subscribe", -2, "pubsub noscript loading stale"),
    connection("unsubscribe", -1, "pubsub noscript loading stale"),
    connection("psubscribe", -2, "pubsub noscript loading stale"),
    connection("punsubscribe", -1, "pubsub noscript loading stale"),
    connection(
      "pubsub", -2, "",
      subcommands: parts(of: "pubsub", "channels numpat numsub", "pubsub loading stale @pubsub")),
    connection("wait", 3, "noscript @connection"),
    connection("cluster", -2, ""),
    connection("replicaof", 3, "admin noscript stale no_async_loading"),
    connection("slaveof", 3, "admin noscript stale no_async_loading"),
    connection("namespaces", 1, "readonly @keyspace"),
    connection("readonly", 1, "loading stale fast @connection"),
    connection("readwrite", 1, "loading stale fast @connection"),
  ]

  private static let clientCommands =
    parts(
      of: "client", "getname getredir id info no-touch reply setinfo setname",
      "noscript loading stale @connection")
    + parts(of: "client", "kill list no-evict unblock", "admin noscript loading stale @connection")

  private static let userCommands =
    parts(of: "acl", "cat genpass whoami", "noscript loading stale")
    + parts(
      of: "acl", "deluser dryrun getuser list load log save setuser users", "admin noscript loading stale")

  /// Returns similar subcommands, which check their number of arguments themselves.
  private static func parts(of parent: String, _ names: String, _ flags: String) -> [CommandInfo] {
    names.split(separator: " ").map { CommandInfo("\(parent)|\($0)", -2, flags, isConnection: true) }
  }

  private static func connection(
    _ name: String, _ arity: Int, _ flags: String, keys: KeyPositions = .none,
    subcommands: [CommandInfo] = []
  ) -> CommandInfo {
    CommandInfo(name, arity, flags, keys: keys, isConnection: true, subcommands: subcommands)
  }
}
